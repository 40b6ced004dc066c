"""Stores which nodes have the files of each body, and queues the repairs that this node must do.

A *body* is the stored bytes of an object. Its *files* are whole copies or erasure-coded pieces,
spread over the members (nodes) of this region (cluster). The census, a background task, calls
`count_and_queue` with the bodies whose files or use may have changed.

Suppose that a body belongs on nodes A and B, and that this node, A, has lost its copy:

1. `count_and_queue` reads the `Body` from the database, and gets a `Verdict` from the module
   `verdicts`. The verdict has the body's new *count* ("only B has a copy") and this node's next
   *step* ("fetch a copy").
2. `_Changes.count` records the count, and a report of the loss for the other members.
3. `_Changes.queue` puts an *item* for the step into the repair queue, which has at most one item
   for each body. An item may belong to a *job*, such as the refill of a replaced disk, through
   which an operator follows or pauses the work.
4. `_Changes.save` writes all this. Workers carry out the item later.
5. When the body is counted again, A has its copy. The step is now "keep", and the item is removed.

The steps that matter here are:

- fetch: download or compute a file that this node lacks;
- check: read a file to find damage;
- move: take a file to another disk of this node;
- send: hand the files to other nodes, because this node leaves the region;
- drop: remove a spare file of a body that is in use. The file is first *marked* as about to go,
  so that no other node relies on it;
- wait: postpone a drop until other nodes have fetched their files;
- delete: remove the files of an unused body.

This module chooses no steps. It chooses only an item's disk, priority, job and due time. For that
it compares the past with the present:

    body.facts          the database before this count: the last count, the old item, any mark
    decision.body       the body now: its use, this node's copy, any requested step
    decision.present    the files that exist now, on all nodes
    decision.wanted     the files that should exist

`decision` is a part of the verdict. A step is *requested* if an error (such as a failed read) or a
job has asked for it, and not the census itself. A body is *plain* (`decision.wanted.is_plain`)
under ordinary replication: no single node has, or is to get, anything but one whole copy.
"""

import secrets
from collections import defaultdict
from collections.abc import Mapping, Sequence
from datetime import timedelta
from functools import cached_property
from operator import itemgetter, sub
from typing import Any, NamedTuple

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
# verify the new pieces before a drop. After that the node does the work itself.
OTHERS_TURN_SECONDS = 30.0

# The SQL statements for `_Changes.count`.
# A row of `RegionBody` is the count of one body: which nodes have which of its files.
_COUNT_COLUMNS = ("size_bytes", "since_ms", *Count._fields)
_SAVE_COUNT = (
    f"INSERT INTO replication_regionbody (sha256, {', '.join(_COUNT_COLUMNS)}) "  # noqa: S608
    "VALUES (%s, %s, %s, %s, %s, %s, %s, %s, %s, %s) ON CONFLICT (sha256) DO UPDATE SET "
    + ", ".join(f"{name} = excluded.{name}" for name in _COUNT_COLUMNS)
)
_DELETE_COUNT = "DELETE FROM replication_regionbody WHERE sha256 = %s"
# A row of `CopyGroup` has the totals of the needed bodies that are on exactly one group of nodes. A
# body is *needed* if an object or an upload needs it on the nodes' disks.
_ADD_TO_GROUP = (
    "INSERT INTO replication_copygroup AS g (nodes, bodies, size_bytes, large_bodies, large_bytes) "
    "VALUES (%s, %s, %s, %s, %s) ON CONFLICT (nodes) DO UPDATE "
    "SET bodies = g.bodies + excluded.bodies, size_bytes = g.size_bytes + excluded.size_bytes, "
    "large_bodies = g.large_bodies + excluded.large_bodies, "
    "large_bytes = g.large_bytes + excluded.large_bytes"
)
_DELETE_GROUP = "DELETE FROM replication_copygroup WHERE nodes = %s AND bodies = 0"
# A row of `BodyReport` has changes of this node's own files, which the other members read.
_TRIM_REPORTS = "DELETE FROM replication_bodyreport WHERE position < %s"

