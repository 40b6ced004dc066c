"""Stores what the census has found out about bodies: their count, and their next step."""

import secrets
from collections import defaultdict
from collections.abc import Mapping
from datetime import timedelta
from functools import cached_property
from operator import itemgetter
from typing import Any

from django.conf import settings

from replication.bodies import body_queue, checked_codes
from replication.bodies.body_queue import NO_JOB
from replication.bodies.census import body_states, deleted_bodies, member_tables
from replication.bodies.census.body_states import Count, Known, Reported, View
from replication.bodies.core import holdings
from replication.bodies.core.body_facts import (
    COUNTED_PLACES,
    BodyState,
    Place,
    RegionState,
    Step,
    Use,
)
from replication.bodies.core.body_placement import Load
from replication.bodies.core.body_steps import Decision
from replication.bodies.core.present_files import strength
from replication.models import BodyReport, JobKind
from rs3gw.common import clock, database
from rs3gw.storage import commit
from rs3gw.storage.core import pieces
from rs3gw.storage.disks.body_folders import DATA_DIRECTORY_ID

# A member that is further behind reads the whole table.
REPORTED_CHANGES_MAX = 250_000
# The write itself is probably still bringing a new body, its entry, or the report of its copies.
HEAD_START_SECONDS = 10.0
# For so long a node leaves it to another to code a body, or to read its pieces back.
OTHERS_TURN_SECONDS = 30.0

