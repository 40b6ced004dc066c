"""Applies the batches of replicated events that other nodes send, each event at most once.

An event is the record of one change: a write, a delete or a new setting. Its identity, called a
dot, is the number of its writer (`actor`) and that writer's sequence number (`seq`). A batch comes
either from a member, which is another node of this region, or from a paired region. Events of other
regions are not trusted, and pass a `Gate` first, which may refuse or rewrite them.

Events and the record that they were applied are committed in one transaction. So a batch that
arrives again, in part or in another order, changes nothing. An event that cannot be applied does
not stop the others. The sender gets a result code for each event:

- `applied`, `duplicate`, `superseded` (a newer change wins) and `stale_bucket` (the bucket is gone)
  all count as delivered.
- `need_body` asks for the object's bytes, its body, to be sent first.
- `retry` asks for the event to be sent again later, and `parked` leaves it to an operator.

A dot names only one row of the index. If the same version arrives for a second place in this
region, such as another bucket, that place gets a stand-in: a row that refers to the original.
"""

import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import nullcontext, suppress
from dataclasses import dataclass, replace
from typing import NamedTuple

from django.conf import settings
from django.db import OperationalError, transaction

from replication.core.events import (
    MIRRORED,
    PLACED,
    REFILLS,
    REGISTER_KINDS,
    RESTORES,
    UNKEPT,
    EventKind,
    ReplicationEvent,
)
from replication.core.failure_causes import Cause, reason_text
from replication.core.local_only_changes import local_only_reason
from replication.log import (
    bucket_state,
    entry_conversion,
    event_log,
    notification_hooks,
    region_hooks,
    register_store,
    registers,
)
from replication.log.bucket_state import BucketResolver
from replication.log.core import clock_skew
from replication.log.core.applied_sequences import AppliedRanges
from replication.log.core.batch_encoding import Batch, ItemResult
from replication.log.core.batch_results import DELIVERED_CODES
from replication.log.errors import SenderEvicted
from replication.log.notification_hooks import NOTIFY
from replication.log.receiving import (
    applied_events,
    body_possession,
    future_changes,
    replaced_objects,
    stand_ins,
)
from replication.log.receiving.attached_bodies import Arrivals
from replication.log.region_hooks import Gate
from replication.log.sending.worker_wakeup import notifier
from replication.log.status import member_progress
from rs3gw.bodies import body_queue, body_reads
from rs3gw.bodies.placing import stored_bodies, wanted_bodies
from rs3gw.common import clock, database, hlc
from rs3gw.common.errors import SealError
from rs3gw.common.slots import Slot
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage import (
    clock_shards,
    commit,
    rows,
    short_transactions,
    version_attributes,
    versions,
)
from rs3gw.storage.core.copy_wanted import HERE, decided_hlc
from rs3gw.storage.core.siblings import NULL_VERSION, ConcurrentWinner, Dot, Sibling, Stamp
from rs3gw.storage.errors import EntryDamaged
from rs3gw.storage.version_attributes import VersionDot

