"""Counts the copies of bodies, and stores each count and each body's next repair step.

A body is the stored bytes of an object, kept as whole copies or as pieces of an erasure code on the
members (the nodes of this region). The census is the background task that keeps track of these
files. It calls `look_at` for the bodies that may have changed. `verdicts` decides about each body,
and this module writes the results into these tables:

- `RegionBody` has the *count* of each body: which nodes have which of its files.
- `CopyGroup` has the totals of the bodies that are on the same group of nodes.
- `HealingItem` is the repair queue. It has at most one *item* for each body, with the *step* that
  this node must take next, such as a fetch, a move or a drop. An item may belong to a *job*, such
  as the refill of a replaced disk, which shows the progress to the operator.
- `BodyReport` has the changes of this node's own files, which the other members read.

A `Verdict` has a body's new count and its next step. Its `Decision` has the facts behind that step:
`body` is what this node knows about the body, `present` the files that exist, and `wanted` the
files that should exist. A *fetch* gives this node a file that it lacks, a *drop* removes a spare
file, and a *delete* removes a body that nothing uses. A step is *requested* if an error or a job
has asked for it, and not the census itself.
"""

import secrets
from collections import defaultdict
from collections.abc import Mapping, Sequence
from datetime import timedelta
from functools import cached_property
from operator import itemgetter, sub
from typing import Any

from django.conf import settings

from replication.models import BodyReport, JobKind
from rs3gw.bodies import body_queue, checked_codes
from rs3gw.bodies.body_queue import NO_JOB
from rs3gw.bodies.census import body_rows, deleted_bodies, member_tables
from rs3gw.bodies.census.body_rows import Body, Count, Item, Reported
from rs3gw.bodies.census.body_states import View
from rs3gw.bodies.census.verdicts import STEPS_WITHOUT_WORK, Verdict, Verdicts
from rs3gw.bodies.core import holdings
from rs3gw.bodies.core.body_facts import (
    COUNTED_PLACES,
    Place,
    Step,
    Use,
)
from rs3gw.bodies.core.body_placement import Load
from rs3gw.bodies.core.body_steps import Decision
from rs3gw.common import clock, database
from rs3gw.storage import commit
from rs3gw.storage.core import pieces
from rs3gw.storage.disks.body_folders import DATA_DIRECTORY_ID

# How many changes of this node's files are kept for the other members to read. A member that is
# further behind reads this node's whole table of files instead.
REPORTED_CHANGES_MAX = 250_000
# For how many seconds the queue leaves a new body alone. During this time the write itself is
# probably still bringing the body, its index entry, or the report of its copies.
HEAD_START_SECONDS = 10.0
# For how many seconds a node waits when another node is first in line to erasure-code a body, or to
# read the body's pieces back as a check. After that the node does the work itself.
OTHERS_TURN_SECONDS = 30.0