_SAVE_COUNT = (
    f"INSERT INTO replication_regionbody (sha256, {', '.join(Count._fields)}) "  # noqa: S608
    "VALUES (%s, %s, %s, %s, %s, %s, %s, %s, %s, %s) ON CONFLICT (sha256) DO UPDATE SET "
    + ", ".join(f"{name} = excluded.{name}" for name in Count._fields)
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
# An error may request another step meanwhile. That one wins.
_UNCHANGED = "WHERE id = %s AND kind = %s AND is_requested = %s"
_DELETE_ITEM = f"DELETE FROM replication_healingitem {_UNCHANGED}"  # noqa: S608
_UPDATE_ITEM = (
    "UPDATE replication_healingitem "  # noqa: S608
    f"SET disk = %s, job = %s, live_copies = %s {_UNCHANGED}"
)
_RETRY_ITEM = (
    "UPDATE replication_healingitem SET next_attempt_at = %s WHERE id = %s AND attempts > 0"
)
_END_WAIT = (
    "UPDATE replication_healingitem SET next_attempt_at = %s "
    "WHERE id = %s AND attempts = 0 AND next_attempt_at > %s"
)
_INSERT_ITEM = (
    "INSERT INTO replication_healingitem (sha256, size_bytes, kind, is_requested, disk, job, "
    "live_copies, next_attempt_at, created_at, damaged_files, attempts, last_error) "
    "VALUES (%s, %s, %s, %s, %s, %s, %s, %s, %s, %s, 0, '') ON CONFLICT (sha256) DO NOTHING"
)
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
    """Count some bodies, and queue their steps. Only the holder of the census's lock may call it.

    Args:
        jobs: The job for which each body is looked at, by its hash or the name of a file.
        requested: What that job asks for; with `disk`, for the files there.
    """
    jobs = {pieces.hash_of(name): job for name, job in sorted(jobs.items(), key=itemgetter(1))}
    for names in body_queue.batches(list(jobs)):
        changes = _Changes(view)
        for body in body_states.read(names, view, reported):
            if wanted := _request_for(body, requested):
                body.state.requested, body.state.requested_disk = wanted, disk
            decision = _decide(body.state, view.region)
            changes.count(body, decision)
            changes.queue(body, decision, jobs[body.sha256])
        changes.save()


def _decide(state: BodyState, region: RegionState) -> Decision:
    """Note in the state if the body is protected for the first time."""
    decision = Decision(state, region)
    if state.was_protected or not decision.wanted.is_protected:
        return decision
    state.was_protected = True
    return decision if decision.is_settled else Decision(state, region)


def _request_for(body: Known, by_job: Step | None) -> Step | None:
    """Return a new request for a body; that of an error is never replaced."""
    if by_job is Step.SEND and body.state.requested is not Step.CHECK:
        return by_job
    if body.item and body.item.kind == Step.DELETE and body.state.use is not Use.UNUSED:
        # Its file may be in the trash already.
        return Step.STAT
    return None if body.state.requested else by_job


class _Changes:
    """What one transaction writes."""

    def __init__(self, view: View) -> None:
        self._view, self._region = view, view.region
        self._now, self._now_ms = clock.utcnow(), clock.now_ms()
        # An item is deleted before its successor is inserted.
        self._rows: dict[str, list[tuple[Any, ...]]] = defaultdict(list, {_DELETE_ITEM: []})
        self._groups: dict[str, Load] = defaultdict(Load)
        self._large: dict[str, Load] = defaultdict(Load)
        self._done: dict[int, Load] = defaultdict(Load)
        self._report: dict[str, holdings.Report] = {}
        self._reports_loss = False
        self._deleted_ms: dict[str, int] = {}

    def count(self, body: Known, decision: Decision) -> None:
        old, new = body.count, self._new_count(body, decision)
        if new == old:
            return
        if new is None:
            self._rows[_DELETE_COUNT].append((body.sha256,))
            if old and old.had_object:
                self._deleted_ms[body.sha256] = self._now_ms if old.is_needed else old.since_ms
        else:
            self._rows[_SAVE_COUNT].append((body.sha256, *new))
        for count, sign in ((old, -1), (new, 1)):
            if count and count.is_needed:
                change = Load(sign, sign * count.size_bytes)
                self._groups[count.nodes] = self._groups[count.nodes].plus(change)
                if count.size_bytes >= pieces.CODED_BYTES_MIN:
                    self._large[count.nodes] = self._large[count.nodes].plus(change)
        had, has = (one.held.get(self._region.own, ()) if one else () for one in (old, new))
        if had != has:
            self._report[body.sha256] = holdings.to_report(body.state.size_bytes, has)
            if holdings.pieces_in(had) - holdings.pieces_in(has) and body.state.use is Use.NEEDED:
                self._reports_loss |= not decision.wanted.is_protected

    def _new_count(self, body: Known, decision: Decision) -> Count | None:
        state, old = body.state, body.count
        is_needed = state.use is Use.NEEDED
        if (state.is_inline and state.nodes <= {self._region.own}) or not (is_needed or state.held):
            return None
        (nodes, files), since_ms = holdings.to_row(state.held, self._region.up), self._now_ms
        is_same_need = old and old.is_needed == is_needed
        if old and is_same_need and (nodes == old.nodes or self._was_short(old, decision)):
            since_ms = old.since_ms
        return Count(
            size_bytes=state.size_bytes,
            nodes=nodes,
            is_needed=is_needed,
            is_settled=decision.is_settled,
            has_right_count=decision.has_right_count,
            was_protected=state.was_protected,
            since_ms=since_ms,
            had_object=body.has_object or bool(old and old.had_object),
            holdings=files,
        )

    def _was_short(self, old: Count, decision: Decision) -> bool:
        wanted = decision.wanted
        if wanted.is_plain:
            return len(old.nodes.split()) < wanted.copy_count
        if wanted.is_protected:
            return not old.is_settled
        return strength(old.held, self._region.up, self._region) < wanted.copy_count

    def queue(self, body: Known, decision: Decision, for_job: int) -> None:
        step, item = decision.step_with_mark() if body.is_marked else decision.step, body.item
        if body.is_marked and not decision.present.here:
            self._rows[UNMARK].append((body.sha256, f"{body.sha256}z"))
        job = self._job(body, decision, step, for_job)
        is_queued = step not in (Step.KEEP, Step.WATCH) and (step is not Step.WAIT or job != NO_JOB)
        for ended in {for_job, item.job if item else NO_JOB} - {NO_JOB, job if is_queued else 0}:
            self._done[ended] = self._done[ended].plus(Load(1, body.state.size_bytes))
        if not item and not is_queued:
            return
        disk = _disk_for(decision, step) if step.value in body_queue.DISK_KINDS else ""
        is_requested = step is body.state.requested
        copies = min(body_queue.COPIES_MAX, decision.present.live_copies)
        if is_requested and step in (Step.FETCH, Step.CHECK):
            # Known damage comes before everything else.
            copies = 0
        if item and is_queued and item.kind == step:
            fields = item.disk if step is Step.FETCH else disk, job, copies
            self._update_item(body, decision, fields)
            return
        if item:
            self._delete_item(body, step)
        if is_queued:
            due_at = self._now + timedelta(seconds=_delay_seconds(body, decision, step, job))
            what = body.sha256, body.state.size_bytes, step.value, is_requested
            damaged = item.damaged_files if item and step is Step.CHECK else None
            self._rows[_INSERT_ITEM].append((*what, disk, job, copies, due_at, self._now, damaged))

    def _job(self, body: Known, decision: Decision, step: Step, for_job: int) -> int:
        before = body.item.job if body.item else NO_JOB
        if body.item and body.item.kind == Step.MOVE and step is not Step.MOVE:
            # The job of a move may have been cancelled.
            before = NO_JOB
        if step in (Step.DELETE, Step.CHECK):
            return before if body.item and body.item.kind == step else NO_JOB
        if (
            before
            and before not in self._running_jobs
            and self._is_other_work(body, decision, step)
        ):
            before = NO_JOB
        if step is body.state.requested is Step.FETCH and body.state.place is Place.NOWHERE:
            return before
        if step is Step.SEND:
            return self._view.jobs.get((JobKind.DRAIN, ""), before)
        kind = JobKind.UNLOAD if step is Step.MOVE else JobKind.REFILL
        return self._view.jobs.get((kind, _disk_for(decision, step))) or for_job or before

    def _is_other_work(self, body: Known, decision: Decision, step: Step) -> bool:
        """Return whether a step is not what a person has paused or cancelled with its job."""
        assert body.item is not None
        has_lost_copy = decision.present.live_copies < body.item.live_copies
        is_at_risk = has_lost_copy and not decision.wanted.is_protected
        return step is Step.FETCH and (body.item.kind != step or is_at_risk)

    @cached_property
    def _running_jobs(self) -> list[int]:
        return body_queue.running_jobs()

    def _update_item(self, body: Known, decision: Decision, fields: tuple[str, int, int]) -> None:
        item = body.item
        assert item is not None
        if fields != (item.disk, item.job, item.live_copies):
            self._rows[_UPDATE_ITEM].append((*fields, *item[:3]))
        has_other_files = body.count and not body.state.held.items() <= body.count.held.items()
        if has_other_files or (item.damaged_files and body.state.use is Use.UNUSED):
            self._rows[_RETRY_ITEM].append((self._now, item.id))
        if item.kind != Step.FETCH or item.disk or decision.wanted.is_plain:
            return
        waits = decision.wanted.is_stopgap or decision.is_left_to_another
        if not waits or fields[2] < item.live_copies:
            soon = self._now + timedelta(seconds=HEAD_START_SECONDS)
            self._rows[_END_WAIT].append((self._now, item.id, soon))

    def _delete_item(self, body: Known, step: Step) -> None:
        assert body.item is not None
        self._rows[_DELETE_ITEM].append(body.item[:3])
        if body.item.kind == Step.FETCH and body.state.place in COUNTED_PLACES:
            self._rows[_REPAIRED].append((self._now, body.sha256))
        elif body.item.kind == Step.FETCH and step is not Step.CHECK:
            self._rows[_NOT_NEEDED].append((body.sha256,))

    def save(self) -> None:
        for nodes, load in self._groups.items():
            large = self._large[nodes].bodies, self._large[nodes].size_bytes
            self._rows[_ADD_TO_GROUP].append((nodes, load.bodies, load.size_bytes, *large))
            self._rows[_DELETE_GROUP].append((nodes,))
        if self._done or any(self._rows.values()):
            commit.run(self._write)

    def _write(self) -> None:
        for statement, rows in self._rows.items():
            database.execute_many(statement, rows)
        deleted_bodies.remember(self._deleted_ms)
        for job, load in self._done.items():
            body_queue.add_to_job(job, "done", load.bodies, load.size_bytes)
        if self._report:
            position, _, loss_position = member_tables.newest_report()
            position += len(self._report)
            BodyReport.objects.create(
                position=position,
                token=secrets.token_hex(8),
                sizes=self._report,
                loss_position=position if self._reports_loss else loss_position,
            )
            has_readers = len(self._region.members) > 1 or self._view.plan.given_up
            kept = REPORTED_CHANGES_MAX if has_readers else 0
            database.execute(_TRIM_REPORTS, (position - kept,))


def _disk_for(decision: Decision, step: Step) -> str:
    return decision.disk_for(step) or DATA_DIRECTORY_ID


def _delay_seconds(body: Known, decision: Decision, step: Step, job: int) -> float:
    state = body.state
    if step is Step.DELETE:
        return min(HEAD_START_SECONDS, settings.RS3GW_BLOB_GRACE_SECONDS)
    if step is Step.FETCH and decision.wanted.is_stopgap:
        return float(settings.RS3GW_REBUILD_AFTER_SECONDS)
    if decision.is_left_to_another and not body.is_marked:
        is_read_back = step is Step.DROP and checked_codes.among([body.sha256])
        return 0.0 if is_read_back else OTHERS_TURN_SECONDS
    is_new = not state.was_protected and state.place is Place.NOWHERE
    if not decision.wanted.is_plain and not state.requested:
        is_new = not body.count or clock.now_ms() - body.count.since_ms < 1000 * HEAD_START_SECONDS
    if step is Step.FETCH and is_new and job == NO_JOB:
        return min(HEAD_START_SECONDS, settings.RS3GW_HEAL_INTERVAL_SECONDS)
    return 0.0