# The SQL statements for `_Changes.queue`.
# `HealingItem` is the repair queue, and an item's `kind` is its step.
# This condition matches an item only if it is still as the census has read it. An error may have
# requested another step meanwhile, and that request must win.
_WHERE_ITEM_UNCHANGED = "WHERE id = %s AND kind = %s AND is_requested = %s"
_DELETE_ITEM = f"DELETE FROM replication_healingitem {_WHERE_ITEM_UNCHANGED}"  # noqa: S608
_UPDATE_ITEM = (
    "UPDATE replication_healingitem "  # noqa: S608
    f"SET disk = %s, job = %s, live_copies = %s {_WHERE_ITEM_UNCHANGED}"
)
# Makes an item that has failed before due again.
_RETRY_FAILED_ITEM = (
    "UPDATE replication_healingitem SET next_attempt_at = %s WHERE id = %s AND attempts > 0"
)
# Makes an item due that has never been tried, and that is delayed beyond a given time.
_END_ITEM_DELAY = (
    "UPDATE replication_healingitem SET next_attempt_at = %s "
    "WHERE id = %s AND attempts = 0 AND next_attempt_at > %s"
)
# Does nothing if an error has queued an item for the body meanwhile.
_INSERT_ITEM = (
    "INSERT INTO replication_healingitem (sha256, size_bytes, kind, is_requested, disk, job, "
    "live_copies, next_attempt_at, created_at, damaged_files, attempts, last_error) "
    "VALUES (%s, %s, %s, %s, %s, %s, %s, %s, %s, %s, 0, '') ON CONFLICT (sha256) DO NOTHING"
)
# Removes the marks of all files of one body, whose names sort between the two parameters.
UNMARK = "DELETE FROM replication_dropmark WHERE sha256 BETWEEN %s AND %s"
# The next two statements close the record of a damaged body: as repaired, or as no longer needed.
_WHERE_DAMAGE_OPEN = "WHERE sha256 = %s AND repaired_at IS NULL"
_CLOSE_DAMAGE_AS_REPAIRED = (
    f"UPDATE replication_damagedbody SET repaired_at = %s {_WHERE_DAMAGE_OPEN}"  # noqa: S608
)
_CLOSE_DAMAGE_AS_UNNEEDED = (
    f"UPDATE replication_damagedbody SET is_needed = FALSE {_WHERE_DAMAGE_OPEN}"  # noqa: S608
)


class _ItemFields(NamedTuple):
    """The fields of a queue item that `_UPDATE_ITEM` sets, in the same order."""

    disk: str
    job: int
    live_copies: int