logger = logging.getLogger(__name__)
# The most work in one transaction, counted in events of a bucket without versioning. It keeps the
# database's write lock for less than 100 ms.
TRANSACTION_EVENTS_MAX = 170
# The cost, in the same unit, of an event that writes a version, and of one that changes a bucket or
# a setting.
VERSION_COST = 2
SETTING_COST = 8
# The cost of a further version of the same key in one batch. A key that is written often has many
# versions, which are read for each of its writers.
REPEATED_KEY_COST = 10
# For each kind of event that changes a bucket's setting: the name of the setting ("" if the payload
# names it), and the payload's field with the new text ("" if the event deletes the setting).
SETTING_NAMES = {
    EventKind.PUT_BUCKET_POLICY: ("policy", "policy"),
    EventKind.DELETE_BUCKET_POLICY: ("policy", ""),
    EventKind.PUT_BUCKET_TAGGING: ("tagging", "tags"),
    EventKind.DELETE_BUCKET_TAGGING: ("tagging", ""),
    EventKind.PUT_BUCKET_SETTING: ("", "text"),
    EventKind.DELETE_BUCKET_SETTING: ("", ""),
}
# Repairs the rows of the index that this process has found damaged. `rs3gw.wiring` connects it.
repair_damaged_rows: Slot[[], object] = Slot()
# Returns a row if this node has a lane (a queue of events) to anywhere but the given region.
_OTHER_LANE = (
    "SELECT 1 FROM replication_lane WHERE destination_kind = 'member' OR destination <> %s"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Sender:
    """The node that signed a batch. Another region is named as it was paired with this region."""

    node_id: str
    region: str

    def is_member(self) -> bool:
        """Return whether the sender is a node of this region."""
        return self.region == settings.RS3GW_REGION


class _Applied(NamedTuple):
    """The outcome of one transaction.

    Attributes:
        shards: The shards (partitions) of this node's log to which events were appended.
        frontiers: For each writer, the number up to which all its events are applied now.
    """

    results: list[ItemResult]
    shards: set[int]
    frontiers: dict[int, int]


class _ApplyError(Exception):
    """An event has failed, so the transaction must be repeated with a savepoint for each event."""


class _BatchState:
    """The working state of a batch while its events are applied.

    Attributes:
        gate: The checks for another region's events; None for a batch from a member.
        newer: For each event that has lost to a concurrent change, the change that has won.
        logged: The dots of events from another region that this node's log has already. The set
            grows during the batch, because a batch can have an event twice: a lane that has gone
            back may send it both as a retry and from its place in the log.
        written: The dots of the events that `_write_in_bulk` has stored ahead of the others.
        may_be_elsewhere: The dots of events whose version may be stored here as a stand-in.
        has_savepoints: Whether this is the second attempt, after an event has failed.
        places: Finds the bucket on this node that an event belongs to.
        sent_through: For each writer, the number up to which the other region has sent everything.
    """

    def __init__(self, batch: Batch, sender: Sender, gate: Gate | None) -> None:
        self.batch = batch
        self.gate = gate
        self.sender = sender
        self.is_member = sender.is_member()
        self.newer: dict[Dot, ConcurrentWinner] = {}
        self.logged: set[Dot] = set()
        self.written: frozenset[Dot] = frozenset()
        self.may_be_elsewhere: frozenset[Dot] = frozenset()
        self.has_savepoints = False
        self.places = BucketResolver(batch.bucket_records)
        self.sent_through = {} if self.is_member else batch.through


def apply_batch(
    batch: Batch,
    sender: Sender,
    *,
    is_admitted: bool = False,
    on_frontiers: Callable[[Mapping[int, int]], None] = lambda _: None,
) -> list[ItemResult]:
    """Apply a batch, and return the result of each of its events, in their order.

    Args:
        is_admitted: Whether the gate has checked these events earlier and then held them back for
            an operator's decision. They are then not validated again.
        on_frontiers: Is called after each commit with the number up to which each writer's events
            are applied.

    Raises:
        SenderEvicted: The sender is a member that was evicted for lagging too far behind.
    """
    gate = None if sender.is_member() else region_hooks.gate(batch, sender.region)
    with Arrivals() as files:
        accepted, results = (
            (list(batch.events), {})
            if is_admitted
            else _validate_events(batch, sender, gate, files)
        )
        if gate is None and (unkept := [event for event in accepted if UNKEPT in event.payload]):
            _refuse_evicted_member(sender)
            region_hooks.keep_deleted(unkept)
        applied: list[ItemResult] = []
        shards: set[int] = set()
        for start, end in _transaction_ranges(accepted):
            # What the sender has sent completely is recorded with the last events.
            part = batch if end >= len(accepted) else replace(batch, through={})
            some = _commit_events(accepted[start:end], part, sender, gate, files)
            applied += some.results
            shards |= some.shards
            on_frontiers(some.frontiers)
    if gate is not None:
        gate.record_refusals()
        delivered = {(one.actor, one.seq) for one in applied if one.code in DELIVERED_CODES}
        body_possession.remove_used_marks(
            sender.region, (event for event in accepted if (event.actor, event.seq) in delivered)
        )
    # A lane back to the sender only skips these events, which can wait for the sweep.
    if shards and database.fetch_one(_OTHER_LANE, (sender.region,)):
        for shard in shards:
            notifier.notify(shard)
    has_retries = False
    for result in applied:
        results[result.actor, result.seq] = result
        has_retries |= result.code == "retry" and not result.reason.startswith(Cause.LOCKED)
    if has_retries:
        repair_damaged_rows()
    answer = [results[event.actor, event.seq] for event in batch.events]
    for actor, seq, reason in batch.unknown:
        answer.append(ItemResult(actor=actor, seq=seq, code="parked", reason=reason))
    return answer


def _transaction_ranges(events: Sequence[ReplicationEvent]) -> Iterator[tuple[int, int]]:
    """Yield the (start, end) index ranges of the events to commit in one short transaction each.

    There is always at least one range, even for no events.
    """
    start = cost = 0
    versioned_keys: set[tuple[str, str]] = set()
    for index, event in enumerate(events):
        if cost >= TRANSACTION_EVENTS_MAX:
            yield start, index
            start, cost = index, 0
        if event.kind not in entry_conversion.KEY_KINDS:
            cost += SETTING_COST
        elif event.version_id == NULL_VERSION:
            cost += 1
        else:
            key = (event.bucket, event.key)
            cost += REPEATED_KEY_COST if key in versioned_keys else VERSION_COST
            versioned_keys.add(key)
    yield start, len(events)


def _commit_events(
    events: Sequence[ReplicationEvent],
    batch: Batch,
    sender: Sender,
    gate: Gate | None,
    files: Arrivals,
) -> _Applied:
    """Apply events in one transaction. If any fails, repeat with a savepoint for each event."""

    def apply(*, has_savepoints: bool = False) -> _Applied:
        _refuse_evicted_member(sender)
        applied = _apply_all(
            events, _BatchState(batch, sender, gate), has_savepoints=has_savepoints
        )
        files.record()
        return applied

    try:
        return short_transactions.run_with_preparation(apply)
    except _ApplyError:
        # This is rare, so only now does each event get a savepoint of its own.
        return commit.run(lambda: apply(has_savepoints=True))


def _refuse_evicted_member(sender: Sender) -> None:
    """Raise `SenderEvicted` if the sender of a batch is a member that was evicted.

    The transaction of the batch calls this, because the query is cheap there. Every other
    connection to SQLite must discard its pages and map the file again after each commit.
    """
    if sender.is_member() and member_progress.is_evicted(sender.node_id):
        raise SenderEvicted


def _item_result(
    event: ReplicationEvent, code: str, reason: str = "", newer: ConcurrentWinner | None = None
) -> ItemResult:
    """Return the result to report to the sender for one event."""
    return ItemResult(actor=event.actor, seq=event.seq, code=code, reason=reason, newer=newer)


def _validate_events(
    batch: Batch, sender: Sender, gate: Gate | None, files: Arrivals
) -> tuple[list[ReplicationEvent], dict[Dot, ItemResult]]:
    """Check a batch's events; return those to apply now, and the results of the others by dot.

    The checks need no lock, so they run before the transaction. They also store attached bodies.
    """
    accepted: list[ReplicationEvent] = []
    refused: dict[Dot, ItemResult] = {}
    newest_hlc = future_changes.newest_hlc()
    for arrived in batch.events:
        result = _check_register_scope(arrived) if arrived.kind in REGISTER_KINDS else None
        event = arrived if result or gate is None else gate.admit(arrived)
        if isinstance(event, ItemResult):
            refused[event.actor, event.seq] = event
            continue
        if event.hlc > newest_hlc or PLACED in event.payload:
            result = result or _check_clock_skew(event)
        if result is None:
            accepted.append(event)
        else:
            refused[event.actor, event.seq] = result
    refused |= _store_and_check_bodies(accepted, batch, sender, files)
    accepted = [event for event in accepted if (event.actor, event.seq) not in refused]
    if gate is not None:
        accepted, restored = gate.restore(accepted)
        accepted, unproven = gate.prove_corrections(accepted)
        refused |= {(result.actor, result.seq): result for result in (*restored, *unproven)}
        accepted, held_deletes = gate.hold_deletes(accepted)
        for held in held_deletes:
            # This delete waits for a decision here; the sender has delivered it.
            refused[held.actor, held.seq] = _item_result(held, "applied", "held for a decision")
    return accepted, refused


def _check_clock_skew(event: ReplicationEvent) -> ItemResult | None:
    """Return a refusal if an event's timestamp is too far in the future, and otherwise None."""
    newest = max(event.hlc, decided_hlc(entry_conversion.placement_decision(event)))
    ahead_ms = hlc.drift_ms(newest, clock.now_ms())
    if ahead_ms <= settings.RS3GW_CLOCK_SKEW_MAX_SECONDS * 1000:
        return None
    reason = reason_text(Cause.CLOCK_SKEW, clock_skew.refusal_message(ahead_ms))
    return replace(_item_result(event, "parked", reason), ahead_ms=int(ahead_ms))


def _check_register_scope(event: ReplicationEvent) -> ItemResult | None:
    """Return a refusal if an event writes a kind of setting that this release does not know."""
    scope = str(event.payload.get("scope", ""))
    if registers.is_defined(scope):
        return None
    message = f"the destination does not support settings of kind {scope!r}"
    return _item_result(event, "parked", reason_text(Cause.NEEDS_UPGRADE, message))


def _store_and_check_bodies(
    events: Sequence[ReplicationEvent], batch: Batch, sender: Sender, files: Arrivals
) -> dict[Dot, ItemResult]:
    """Store the bodies attached to a batch, and return the refusals of events with bad bodies."""
    puts = [event for event in events if event.kind == EventKind.PUT_OBJECT]
    lacking = None if sender.is_member() else _take_from_region(puts, batch, sender.region, files)
    results = (_check_bodies(event, batch, lacking) for event in puts)
    return {(result.actor, result.seq): result for result in results if result}


def _take_from_region(
    puts: Sequence[ReplicationEvent], batch: Batch, region: str, files: Arrivals
) -> set[str]:
    """Store the bodies that another region has attached; return the hashes it must still send.

    The region must send the bodies that this region lacks. It must also send those that are here
    but that it has not proven to have, because a hash alone must not give access to stored bytes.
    """
    named = {body for event in puts for body in entry_conversion.event_bodies(event)}
    stored = files.store_from_region(
        {name: batch.attached_bodies[name] for name, _ in named if name in batch.attached_bodies}
    )
    others = [
        body for body in named if body[0] not in stored and body[0] not in batch.inline_bodies
    ]
    if not others:
        return set()
    small = {body for body in others if body_reads.is_inline(body[1])}
    absent = {name for name, _ in small if not body_reads.has_body(name)}
    absent |= {name for name, _ in stored_bodies.absent_from_region(set(others) - small)}
    present = [body for body in others if body[0] not in absent]
    return absent | body_possession.not_shown(region, present)


def _check_bodies(
    event: ReplicationEvent, batch: Batch, lacking: set[str] | None
) -> ItemResult | None:
    """Return a refusal if an event's body is corrupt or missing, and None if the event may go on.

    Args:
        lacking: The hashes that another region must still send; None for a member's batch.
    """
    is_from_member = lacking is None
    bodies_of = (
        entry_conversion.bodies_for_members if is_from_member else entry_conversion.event_bodies
    )
    for sha256, size_bytes in bodies_of(event):
        inline = batch.inline_bodies.get(sha256)
        if inline is not None:
            if not rows.matches_hash(sha256, inline):
                return _item_result(event, "parked", reason_text(Cause.BODY_BROKEN, sha256))
            continue
        if lacking is not None:
            is_missing = sha256 in lacking
        elif body_reads.is_inline(size_bytes):
            is_missing = not body_reads.has_body(sha256)
        else:
            is_missing = not batch.are_placed and wanted_bodies.wants_copy_from_member(
                sha256, size_bytes
            )
        if not is_missing:
            continue
        code = _obsolete_code(event)
        if not code:
            return _item_result(event, "need_body", sha256)
        # Another region's event is not applied, or the log and conflicts would keep its hashes.
        return None if is_from_member else _item_result(event, code)
    return None


def _obsolete_code(event: ReplicationEvent) -> str:
    """Return the result code of a write whose object or bucket is gone here; "" for other writes.

    Nobody will read the bytes of such a write, and the sender may no longer have them.
    """
    place = bucket_state.find_known_bucket(event.bucket_incarnation)
    if place is None or RESTORES in event.payload:
        return ""
    stamp = Stamp(event.actor, event.seq, event.hlc)
    change = Sibling(stamp, event.context, version_id=event.version_id)
    if place.is_covered_by_delete(event):
        return "" if stand_ins.may_restore_version(event, place) else "stale_bucket"
    with suppress(EntryDamaged):
        if versions.is_replaced(place.bucket, event.key, change):
            return "superseded"
    return ""


def _apply_all(
    events: Sequence[ReplicationEvent], state: _BatchState, *, has_savepoints: bool = False
) -> _Applied:
    """Apply events in the caller's transaction, skip duplicates, and record what was applied.

    Raises:
        _ApplyError: An event cannot be applied and there are no savepoints, so all must be undone.
    """
    results: list[ItemResult] = []
    shards: set[int] = set()
    regions = {event.actor: event.origin_region for event in events}
    ranges = applied_events.lock_and_load(regions)
    new: dict[int, set[int]] = {actor: set() for actor in ranges}
    observe_clocks(events)
    state.has_savepoints = has_savepoints
    if not state.is_member:
        state.logged.update(event_log.logged_dots((event.actor, event.seq) for event in events))
        state.may_be_elsewhere = stand_ins.candidate_dots(events, state.places)
    if len(events) > 1 and not has_savepoints:
        state.written = _write_in_bulk(events, ranges, state)
    for event in events:
        is_copy = entry_conversion.is_copy(event)
        is_known = event.seq in new[event.actor] or ranges[event.actor].contains(event.seq)
        is_duplicate = is_known and not is_copy
        if is_duplicate and (event.actor, event.seq) not in state.may_be_elsewhere:
            results.append(_duplicate_result(event, state))
            continue
        try:
            with transaction.atomic() if has_savepoints else nullcontext():
                result, shard = _apply_or_redirect_to_stand_in(
                    event, state, is_duplicate=is_duplicate
                )
        except Exception as error:
            if not has_savepoints:
                raise _ApplyError from error
            results.append(_failure_result(event, error))
            continue
        if not is_copy and result.code in DELIVERED_CODES:
            new[event.actor].add(event.seq)
        results.append(result)
        if shard is not None:
            shards.add(shard)
    frontiers = applied_events.save(ranges, new, regions, state.sent_through)
    return _Applied(results, shards, frontiers)


def _apply_or_redirect_to_stand_in(
    event: ReplicationEvent, state: _BatchState, *, is_duplicate: bool
) -> tuple[ItemResult, int | None]:
    """Apply an event to its own key, or to the stand-in that holds its version here.

    Returns:
        The event's result, and the shard of the log to which an event was appended, if any.
    """
    if state.gate is not None and (event.actor, event.seq) in state.may_be_elsewhere:
        outcome = stand_ins.apply(
            event, state.places, state.batch.inline_bodies, state.gate.protect
        )
        if isinstance(outcome, stand_ins.StandInResult):
            return _item_result(event, outcome.code, outcome.reason), outcome.shard
        event = outcome
    if is_duplicate:
        return _duplicate_result(event, state), None
    is_placed = state.is_member and PLACED in event.payload
    kept_shard = stand_ins.preserve_relocated_copy(event, state.places) if is_placed else None
    result, shard = _apply_unless_protected(event, state)
    return result, shard if kept_shard is None else kept_shard


def _apply_unless_protected(
    event: ReplicationEvent, state: _BatchState
) -> tuple[ItemResult, int | None]:
    """Apply an event, unless the gate refuses it because its version or its bucket is protected.

    Returns:
        The event's result, and the shard of the log to which the event was appended, if any.
    """
    dot = event.actor, event.seq
    is_checked = event.kind in entry_conversion.KEY_KINDS and dot not in state.written
    if state.gate is not None and is_checked and (place := state.places.find(event)):
        checked = state.gate.protect(event, place.bucket)
        if isinstance(checked, ItemResult):
            return checked, None
        event = checked
        if event.kind in entry_conversion.TOMBSTONE_KINDS:
            delete = entry_conversion.entry_from_event(event, place.bucket)
            region_hooks.keep_unsent(place.bucket, delete)
    if state.gate and event.kind in SETTING_NAMES and (held := state.gate.protect_setting(event)):
        return held, None
    code, shard = _apply_event(event, state)
    return _item_result(event, code, newer=state.newer.get(dot)), shard


def _write_in_bulk(
    events: Sequence[ReplicationEvent], ranges: Mapping[int, AppliedRanges], state: _BatchState
) -> frozenset[Dot]:
    """Store a batch's simple object events with few SQL statements, and return their dots.

    These are new objects and, in a member's batch, also plain overwrites.
    """
    new = [e for e in events if entry_conversion.is_copy(e) or not ranges[e.actor].contains(e.seq)]
    new = [e for e in new if (e.actor, e.seq) not in state.may_be_elsewhere]
    try:
        # The gate must see what an event of another region replaces.
        return merge_in_bulk(
            new, state.places, state.batch.inline_bodies, may_replace=state.is_member
        )
    except Exception as error:
        raise _ApplyError from error


def _failure_result(event: ReplicationEvent, error: Exception) -> ItemResult:
    """Return `retry` for an event that failed with a passing error, and `parked` for any other."""
    if isinstance(error, OperationalError):
        # The database is full or busy; the event is sent again.
        logger.warning("event %s.%s has to wait: %s", event.actor, event.seq, error)
        return _item_result(event, "retry", reason_text(Cause.DATABASE_BUSY, error))
    if isinstance(error, EntryDamaged):
        # The damaged row is copied from a member now, and the event is sent again.
        return _item_result(event, "retry", reason_text(Cause.BODY_BROKEN, error))
    if isinstance(error, SealError):
        # The keys that its sender hands over may come later in the log.
        return _item_result(event, "retry", reason_text(Cause.SEALED, error.message))
    logger.error("event %s.%s cannot be applied", event.actor, event.seq, exc_info=error)
    return _item_result(
        event, "parked", reason_text(Cause.CANNOT_APPLY, f"{type(error).__name__}: {error}")
    )


def _duplicate_result(event: ReplicationEvent, state: _BatchState) -> ItemResult:
    """Return the result of an event that was applied before.

    For a member, the result names the concurrent change that has won over the event, if there is
    one. The writing node may only now be waiting for this confirmation, and needs that fact.
    """
    result = _item_result(event, "duplicate")
    if event.kind not in entry_conversion.OBJECT_KINDS or not state.is_member:
        return result
    place = state.places.find(event)
    if place is None:
        return result
    return replace(
        result,
        newer=versions.concurrent_winner_of(entry_conversion.entry_from_event(event, place.bucket)),
    )


def _apply_event(event: ReplicationEvent, state: _BatchState) -> tuple[str, int | None]:
    """Apply one event; return its result code, and the log shard to which it was appended.

    The shard is None if the event is not logged here. A member sends its changes to all other
    members itself. An event of another region reaches only one node, so that node appends the event
    to its own log, under the event's original dot, to pass it on.
    """
    is_from_here = event.origin_region == settings.RS3GW_REGION
    is_local_only = not is_from_here and local_only_reason(event.kind, event.payload)
    if is_local_only and (MIRRORED not in event.payload or event.kind not in SETTING_NAMES):
        return "superseded", None
    code = _HANDLERS[event.kind](event, state)
    if NOTIFY in event.payload and state.is_member:
        notification_hooks.receive(event)
    elif NOTIFY in event.payload or REFILLS in event.payload:
        # Each region has its own targets and rules, and its own jobs.
        payload = {k: v for k, v in event.payload.items() if k not in (NOTIFY, REFILLS)}
        event = replace(event, payload=payload)
    if state.is_member or (entry_conversion.is_copy(event) and code != "applied"):
        return code, None
    is_new_copy = entry_conversion.is_copy(event) and event.kind != EventKind.CREATE_BUCKET
    # An object takes the place of the removal that has stood for it, under the same dot.
    is_logged = (event.actor, event.seq) in state.logged
    is_restored = is_logged and code == "applied" and event.kind == EventKind.PUT_OBJECT
    if is_new_copy or is_restored or entry_conversion.placement_decision(event) != HERE:
        # The later state or place of a change replaces the earlier one in the log too.
        event_log.remove_event(event)
    elif is_logged:
        return code, None
    shard = shard_of(event)
    position = rows.allocate_position(shard)
    if code == "applied" and event.bucket_incarnation in state.places.notifying:
        event = notification_hooks.attach(event, state.places.notifying[event.bucket_incarnation])
    event_log.append(event.forwarded(state.sender.node_id), shard=shard, position=position)
    state.logged.add((event.actor, event.seq))
    return code, shard


def _apply_object(event: ReplicationEvent, state: _BatchState) -> str:
    """Merge an object's write or delete into the index, and return the result code."""
    dot = event.actor, event.seq
    if dot in state.written:
        return "applied"
    place = state.places.find(event)
    if place is None:
        return "stale_bucket"
    small = state.batch.inline_bodies.keys() & dict(entry_conversion.event_bodies(event))
    for sha256 in sorted(small):
        rows.upsert_inline(sha256, state.batch.inline_bodies[sha256])
    entry = entry_conversion.entry_from_event(event, place.bucket)
    if entry.is_stand_in:
        place.purge_tombstones()
    if state.is_member:
        replaced_objects.before_merge(event, entry, place.bucket)
    merged = versions.merge_replica(entry, may_be_elsewhere=state.has_savepoints)
    if merged.outcome != "applied":
        # No row may refer to them.
        body_queue.note_changes(small)
    if "changes" in event.payload:
        for attribute in entry_conversion.changed_attributes(event):
            version_attributes.write(VersionDot(event.actor, event.seq), attribute)
    if merged.newer is not None:
        state.newer[dot] = merged.newer
    state.places.recompute_if_needed(place)
    return merged.outcome


def _apply_attribute(event: ReplicationEvent, state: _BatchState) -> str:
    """Apply a change of a version's tags, access list or lock, and return the result code."""
    if state.places.find(event) is None:
        return "stale_bucket"
    version, attribute = entry_conversion.attribute_from_event(event)
    if version_attributes.write(version, attribute):
        return "applied"
    state.newer[event.actor, event.seq] = ConcurrentWinner(
        version_attributes.newest_hlc(version), VectorClock()
    )
    return "superseded"


def _apply_create_bucket(event: ReplicationEvent, state: _BatchState) -> str:
    """Create a bucket. Its incarnation is a UUID that tells apart buckets of the same name."""
    state.places.clear_cache()
    bucket_state.apply_create(
        name=event.bucket,
        incarnation=event.bucket_incarnation,
        owner=str(event.payload.get("owner", "root")),
        region=str(event.payload.get("region", event.origin_region)),
        stamp=Stamp(event.actor, event.seq, event.hlc),
    )
    return "applied"


def _apply_delete_bucket(event: ReplicationEvent, state: _BatchState) -> str:
    """Delete the incarnations of a bucket that the event names."""
    state.places.clear_cache()
    named = event.payload.get("incarnations")
    incarnations = [str(i) for i in named] if isinstance(named, list) else []
    context = event.payload.get("context")
    seen = VectorClock.from_json(context if isinstance(context, dict) else {})
    bucket_state.apply_delete(event, incarnations or [event.bucket_incarnation], seen)
    return "applied"


def _apply_setting(event: ReplicationEvent, state: _BatchState) -> str:
    """Store or delete a bucket's setting unless a newer one is here; return the result code."""
    # A job sends the settings that its source has now, however old they are.
    if state.places.find(event) is None and not (
        entry_conversion.is_copy(event) and bucket_state.find_known_bucket(event.bucket_incarnation)
    ):
        return "stale_bucket"
    name, field = SETTING_NAMES[event.kind]
    name = name or str(event.payload["name"])
    value = {"text": str(event.payload[field])} if field else None
    author = str(event.payload.get("author", ""))
    stamp = Stamp(event.actor, event.seq, event.hlc)
    scope = f"bucket:{event.bucket_incarnation}"
    if (
        entry_conversion.is_copy(event)
        and registers.kind_of(scope).last_write_hlc(name) >= event.hlc
    ):
        return "superseded"
    if register_store.write(scope, name, value, stamp=stamp, author=author):
        return "applied"
    state.newer[event.actor, event.seq] = ConcurrentWinner(
        registers.kind_of(scope).last_write_hlc(name), VectorClock()
    )
    return "superseded"


def _apply_register(event: ReplicationEvent, state: _BatchState) -> str:
    """Merge a replicated setting of the region, such as a user or rule; return the result code."""
    scope, name = str(event.payload["scope"]), str(event.payload["name"])
    value = event.payload.get("value")
    wins = register_store.write(
        scope,
        name,
        value if isinstance(value, dict) else None,
        stamp=Stamp(event.actor, event.seq, event.hlc),
        author=str(event.payload.get("author", "")),
    )
    return "applied" if wins else "superseded"


_HANDLERS: dict[EventKind, Callable[[ReplicationEvent, _BatchState], str]] = {
    **dict.fromkeys(entry_conversion.OBJECT_KINDS, _apply_object),
    **dict.fromkeys(entry_conversion.ATTRIBUTE_NAMES, _apply_attribute),
    **dict.fromkeys(SETTING_NAMES, _apply_setting),
    **dict.fromkeys(REGISTER_KINDS, _apply_register),
    EventKind.CREATE_BUCKET: _apply_create_bucket,
    EventKind.DELETE_BUCKET: _apply_delete_bucket,
}


def shard_of(event: ReplicationEvent) -> int:
    """Return the shard of this node's log that orders changes of the event's key or bucket."""
    if event.kind in REGISTER_KINDS:
        return clock_shards.CONTROL_SHARD
    return clock_shards.shard_of(
        event.bucket, event.key if event.kind in entry_conversion.KEY_KINDS else ""
    )


def observe_clocks(events: Sequence[ReplicationEvent]) -> None:
    """Advance this node's logical clocks, so that its later changes are ordered after these.

    Shards are locked in ascending order, so that two batches cannot wait for each other.
    """
    newest: dict[int, int] = {}
    for event in events:
        shard = shard_of(event)
        newest[shard] = max(event.hlc, newest.get(shard, 0))
    for shard in sorted(newest):
        rows.observe_clock(shard, newest[shard])


def merge_in_bulk(
    events: Sequence[ReplicationEvent],
    places: BucketResolver,
    inline: Mapping[str, bytes],
    *,
    may_replace: bool = False,
) -> frozenset[Dot]:
    """Store the simple object events among `events` at once, and return their dots.

    This runs in the caller's transaction. `versions.merge_in_bulk` decides which events are simple
    enough, and the caller must merge the others one by one.

    Args:
        events: At most a few hundred events, of any kind.
        inline: The small bodies of the events, by hash.
        may_replace: Whether events that overwrite an existing object may be stored too.
    """
    wanted = [
        e for e in events if e.kind in entry_conversion.OBJECT_KINDS and "changes" not in e.payload
    ]
    for event in {event.bucket_incarnation: event for event in wanted}.values():
        # Creating one bucket may move the content of another one of this batch.
        places.find(event)
    # The other events of a key, such as a change of its tags, must keep their order.
    mixed = {
        e.key
        for e in events
        if e.kind not in entry_conversion.OBJECT_KINDS or "changes" in e.payload
    }
    entries = []
    for event in wanted:
        place = places.find(event)
        # In such a place, each object may change whether its bucket is served.
        if place is None or place.depends_on_objects() or event.key in mixed:
            continue
        if not (may_replace and replaced_objects.may_be_undone(event, place.bucket)):
            entries.append(entry_conversion.entry_from_event(event, place.bucket))
    return versions.merge_in_bulk(entries, inline, may_replace=may_replace)