_COUNT_COLUMNS = ("size_bytes", "since_ms", *Count._fields)
_SAVE_COUNT = (
    f"INSERT INTO replication_regionbody (sha256, {', '.join(_COUNT_COLUMNS)}) "  # noqa: S608
    "VALUES (%s, %s, %s, %s, %s, %s, %s, %s, %s, %s) ON CONFLICT (sha256) DO UPDATE SET "
    + ", ".join(f"{name} = excluded.{name}" for name in _COUNT_COLUMNS)
)
_DELETE_COUNT = "DELETE FROM replication_regionbody WHERE sha256 = %s"
_ADD_TO_GROUP = (
    "INSERT INTO replication_copygroup AS g (nodes, bodies, size_bytes, large_bodies, large_bytes) "
    "VALUES (%s, %s, %s, %s, %s) ON CONFLICT (nodes) DO UPDATE "
    "SET bodies = g.bodies + excluded.bodies, size_bytes = g.size_bytes + excluded.size_bytes, "
    "large_bodies = g.large_bodies + excluded.large_bodies, "
    "large_bytes = g.large_bytes + excluded.large_bytes"
)
_DELETE_GROUP = "DELETE FROM replication_copygroup WHERE nodes = %s AND bodies = 0"
_TRIM_REPORTS = "DELETE FROM replication_bodyreport WHERE position < %s"
# Matches a queue item only if it is still as the census has read it. An error may have requested
# another step meanwhile, and that request must win.
_UNCHANGED = "WHERE id = %s AND kind = %s AND is_requested = %s"
_DELETE_ITEM = f"DELETE FROM replication_healingitem {_UNCHANGED}"  # noqa: S608
_UPDATE_ITEM = (
    "UPDATE replication_healingitem "  # noqa: S608
    f"SET disk = %s, job = %s, live_copies = %s {_UNCHANGED}"
)
# Makes an item that has failed before due again.
_RETRY_ITEM = (
    "UPDATE replication_healingitem SET next_attempt_at = %s WHERE id = %s AND attempts > 0"
)
# Makes an item due that has never been tried, and that is delayed beyond a given time.
_END_WAIT = (
    "UPDATE replication_healingitem SET next_attempt_at = %s "
    "WHERE id = %s AND attempts = 0 AND next_attempt_at > %s"
)
_INSERT_ITEM = (
    "INSERT INTO replication_healingitem (sha256, size_bytes, kind, is_requested, disk, job, "
    "live_copies, next_attempt_at, created_at, damaged_files, attempts, last_error) "
    "VALUES (%s, %s, %s, %s, %s, %s, %s, %s, %s, %s, 0, '') ON CONFLICT (sha256) DO NOTHING"
)
# Removes the marks with which a drop announces that it is about to delete files of a body.
UNMARK = "DELETE FROM replication_dropmark WHERE sha256 BETWEEN %s AND %s"
_OPEN_DAMAGE = "WHERE sha256 = %s AND repaired_at IS NULL"
_REPAIRED = f"UPDATE replication_damagedbody SET repaired_at = %s {_OPEN_DAMAGE}"  # noqa: S608
_NOT_NEEDED = f"UPDATE replication_damagedbody SET is_needed = FALSE {_OPEN_DAMAGE}"  # noqa: S608


def look_at(
    jobs: Mapping[str, int],
    view: View,
    *,
    reported: Reported | None = None,
    requested: Step | None = None,
    disk: str = "",
) -> None:
    """Count the files of some bodies, and update their items in the repair queue.

    Each batch of bodies is written in one transaction. The caller must hold the census's lock.

    Args:
        jobs: The bodies to count, each given by its hash or by the name of one of its files. The
            value is the ID of the job on whose behalf the body is counted, or `NO_JOB`.
        view: The present state of the region and of this node's disks.
        reported: New reports of other members about their files of these bodies.
        requested: A step that the job asks for, such as a check or a move.
        disk: The disk whose files the requested step concerns.
    """
    # If several names belong to one body, the sorting lets the highest job ID win.
    jobs = {pieces.hash_of(name): job for name, job in sorted(jobs.items(), key=itemgetter(1))}
    verdicts = Verdicts(view, requested, disk)
    for names in body_queue.batches(list(jobs)):
        changes = _Changes(view)
        for body in body_rows.read(names, reported):
            verdict, job = verdicts.on(body), jobs[body.sha256]
            changes.count(body, verdict)
            if verdict.concerns_queue or job != NO_JOB:
                changes.queue(body, verdict, job)
        changes.save()


