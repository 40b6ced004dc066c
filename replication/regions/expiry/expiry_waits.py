"""Lets lifecycle rules wait for unseen changes and for copies, and records what they wait for.

An unseen change may be a new tag, a lock, or the end of the rule itself. No merge could undo a
delete that has missed it.
"""

import json
import logging
from collections.abc import Collection, Sequence
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path

from django.conf import settings

from cluster.core.node import NodeInfo
from replication.regions.expiry import owed_versions
from replication.regions.expiry.unseen_changes import (
    ANSWER_LASTS_SECONDS,
    ArrivalCheck,
    awaited_members,
)
from rs3gw.common import clock, unchanged_files
from rs3gw.common.errors import Rs3gwError
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket

logger = logging.getLogger(__name__)


class ChangesUnseen(Rs3gwError):
    code = "SlowDown"
    retryable = True


@dataclass(frozen=True, slots=True)
class Wait:
    """What the lifecycle rules of a bucket wait for.

    Attributes:
        peers: The members and regions whose changes may be missing, since `since_ms`.
        owed: By replication rule, the number and the bytes of the due versions that it has yet
            to deliver.
    """

    since_ms: int
    peers: Sequence[str]
    owed: dict[str, list[int]] = field(default_factory=dict)


def read_waits() -> dict[str, Wait]:
    """Return what this node's last run has waited for, by bucket."""
    try:
        stored = json.loads(unchanged_files.read_bytes(_path()))
        return {
            name: Wait(int(one["since_ms"]), list(one["peers"]), dict(one.get("owed", {})))
            for name, one in stored.items()
        }
    except OSError, ValueError, LookupError, TypeError, AttributeError:
        # The waits then begin again, which deletes nothing early.
        return {}


def _path() -> Path:
    return Path(settings.RS3GW_DATA_DIR) / "lifecycle-waits.json"


class ExpiryWaits:
    """The waits of one run."""

    def __init__(self, *, is_forced: bool = False) -> None:
        self._check = ArrivalCheck()
        self._is_off = is_forced or not settings.RS3GW_LIFECYCLE_WAIT_MAX_SECONDS
        self._former = read_waits()
        self._waits: dict[str, Wait] = {}
        self._valid_until: dict[str, float] = {}

    def is_up_to_date(self, bucket: Bucket) -> bool:
        """Return whether versions may be deleted without another `catch_up`."""
        is_valid = clock.monotonic() < self._valid_until.get(bucket.name, 0.0)
        return is_valid or self._is_off or not self._check.has_peers

    def catch_up(self, bucket: Bucket) -> None:
        """Return when all confirmed changes of a bucket are here, or raise `ChangesUnseen`."""
        self._wait_for(bucket, self._check.missing_regions(bucket) + self._check.missing_members())
        self._valid_until[bucket.name] = clock.monotonic() + ANSWER_LASTS_SECONDS

    def catch_up_with_members(self, bucket: Bucket) -> list[NodeInfo]:
        """Like `catch_up`, for uploads, which stay in their region; return who has answered."""
        if self._is_off:
            return []
        missing = self._check.missing_members()
        self._wait_for(bucket, missing)
        return [node for node in awaited_members() if node.node_id not in missing]

    def waits_for_copy(self, bucket: Bucket, version: Entry, *, by_marker: bool) -> bool:
        """Return whether a due version has to stay, because a destination does not have it yet."""
        rules = owed_versions.rules_delaying_expiry(bucket, version, by_marker=by_marker)
        for rule in rules:
            owed = self._waits.setdefault(bucket.name, Wait(clock.now_ms(), [])).owed
            count, size_bytes = owed.get(rule.name, (0, 0))
            owed[rule.name] = [count + 1, size_bytes + version.size_bytes]
        return bool(rules)

    def _wait_for(self, bucket: Bucket, peers: Sequence[str]) -> None:
        if not peers:
            return
        now_ms, former = clock.now_ms(), self._former.get(bucket.name)
        is_same = former is not None and not set(peers).isdisjoint(former.peers)
        since_ms = min(former.since_ms, now_ms) if former and is_same else now_ms
        known = self._waits.get(bucket.name, Wait(since_ms, peers))
        self._waits[bucket.name] = replace(known, since_ms=since_ms, peers=peers)
        if now_ms - since_ms < 1000 * settings.RS3GW_LIFECYCLE_WAIT_MAX_SECONDS:
            raise ChangesUnseen(
                f"The lifecycle rules of {bucket.name} wait, because {', '.join(peers)} may have "
                "changes that have not arrived here. Retry when they have, or run the rules with "
                '"force" in the REST API.'
            )

    def save(self, unfinished: Collection[str]) -> None:
        """Store the waits of this run, and keep those of the buckets that it has not finished."""
        waits = {
            name: one for name, one in self._former.items() if name in unfinished
        } | self._waits
        if waits == self._former:
            return
        draft = _path().with_suffix(".tmp")
        try:
            draft.write_text(json.dumps({n: asdict(one) for n, one in waits.items()}), "utf-8")
            draft.replace(_path())
        except OSError as error:
            logger.warning("the waits of lifecycle rules cannot be saved: %s", error)
