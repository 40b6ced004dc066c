"""The job that moves objects to their storage class, frees this node's disk, and deletes copies.

One node moves and deletes: the one that carries out lifecycle rules. Every node frees its own disk,
after it has seen the copy itself. Each step can be repeated, and nothing is queued: what an outage
prevents, the next job finds again.
"""

import json
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from datetime import timedelta
from functools import partial
from typing import Any

from django.conf import settings

from replication.bodies import body_queue, body_reads, body_requests, tiered_bodies
from replication.jobs.controls import prune_finished_jobs, start_local
from replication.jobs.turns import Turn
from replication.log.status import member_progress
from replication.models import OPEN_STATES, HealingJob, JobKind, StorageClass, UnusedCopy
from replication.regions.agreed import mirror_terms
from replication.regions.importing.import_jobs import is_exact_import_open
from replication.repair.healing.scrub_jobs import REGULAR_TRANSITIONS
from rs3gw.common import clock
from rs3gw.s3.lifecycle.core.expiry_decisions import rules_transitioning_to
from rs3gw.s3.lifecycle.expiry_run import is_lifecycle_leader
from rs3gw.s3.lifecycle.version_groups import (
    can_transition,
    lifecycle_rules,
    scan_version_groups,
    transitioned_classes,
)
from rs3gw.s3.tiers import class_reports, moved_versions, unknown_copies
from rs3gw.s3.tiers.classes import ENDPOINTS, open_store
from rs3gw.s3.tiers.core.blocks import DamagedCopy
from rs3gw.s3.tiers.core.copies import Copy, CopyUsage, may_delete
from rs3gw.s3.tiers.errors import EndpointFailed
from rs3gw.storage import selectors
from rs3gw.storage.core.attribute_merging import TierMark
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.disks import blobs, body_locations, body_upkeep, collector_lock
from rs3gw.storage.errors import StorageError
from rs3gw.storage.selectors import total_usage

RESTORED_MESSAGE = (
    "This node was restored from a backup, so it only reads from the endpoint. Confirm the restore "
    "if the original node is permanently gone."
)


def start() -> HealingJob | None:
    """Return the open job or a new one; None without storage classes."""
    if not StorageClass.objects.exists() or not member_progress.is_active_member():
        return None
    jobs = HealingJob.objects.filter(kind=JobKind.TIERS)
    # These jobs are frequent, and would push all others out of the history.
    prune_finished_jobs(jobs, 2)
    return jobs.filter(state__in=OPEN_STATES).first() or start_local(
        JobKind.TIERS,
        REGULAR_TRANSITIONS,
        fields=dict(zip(("total_bodies", "total_bytes"), total_usage(), strict=True)),
    )


def work(turn: Turn[HealingJob]) -> None:
    run = _JobRun(turn)
    if not turn.job.cursor:
        run.search_unknown_copies()
    for phase in (run.move_all, run.free_all, run.sweep_all)[turn.job.phase :]:
        if not phase():
            return
        turn.job.phase += 1
        run.set_position(None)
    StorageClass.objects.exclude(uid__in=run.problems).update(problem="")
    turn.finish(" ".join(run.problems.values()))