def count_and_queue(
    jobs: Mapping[str, int],
    view: View,
    *,
    reported: Reported | None = None,
    requested: Step | None = None,
    disk: str = "",
) -> None:
    """Count the files of some bodies, and update their items in the repair queue.

    Each batch of bodies is written in one transaction. The caller must hold the census's lock
    (`rounds.try_lock`).

    Args:
        jobs: The bodies to count, each given by its hash or by the name of one of its files. The
            value is the ID of the job on whose behalf the body is counted, or `NO_JOB`.
        view: The present state of the region and of this node's disks.
        reported: New reports of other members about their files of these bodies.
        requested: A step that the job asks for, such as a check or a move.
        disk: The disk whose files the requested step concerns.
    """
    # If several names belong to one body, the sorting lets the highest job ID win. So any job wins
    # over `NO_JOB`, which is 0.
    lowest_job_first = sorted(jobs.items(), key=itemgetter(1))
    job_by_hash = {pieces.hash_of(name): job for name, job in lowest_job_first}
    verdicts = Verdicts(view, requested, disk)
    for hashes in body_queue.batches(list(job_by_hash)):
        changes = _Changes(view)
        for body in body_rows.read(hashes, reported):
            verdict, job = verdicts.on(body), job_by_hash[body.sha256]
            changes.count(body, verdict)
            # `concerns_queue` is False if the body has no item, no mark and nothing to do. A job
            # must still learn that such a body is done.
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
        self._sql_params: dict[str, list[tuple[Any, ...]]] = defaultdict(list, {_DELETE_ITEM: []})
        # The sizes of the needed bodies that join, and that leave, each group of nodes. The key is
        # the group's node names, separated by spaces.
        self._joining_sizes: dict[str, list[int]] = defaultdict(list)
        self._leaving_sizes: dict[str, list[int]] = defaultdict(list)
        # For each job, the number and the size of the bodies that it has finished.
        self._done_by_job: dict[int, Load] = defaultdict(Load)
        # This node's changed files by the body's hash, and whether it has lost a needed file.
        self._own_file_changes: dict[str, holdings.Report] = {}
        self._reports_loss = False
        # For each body whose count is removed, the time at which its object was deleted. With these
        # times, `deleted_bodies` later tells leftover files from lost data.
        self._deleted_ms: dict[str, int] = {}

    def count(self, body: Body, verdict: Verdict) -> None:
        """Add a body's new count of copies to the changes that `save` will write.

        The count changes the body's row of `RegionBody`, the totals of the body's old and new group
        of nodes, and this node's next report of its files to the members.
        """
        old, new = body.facts.last_count, verdict.count
        # A count is None if the body has no row. `counted_bytes` is the size in the old row.
        if new == old and (new is None or body.size_bytes == body.counted_bytes):
            return
        if new:
            # `since_ms` says since when the body has been in its present condition, such as unused
            # or short of copies.
            since_ms = body.since_ms if verdict.keeps_time else self._now_ms
            self._sql_params[_SAVE_COUNT].append((body.sha256, body.size_bytes, since_ms, *new))
        else:
            self._sql_params[_DELETE_COUNT].append((body.sha256,))
            # `had_object` says that an object has referred to the body at some time.
            if old and old.had_object:
                # A body that was already unneeded lost its object when the old count began.
                self._deleted_ms[body.sha256] = self._now_ms if old.is_needed else body.since_ms
        if old and old.is_needed:
            self._leaving_sizes[old.nodes].append(body.counted_bytes)
        if new and new.is_needed:
            self._joining_sizes[new.nodes].append(body.size_bytes)
        # `own_files` is None unless this node's files of the body have changed.
        if verdict.own_files is not None:
            self._own_file_changes[body.sha256] = holdings.to_report(
                body.size_bytes, verdict.own_files
            )
            self._reports_loss |= verdict.is_loss

    def queue(self, body: Body, verdict: Verdict, for_job: int) -> None:
        """Add a body's next step in the repair queue to the changes that `save` will write.

        The body's old item, if there is one, is updated if the step stays the same. Otherwise it is
        deleted, and a new item is inserted if the step needs one. A job that has no more work for
        the body gets the body added to its progress.

        Args:
            for_job: The job on whose behalf the body is counted, or `NO_JOB`.
        """
        decision, step, old_item = verdict.decision, verdict.step, body.facts.item
        # A drop's mark is obsolete once this node has no usable file of the body (`present.here`).
        if body.facts.is_marked and not decision.present.here:
            self._sql_params[UNMARK].append(pieces.name_range(body.sha256))

        step_job = self._choose_job(body, decision, step, for_job)
        # A wait is no work. It gets an item only to keep its job from taking the body for done.
        is_wait_without_job = step is Step.WAIT and step_job == NO_JOB
        needs_item = step not in STEPS_WITHOUT_WORK and not is_wait_without_job

        # Record progress: a job is done with the body unless the next item belongs to that job.
        # For example, a refill is done with a body when its fetch has turned into "keep".
        involved_jobs = {for_job, old_item.job if old_item else NO_JOB}
        unfinished_job = step_job if needs_item else NO_JOB
        for job in involved_jobs - {NO_JOB, unfinished_job}:
            self._done_by_job[job] = self._done_by_job[job].plus(Load(1, body.size_bytes))
        if not old_item and not needs_item:
            return

        # Choose the item's disk and priority. Each disk has its own worker, so a step that works on
        # one of this node's disks must name the disk.
        is_for_disk_worker = step.value in body_queue.DISK_KINDS
        disk = _disk_for(decision, step) if is_for_disk_worker else ""
        is_requested = step is decision.body.requested
        # The lowest `priority` is carried out first. It is stored in the column `live_copies`, and
        # is the number of whole copies that the files on all running nodes are worth.
        priority = min(body_queue.COPIES_MAX, decision.present.live_copies)
        if is_requested and step in (Step.FETCH, Step.CHECK):
            # Known damage comes before everything else.
            priority = 0

        # Update the old item if the step stays the same. Otherwise replace or remove the item.
        if old_item and needs_item and old_item.kind == step:
            # The `disk` of a fetch names its source. The module `fetches` sets it when it takes up
            # the item, so the census must keep it.
            new_disk = old_item.disk if step is Step.FETCH else disk
            self._update_item(body, decision, _ItemFields(new_disk, step_job, priority))
            return
        if old_item:
            self._delete_item(body, decision, step)
        if needs_item:
            due_at = self._now + timedelta(seconds=_delay_seconds(body, decision, step, step_job))
            body_and_step = body.sha256, body.size_bytes, step.value, is_requested
            # Only a check inherits the list of damaged files.
            damaged_files = old_item.damaged_files if old_item and step is Step.CHECK else None
            self._sql_params[_INSERT_ITEM].append(
                (*body_and_step, disk, step_job, priority, due_at, self._now, damaged_files)
            )

    def _choose_job(self, body: Body, decision: Decision, step: Step, for_job: int) -> int:
        """Return the ID of the job that a body's next step belongs to, or `NO_JOB`.

        The job matters because a paused or ended job holds up its items. Normally a step goes to
        the open job for its kind of work, or else to `for_job`, or else it stays in the job of the
        body's old item.
        """
        # The job of a move passes to no other step, because the move may have been cancelled.
        old_item = body.facts.item
        old_item_job = old_item.job if old_item else NO_JOB
        if old_item and old_item.kind == Step.MOVE and step is not Step.MOVE:
            old_item_job = NO_JOB

        # A new delete or check belongs to no job. One that is queued already keeps its job.
        if step in (Step.DELETE, Step.CHECK):
            return old_item_job if old_item and old_item.kind == step else NO_JOB

        # A fetch that cannot wait leaves a paused or ended job.
        is_job_stopped = old_item_job != NO_JOB and old_item_job not in self._running_jobs
        if old_item and is_job_stopped and _must_leave_stopped_job(old_item, decision, step):
            old_item_job = NO_JOB

        # A requested fetch joins no other job if this node has no whole copy (`Place.NOWHERE`).
        is_requested_fetch = step is Step.FETCH and decision.body.requested is Step.FETCH
        if is_requested_fetch and decision.body.place is Place.NOWHERE:
            return old_item_job

        # Look for the open job for this kind of work. `view.jobs` has the IDs by kind and disk:
        # - `DRAIN` sends the files of this leaving node to other nodes;
        # - `UNLOAD` moves the files off a disk;
        # - `REFILL` restores the files of a failed disk.
        if step is Step.SEND:
            return self._view.jobs.get((JobKind.DRAIN, ""), old_item_job)
        job_kind = JobKind.UNLOAD if step is Step.MOVE else JobKind.REFILL
        disk_job = self._view.jobs.get((job_kind, _disk_for(decision, step)))
        # `NO_JOB` is 0, so this picks the first that is a job.
        return disk_job or for_job or old_item_job

    @cached_property
    def _running_jobs(self) -> list[int]:
        """The IDs of the jobs whose items may be carried out now."""
        return body_queue.running_jobs()

    def _update_item(self, body: Body, decision: Decision, fields: _ItemFields) -> None:
        """Update a queue item whose step stays the same, and make the item due sooner if useful.

        The item becomes due now in these cases:

        - It has failed, and a node has got new files of the body since the last count.
        - It has failed, lists damaged files, and nothing uses the body any more. The list comes
          from a check, and the check of an unused body ends even if the damage remains.
        - It is a delayed fetch, and the reason for the delay has gone or the body has lost a copy.
        """
        item = body.facts.item
        assert item is not None
        if fields != (item.disk, item.job, item.live_copies):
            self._sql_params[_UPDATE_ITEM].append((*fields, *_unchanged_parameters(item)))
        is_damaged_and_unused = item.damaged_files and decision.body.use is Use.UNUSED
        if _has_new_files(body, decision) or is_damaged_and_unused:
            self._sql_params[_RETRY_FAILED_ITEM].append((self._now, item.id))

        # The rest ends the long delay that `_delay_seconds` may have given to a fetch. That does
        # not apply once the fetch has been taken up (it has a `disk`), nor to a plain body.
        if item.kind != Step.FETCH or item.disk or decision.wanted.is_plain:
            return
        # These are the two reasons for the delay; `_delay_seconds` explains them.
        has_reason_to_wait = decision.wanted.is_stopgap or decision.is_left_to_another
        has_lost_copy = fields.live_copies < item.live_copies
        if has_lost_copy or not has_reason_to_wait:
            # Make the item due now, unless it is due within `HEAD_START_SECONDS` anyway.
            soon = self._now + timedelta(seconds=HEAD_START_SECONDS)
            self._sql_params[_END_ITEM_DELAY].append((self._now, item.id, soon))

    def _delete_item(self, body: Body, decision: Decision, step: Step) -> None:
        """Remove a body's queue item, because the body's next step has changed to `step`.

        If the item was a fetch, an open record of damage to the body is closed: as repaired if this
        node has a usable whole copy again, and otherwise as no longer needed. In the second case
        the record stays open if the next step is a check.
        """
        item = body.facts.item
        assert item is not None
        self._sql_params[_DELETE_ITEM].append(_unchanged_parameters(item))
        # `place` says where this node has a whole copy. The `COUNTED_PLACES` are the database and
        # the working disks.
        if item.kind == Step.FETCH and decision.body.place in COUNTED_PLACES:
            self._sql_params[_CLOSE_DAMAGE_AS_REPAIRED].append((self._now, body.sha256))
        elif item.kind == Step.FETCH and step is not Step.CHECK:
            self._sql_params[_CLOSE_DAMAGE_AS_UNNEEDED].append((body.sha256,))

    def save(self) -> None:
        """Write all collected changes in one transaction; do nothing if there are none."""
        for nodes in sorted(self._joining_sizes.keys() | self._leaving_sizes.keys()):
            # Each total of the group grows by the joining bodies, and shrinks by the leaving ones.
            change_of_totals = map(
                sub,
                _group_totals(self._joining_sizes[nodes]),
                _group_totals(self._leaving_sizes[nodes]),
                strict=True,
            )
            self._sql_params[_ADD_TO_GROUP].append((nodes, *change_of_totals))
            self._sql_params[_DELETE_GROUP].append((nodes,))
        if self._done_by_job or any(self._sql_params.values()):
            # `commit.run` calls the function in a database transaction.
            commit.run(self._write)

    def _write(self) -> None:
        """Execute the collected statements, and append a report of this node's changed files."""
        for statement, rows in self._sql_params.items():
            database.execute_many(statement, rows)
        deleted_bodies.remember(self._deleted_ms)
        for job, load in self._done_by_job.items():
            body_queue.add_to_job(job, "done", load.bodies, load.size_bytes)
        if self._own_file_changes:
            # A report's `position` is the number of all changes that this node has reported so far.
            # `loss_position` is the position of the last report with a lost file. The random token
            # lets a reader notice that a restored database has used a position again.
            position, _, loss_position = member_tables.newest_report()
            position += len(self._own_file_changes)
            BodyReport.objects.create(
                position=position,
                token=secrets.token_hex(8),
                sizes=self._own_file_changes,
                loss_position=position if self._reports_loss else loss_position,
            )
            # `given_up` has the members that failed long ago. They read the reports if they return.
            has_readers = len(self._region.members) > 1 or self._view.plan.given_up
            kept_changes = REPORTED_CHANGES_MAX if has_readers else 0
            database.execute(_TRIM_REPORTS, (position - kept_changes,))