class _Changes:
    """Collects the database changes for one batch of bodies, and writes them in one transaction."""

    def __init__(self, view: View) -> None:
        self._view, self._region = view, view.region
        self._now, self._now_ms = clock.utcnow(), clock.now_ms()
        # For each SQL statement, the rows of parameters to run it with. The statements run in the
        # order of these keys, and an item must be deleted before its successor is inserted.
        self._rows: dict[str, list[tuple[Any, ...]]] = defaultdict(list, {_DELETE_ITEM: []})
        # The sizes of the needed bodies that join, and that leave, each group of nodes.
        self._joining: dict[str, list[int]] = defaultdict(list)
        self._leaving: dict[str, list[int]] = defaultdict(list)
        # For each job, the number and the size of the bodies that it has finished.
        self._done: dict[int, Load] = defaultdict(Load)
        # This node's changed files by the body's hash, and whether it has lost a needed file.
        self._report: dict[str, holdings.Report] = {}
        self._reports_loss = False
        # For each body whose count is removed, the time at which its object was deleted.
        self._deleted_ms: dict[str, int] = {}

    def count(self, body: Body, verdict: Verdict) -> None:
        """Add a body's new count of copies to the changes that `save` will write.

        The count changes the body's row of `RegionBody`, the totals of the nodes that hold the
        body, and this node's next report of its files to the members.
        """
        old, new = body.facts.last_count, verdict.count
        if new == old and (new is None or body.size_bytes == body.counted_bytes):
            return
        if new:
            since_ms = body.since_ms if verdict.keeps_time else self._now_ms
            self._rows[_SAVE_COUNT].append((body.sha256, body.size_bytes, since_ms, *new))
        else:
            self._rows[_DELETE_COUNT].append((body.sha256,))
            if old and old.had_object:
                self._deleted_ms[body.sha256] = self._now_ms if old.is_needed else body.since_ms
        if old and old.is_needed:
            self._leaving[old.nodes].append(body.counted_bytes)
        if new and new.is_needed:
            self._joining[new.nodes].append(body.size_bytes)
        if verdict.own_files is not None:
            self._report[body.sha256] = holdings.to_report(body.size_bytes, verdict.own_files)
            self._reports_loss |= verdict.is_loss

    def queue(self, body: Body, verdict: Verdict, for_job: int) -> None:
        """Add a body's next step in the repair queue to the changes that `save` will write.

        A job that no longer has work for the body gets the body counted as done.
        """
        decision, step, item = verdict.decision, verdict.step, body.facts.item
        # The mark of a drop is obsolete once this node has no file of the body that counts.
        if body.facts.is_marked and not decision.present.here:
            self._rows[UNMARK].append(pieces.name_range(body.sha256))

        # Find the job of the next step, and count the body as done for its former jobs.
        job = self._job(body, decision, step, for_job)
        is_queued = step not in STEPS_WITHOUT_WORK and (step is not Step.WAIT or job != NO_JOB)
        former_jobs = {for_job, item.job if item else NO_JOB}
        continuing_job = job if is_queued else NO_JOB
        for ended in former_jobs - {NO_JOB, continuing_job}:
            self._done[ended] = self._done[ended].plus(Load(1, body.size_bytes))
        if not item and not is_queued:
            return

        # Work out the item's fields. Items with fewer `copies` are carried out first.
        disk = _disk_for(decision, step) if step.value in body_queue.DISK_KINDS else ""
        is_requested = step is decision.body.requested
        copies = min(body_queue.COPIES_MAX, decision.present.live_copies)
        if is_requested and step in (Step.FETCH, Step.CHECK):
            # Known damage comes before everything else.
            copies = 0

        # Update the item if its step stays the same, and otherwise replace it.
        if item and is_queued and item.kind == step:
            new_disk = item.disk if step is Step.FETCH else disk
            self._update_item(body, decision, (new_disk, job, copies))
            return
        if item:
            self._delete_item(body, decision, step)
        if is_queued:
            due_at = self._now + timedelta(seconds=_delay_seconds(body, decision, step, job))
            what = body.sha256, body.size_bytes, step.value, is_requested
            damaged = item.damaged_files if item and step is Step.CHECK else None
            self._rows[_INSERT_ITEM].append((*what, disk, job, copies, due_at, self._now, damaged))

    def _job(self, body: Body, decision: Decision, step: Step, for_job: int) -> int:
        """Return the ID of the job that a body's next step belongs to, or `NO_JOB`.

        A delete or a check keeps its job only if it was queued already. A send belongs to the
        drain, the job that copies this node's bodies to other nodes before it leaves. A move
        belongs to the open job that empties the disk concerned, and any other step to the job that
        refills that disk. Without such a job, the step belongs to `for_job`, or else to the job of
        the body's previous item.
        """
        item = body.facts.item
        before = item.job if item else NO_JOB
        if item and item.kind == Step.MOVE and step is not Step.MOVE:
            # The job of a move may have been cancelled.
            before = NO_JOB
        if step in (Step.DELETE, Step.CHECK):
            return before if item and item.kind == step else NO_JOB
        is_stopped = before != NO_JOB and before not in self._running_jobs
        if item and is_stopped and _is_other_work(item, decision, step):
            before = NO_JOB
        is_requested_fetch = step is Step.FETCH and decision.body.requested is Step.FETCH
        if is_requested_fetch and decision.body.place is Place.NOWHERE:
            return before
        # `view.jobs` has the ID of each open job by its kind and its disk.
        if step is Step.SEND:
            return self._view.jobs.get((JobKind.DRAIN, ""), before)
        kind = JobKind.UNLOAD if step is Step.MOVE else JobKind.REFILL
        return self._view.jobs.get((kind, _disk_for(decision, step))) or for_job or before

    @cached_property
    def _running_jobs(self) -> list[int]:
        """The IDs of the jobs whose items may be carried out now."""
        return body_queue.running_jobs()

    def _update_item(self, body: Body, decision: Decision, fields: tuple[str, int, int]) -> None:
        """Update a queue item whose step stays the same, and make it due sooner if that helps.

        A failed item is retried at once if a node has got new files of the body. A delayed fetch
        stops waiting if the reason for the delay has gone, or if the body has lost a copy.

        Args:
            fields: The item's new disk, job and number of live copies.
        """
        item = body.facts.item
        assert item is not None
        if fields != (item.disk, item.job, item.live_copies):
            self._rows[_UPDATE_ITEM].append((*fields, *_as_read(item)))
        count = body.facts.last_count
        has_other_files = count is not None and not decision.body.held.items() <= count.held.items()
        if has_other_files or (item.damaged_files and decision.body.use is Use.UNUSED):
            self._rows[_RETRY_ITEM].append((self._now, item.id))
        # The rest concerns the fetches that `_delay_seconds` may have delayed.
        if item.kind != Step.FETCH or item.disk or decision.wanted.is_plain:
            return
        waits = decision.wanted.is_stopgap or decision.is_left_to_another
        _, _, live_copies = fields
        if not waits or live_copies < item.live_copies:
            soon = self._now + timedelta(seconds=HEAD_START_SECONDS)
            self._rows[_END_WAIT].append((self._now, item.id, soon))

    def _delete_item(self, body: Body, decision: Decision, step: Step) -> None:
        """Remove a body's queue item, because the body's next step is now another one, `step`.

        If the item was a fetch, an open record of damage to the body is closed: as repaired if this
        node has the body again, and otherwise as no longer needed.
        """
        item = body.facts.item
        assert item is not None
        self._rows[_DELETE_ITEM].append(_as_read(item))
        if item.kind == Step.FETCH and decision.body.place in COUNTED_PLACES:
            self._rows[_REPAIRED].append((self._now, body.sha256))
        elif item.kind == Step.FETCH and step is not Step.CHECK:
            self._rows[_NOT_NEEDED].append((body.sha256,))

    def save(self) -> None:
        """Write all collected changes in one transaction; do nothing if there are none."""
        for nodes in sorted(self._joining.keys() | self._leaving.keys()):
            # The four totals of the joining bodies, minus those of the leaving bodies.
            change = map(sub, _totals(self._joining[nodes]), _totals(self._leaving[nodes]))
            self._rows[_ADD_TO_GROUP].append((nodes, *change))
            self._rows[_DELETE_GROUP].append((nodes,))
        if self._done or any(self._rows.values()):
            commit.run(self._write)

    def _write(self) -> None:
        """Execute the collected statements, and append a report of this node's changed files."""
        for statement, rows in self._rows.items():
            database.execute_many(statement, rows)
        deleted_bodies.remember(self._deleted_ms)
        for job, load in self._done.items():
            body_queue.add_to_job(job, "done", load.bodies, load.size_bytes)
        if self._report:
            # A position counts all changes that were ever reported. `loss_position` is that of the
            # last report of a loss. The random token lets a reader notice that a restored database
            # has used a position again.
            position, _, loss_position = member_tables.newest_report()
            position += len(self._report)
            BodyReport.objects.create(
                position=position,
                token=secrets.token_hex(8),
                sizes=self._report,
                loss_position=position if self._reports_loss else loss_position,
            )
            # `given_up` has the members that failed long ago.
            has_readers = len(self._region.members) > 1 or self._view.plan.given_up
            kept = REPORTED_CHANGES_MAX if has_readers else 0
            database.execute(_TRIM_REPORTS, (position - kept,))