class _JobRun:
    """One turn. Each phase goes on from `position`, and returns whether it is done."""

    def __init__(self, turn: Turn[HealingJob]) -> None:
        self.turn, self.job = turn, turn.job
        self.position: Any
        self.problems: dict[str, str]
        self.position, self.problems = json.loads(self.job.cursor or "[null, {}]")
        self.paced = partial(body_requests.pace.paced, is_halted=turn.is_halted)
        self.is_acting = is_lifecycle_leader()
        self.tiers: dict[str, StorageClass] = {}
        paused = ENDPOINTS.filter(is_enabled=False).values("name")
        for tier in StorageClass.objects.exclude(endpoint__in=paused):
            answers = class_reports.query_nodes(tier.uid, seconds=5.0)
            if not any(one.get("is_original") for one in answers.by_node.values()):
                self._report(tier, RESTORED_MESSAGE)
            elif member_progress.is_active_member():
                self.tiers[tier.uid] = tier
        # The classes whose endpoint has failed in this phase: a full one must still take deletes.
        self.failed: set[str] = set()
        self.checked: set[Copy] = set()

    def set_position(self, position: object) -> None:
        self.position = position
        self.job.cursor = json.dumps([position, self.problems])

    def _report(self, tier: StorageClass, problem: str) -> None:
        self.problems[tier.uid] = problem
        self.turn.set_error(problem)
        StorageClass.objects.filter(uid=tier.uid).update(problem=problem)

    @contextmanager
    def _report_errors(self, tier: StorageClass, what: str) -> Iterator[None]:
        try:
            yield
        except EndpointFailed as error:
            self.failed.add(tier.uid)
            self._report(tier, error.reason)
        except (StorageError, DamagedCopy) as error:
            self._report(tier, f"{what}: {error}")

    def search_unknown_copies(self) -> None:
        for tier in self.tiers.values():
            with self._report_errors(tier, tier.name):
                unknown_copies.search(tier, open_store(tier).listing())

    def move_all(self) -> bool:
        # Paused classes count too, or their objects would move back to an earlier step of the rule.
        targets = {t.name: t for t in StorageClass.objects.filter(brings_back=False).reverse()}
        at_bucket, at_key = self.position or ("", "")
        now = clock.utcnow()
        for bucket in sorted(selectors.list_buckets(), key=lambda bucket: bucket.name):
            rules = rules_transitioning_to(lifecycle_rules(bucket), targets)
            if not self.is_acting or not rules or bucket.name < at_bucket:
                continue
            if is_exact_import_open(bucket.name) or not mirror_terms.is_main_for(bucket):
                continue
            after = at_key if bucket.name == at_bucket else ""
            for group in scan_version_groups(bucket, rules, now, after):
                for entry, name in transitioned_classes(rules, group, now):
                    if (
                        name
                        and targets[name].uid in self.tiers
                        and can_transition(entry, targets[name])
                    ):
                        with self._report_errors(targets[name], f"{bucket}/{entry.key}"):
                            self._move(entry, targets[name])
                    self.job.done_bodies += len(entry.bodies())
                    self.job.done_bytes += entry.size_bytes
                if group.is_last:
                    self.set_position([bucket.name, group.key])
                    if not self.turn.should_continue():
                        return False
        return True

    def _move(self, entry: Entry, tier: StorageClass) -> None:
        former = tiered_bodies.tier_mark(entry.actor, entry.seq)
        # Another node may have moved it since its page was read.
        current = moved_versions.find_live_version(entry.actor, entry.seq)
        if tier.uid in self.failed or current is None or not can_transition(current, tier):
            return
        store, mark = open_store(tier), TierMark(former.move + 1, tier.uid, tier.name)
        for copy, size in moved_versions.copies_made_by_move(entry, mark.move).items():
            # An interrupted move has left some parts there.
            if not (entry.parts and store.is_intact(copy, size, self.paced)):
                store.put(
                    copy, size, body_reads.read_body_range(copy.sha256, size, 0, size), self.paced
                )
                self.job.moved_bodies += 1
                self.job.moved_bytes += size
        if moved_versions.write_mark(entry, mark):
            self._free_local_files(entry, mark, clock.now())

    def free_all(self) -> bool:
        """Delete the files of moved versions, and fetch those of versions that come back."""
        self.failed.clear()
        for position, entry, mark, moved_at in moved_versions.iter_moved_versions(
            self.position or 0
        ):
            tier = self.tiers.get(mark.uid)
            if tier is not None and not tier.brings_back:
                with self._report_errors(tier, entry.key):
                    self._free_local_files(entry, mark, moved_at)
            elif not mark.uid or (
                tier is not None
                and self.is_acting
                and moved_versions.write_mark(entry, TierMark(mark.move + 1))
            ):
                body_queue.note_changes(name for name, _ in entry.bodies())
            self.set_position(position)
            if not self.turn.should_continue():
                return False
        return True

    def _free_local_files(self, entry: Entry, mark: TierMark, moved_at: float) -> None:
        tier, cutoff = self.tiers[mark.uid], clock.now() - settings.RS3GW_BLOB_GRACE_SECONDS
        for copy, size in moved_versions.copies_made_by_move(entry, mark.move).items():
            sha256, arrived_at = copy.sha256, 0.0
            if (
                tier.uid in self.failed
                or body_reads.is_inline(size)
                or body_locations.recorded_size(sha256) is None
            ):
                continue
            if status := blobs.file_status(sha256):
                arrived_at = status.st_mtime
            if arrived_at >= cutoff or tiered_bodies.is_needed_on_disk(sha256):
                continue
            # A file that came after the move, from healing or a backup, may be the only good copy.
            self._repair_copy(tier, copy, size, reads=arrived_at > moved_at)
            with collector_lock.try_collector_lock() as may_drop:
                is_spare = may_drop and not tiered_bodies.is_needed_on_disk(sha256)
                if is_spare and body_upkeep.drop(sha256, older_than=cutoff):
                    tier.add(freed_bytes=size)
                    self.job.dropped_bodies += 1
                    self.job.dropped_bytes += size

    def sweep_all(self) -> bool:
        """List the endpoints: delete what no node needs, and count the rest."""
        at_uid, at_key, at_bytes = self.position or ("", "", 0)
        for uid, tier in sorted(self.tiers.items()):
            if not self.is_acting or uid < at_uid:
                continue
            after, stored_bytes = (at_key, at_bytes) if uid == at_uid else ("", 0)
            with self._report_errors(tier, tier.name):
                store = open_store(tier)
                while True:
                    page, after = store.page(after=after)
                    for copy in self._unused_copies(tier, page):
                        if self.turn.is_halted():
                            return False
                        if not self._has_replacement(copy, uid):
                            continue
                        store.delete(copy)
                        UnusedCopy.objects.filter(storage_class=tier, name=str(copy)).delete()
                        unknown_copies.forget(uid, copy)
                        del page[copy]
                    stored_bytes += sum(page.values())
                    if not after:
                        break
                    self.set_position([uid, after, stored_bytes])
                    if not self.turn.should_continue():
                        return False
                counted = {"stored_bytes": stored_bytes, "counted_ms": clock.now_ms()}
                StorageClass.objects.filter(uid=uid).update(**counted)
                store.abort_old_uploads()
        return True

    def _has_replacement(self, old: Copy, uid: str) -> bool:
        """If a moved version has the same bytes, check and repair its copy before `old` goes.

        Reads use any copy of a body, so `old` may be the last good one unnoticed.
        """
        dot = tiered_bodies.find_tiered_version(old.sha256)
        if dot is None:
            return True
        entry, mark = moved_versions.find_live_version(*dot), tiered_bodies.tier_mark(*dot)
        copy, tier = Copy(old.sha256, *dot, mark.move), self.tiers.get(mark.uid)
        if (
            entry is None
            or tier is None
            or tier.uid in self.failed
            or (copy, tier.uid) == (old, uid)
        ):
            return False
        if copy not in self.checked:
            with self._report_errors(tier, entry.key):
                # The copy of a version that has moved on was checked when it was written.
                reads = dot != (old.actor, old.seq)
                self._repair_copy(tier, copy, dict(entry.bodies())[copy.sha256], reads=reads)
                self.checked.add(copy)
        return copy in self.checked

    def _repair_copy(self, tier: StorageClass, copy: Copy, size: int, *, reads: bool) -> None:
        """Upload a copy again if it is missing, or if it `reads` the copy and finds damage."""
        store = open_store(tier)
        if not (store.is_intact(copy, size, self.paced) if reads else store.has(copy, size)):
            store.put(
                copy, size, body_reads.read_body_range(copy.sha256, size, 0, size), self.paced
            )

    def _unused_copies(self, tier: StorageClass, page: Mapping[Copy, int]) -> list[Copy]:
        """Return the copies that no node needs now, and none needed a grace period ago.

        That covers requests in flight, such as a download of a concurrently deleted object.
        """
        names = [
            str(copy)
            for copy, use in class_reports.local_copy_states(tier, page).items()
            if use != CopyUsage.NEEDED
        ]
        if names:
            answers = class_reports.query_nodes(tier.uid, copies=names)
            if why := answers.why_incomplete():
                self._report(tier, f"Deletes at the endpoint wait: {why}.")
                return []
            reported = [one.get("uses", {}) for one in answers.by_node.values()]
            # After a job without problems, no rule asks for the moves that are still unfinished.
            for copy in page if tier.brings_back or tier.uid not in self.problems else ():
                if all(uses.get(str(copy)) == CopyUsage.UNFINISHED for uses in reported):
                    moved_versions.abandon_move(copy)
            names = [
                n for n in names if may_delete([uses.get(n, CopyUsage.NEEDED) for uses in reported])
            ]
        now, rows = clock.utcnow(), UnusedCopy.objects.filter(storage_class=tier)
        rows.filter(name__in=set(map(str, page)).difference(names)).delete()
        since = dict(rows.filter(name__in=names).values_list("name", "since"))
        UnusedCopy.objects.bulk_create(
            UnusedCopy(storage_class=tier, name=n, since=now) for n in names if n not in since
        )
        cutoff = now - timedelta(seconds=settings.RS3GW_BLOB_GRACE_SECONDS)
        return [copy for copy in page if since.get(str(copy), now) < cutoff]
