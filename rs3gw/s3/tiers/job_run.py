"""What the phases of the transition job share during one turn."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

from replication.jobs.turns import Turn
from replication.log.status import member_progress
from replication.models import HealingJob, StorageClass
from rs3gw.bodies import body_reads, body_requests
from rs3gw.common import clock
from rs3gw.s3.lifecycle.expiry_run import is_lifecycle_leader
from rs3gw.s3.models import ClassCheck
from rs3gw.s3.tiers import (
    class_reports,
)
from rs3gw.s3.tiers.classes import ENDPOINTS, open_store
from rs3gw.s3.tiers.core.blocks import DamagedCopy
from rs3gw.s3.tiers.core.copies import Copy
from rs3gw.s3.tiers.errors import EndpointFailed
from rs3gw.storage.errors import StorageError

RESTORED_MESSAGE = (
    "This node was restored from a backup, so it only reads from the endpoint. Confirm the restore "
    "if the original node is permanently gone."
)


class JobRun:
    """One turn. Each phase goes on from `position`, and returns whether it is done."""

    def __init__(self, turn: Turn[HealingJob]) -> None:
        self.turn, self.job = turn, turn.job
        stored = json.loads(self.job.cursor or "{}")
        if not isinstance(stored, dict):
            # Stored before 0.4.0, whose phases were others. Each step can be repeated.
            stored, self.job.phase = {}, 0
        self.position: Any = stored.get("position")
        self.problems: dict[str, str] = stored.get("problems", {})
        self.paced = partial(body_requests.pace.paced, is_halted=turn.is_halted)
        self.is_acting = is_lifecycle_leader()
        self.tiers: dict[str, StorageClass] = {}
        paused = ENDPOINTS.filter(is_enabled=False).values("name")
        for tier in StorageClass.objects.exclude(endpoint__in=paused):
            answers = class_reports.query_nodes(tier.uid, seconds=5.0)
            if not any(one.get("is_original") for one in answers.by_node.values()):
                self.report(tier, RESTORED_MESSAGE)
            elif member_progress.is_active_member():
                self.tiers[tier.uid] = tier
                _adopt_newer_count(tier, answers)
        # The classes whose endpoint has failed in this phase: a full one must still take deletes.
        self.failed: set[str] = set()
        self.checked: set[Copy] = set()

    def set_position(self, position: object) -> None:
        self.position = position
        self.job.cursor = json.dumps({"position": position, "problems": self.problems})

    def report(self, tier: StorageClass, problem: str) -> None:
        self.problems[tier.uid] = problem
        self.turn.set_error(problem)
        StorageClass.objects.filter(uid=tier.uid).update(problem=problem)

    @contextmanager
    def report_errors(self, tier: StorageClass, what: str) -> Iterator[None]:
        try:
            yield
        except EndpointFailed as error:
            self.failed.add(tier.uid)
            self.report(tier, error.reason)
        except (StorageError, DamagedCopy) as error:
            self.report(tier, f"{what}: {error}")

    def repair_copy(self, tier: StorageClass, copy: Copy, size: int, *, reads: bool) -> None:
        """Upload a copy again if it is missing, or if it `reads` the copy and finds damage."""
        store = open_store(tier)
        if not (store.is_intact(copy, size, self.paced) if reads else store.has(copy, size)):
            store.put(
                copy, size, body_reads.read_body_range(copy.sha256, size, 0, size), self.paced
            )

    def advance(self, position: object) -> bool:
        """Record progress, and return whether the turn goes on."""
        self.set_position(position)
        return self.turn.should_continue()


def _adopt_newer_count(tier: StorageClass, answers: class_reports.NodeReports) -> None:
    """Take the stored bytes from the node that has counted last, to continue from them."""
    counts = [(one["counted_ms"], one["stored_bytes"]) for one in answers.by_node.values() if one]
    counted_ms, stored_bytes = max(counts, default=(0, 0))
    if tier.counted_ms < counted_ms <= clock.now_ms():
        rows = StorageClass.objects.filter(uid=tier.uid)
        rows.update(counted_ms=counted_ms, stored_bytes=stored_bytes)
        ClassCheck.objects.filter(place=tier.uid).update(size_bytes=None)