def _as_read(item: Item) -> tuple[int, str, bool]:
    """Return the values with which the condition `_UNCHANGED` matches a queue item."""
    return item.id, item.kind, item.is_requested


def _is_other_work(item: Item, decision: Decision, step: Step) -> bool:
    """Return whether a body needs a fetch that the stopped job of its queue item must not delay.

    That holds if the item was for another step, or if the body has lost a copy since and is no
    longer protected.
    """
    has_lost_copy = decision.present.live_copies < item.live_copies
    is_at_risk = has_lost_copy and not decision.wanted.is_protected
    return step is Step.FETCH and (item.kind != step or is_at_risk)


def _totals(sizes: Sequence[int]) -> tuple[int, int, int, int]:
    """Sum up bodies of the given sizes for the totals of a group of nodes.

    Returns:
        The count and the bytes of all bodies, then the count and the bytes of the bodies that are
        large enough for erasure coding.
    """
    large = [size_bytes for size_bytes in sizes if size_bytes >= pieces.CODED_BYTES_MIN]
    return len(sizes), sum(sizes), len(large), sum(large)


def _disk_for(decision: Decision, step: Step) -> str:
    """Return the ID of the disk whose worker carries out a step; by default the data directory."""
    return decision.disk_for(step) or DATA_DIRECTORY_ID