def _unchanged_parameters(item: Item) -> tuple[int, str, bool]:
    """Return the values with which the condition `_WHERE_ITEM_UNCHANGED` matches a queue item."""
    return item.id, item.kind, item.is_requested


def _has_new_files(body: Body, decision: Decision) -> bool:
    """Return whether any node has files of the body that differ from those at the last count.

    A node that has lost all its files of the body does not count.
    """
    last_count = body.facts.last_count
    if last_count is None:
        return False
    files_by_node, last_files_by_node = decision.body.held, last_count.held
    return any(last_files_by_node.get(node) != files for node, files in files_by_node.items())


def _must_leave_stopped_job(item: Item, decision: Decision, step: Step) -> bool:
    """Return whether a body's next step is a fetch that must not wait for the item's stopped job.

    That is so if the item was queued for another step than a fetch. It is also so if the body has
    lost a copy since the item was last updated, and now lacks its full redundancy.
    """
    has_lost_copy = decision.present.live_copies < item.live_copies
    is_at_risk = has_lost_copy and not decision.wanted.is_protected
    return step is Step.FETCH and (item.kind != step or is_at_risk)


def _group_totals(sizes: Sequence[int]) -> tuple[int, int, int, int]:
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
    # Each `min` below lets a setting that is shorter than the head start shorten the wait too.
    if step is Step.DELETE:
        return min(HEAD_START_SECONDS, settings.RS3GW_BLOB_GRACE_SECONDS)
    if step is Step.FETCH and decision.wanted.is_stopgap:
        # `is_stopgap` means that extra copies are wanted only until other nodes have made their
        # files. Give those nodes time first.
        return float(settings.RS3GW_REBUILD_AFTER_SECONDS)
    # `is_left_to_another` means that another node is first in line for the same work. A marked
    # body does not wait, because its drop has begun already.
    if decision.is_left_to_another and not body.facts.is_marked:
        # For a drop, that work is to read back the new pieces that replace the dropped files.
        # `checked_codes` lists the bodies for which this has been done already.
        if step is Step.DROP and checked_codes.among([body.sha256]):
            return 0.0
        return OTHERS_TURN_SECONDS
    # A fetch of a new body gives the write a head start.
    if step is Step.FETCH and job == NO_JOB and _may_be_arriving(body, decision):
        return min(HEAD_START_SECONDS, settings.RS3GW_HEAL_INTERVAL_SECONDS)
    return 0.0


def _may_be_arriving(body: Body, decision: Decision) -> bool:
    """Return whether the write of a body may still be bringing the body's files."""
    state = decision.body
    if decision.wanted.is_plain or state.requested:
        # `was_protected` rules out a body that has had its full redundancy at some time, or that is
        # too old to be a new write. `Place.NOWHERE` means that this node has no whole copy.
        return not state.was_protected and state.place is Place.NOWHERE
    # Any other body may be arriving if this is its first count, or if it came into its present
    # condition (`since_ms`) only seconds ago.
    count_age_ms = clock.now_ms() - body.since_ms
    return not body.facts.last_count or count_age_ms < 1000 * HEAD_START_SECONDS