def _delay_seconds(body: Body, decision: Decision, step: Step, job: int) -> float:
    """Return for how many seconds a new queue item waits before it is due.

    An item waits if its work will probably become unnecessary: a write is still bringing the body
    or its object, or another node is expected to do the work first.
    """
    state = decision.body
    if step is Step.DELETE:
        return min(HEAD_START_SECONDS, settings.RS3GW_BLOB_GRACE_SECONDS)
    if step is Step.FETCH and decision.wanted.is_stopgap:
        # A stopgap is an extra copy that is needed only until other nodes have their files.
        return float(settings.RS3GW_REBUILD_AFTER_SECONDS)
    if decision.is_left_to_another and not body.facts.is_marked:
        # A drop need not wait if the body's pieces have been verified already.
        if step is Step.DROP and checked_codes.among([body.sha256]):
            return 0.0
        return OTHERS_TURN_SECONDS
    # A fetch of a new body gives the write a head start. A plain body (one that has at most one
    # whole copy on each node) is new if it never had all its copies and is not on this node. Any
    # other body is new if its count is, unless its step was requested.
    is_new = not state.was_protected and state.place is Place.NOWHERE
    if not decision.wanted.is_plain and not state.requested:
        age_ms = clock.now_ms() - body.since_ms
        is_new = not body.facts.last_count or age_ms < 1000 * HEAD_START_SECONDS
    if step is Step.FETCH and is_new and job == NO_JOB:
        return min(HEAD_START_SECONDS, settings.RS3GW_HEAL_INTERVAL_SECONDS)
    return 0.0
