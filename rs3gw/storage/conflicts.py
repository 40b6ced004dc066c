"""Records conflicts, and keeps the losing values for a while.

A conflict is active (`is_standing`) while the index holds its concurrent values. A write that has
seen them all resolves it, and says so in its event. So all nodes get the same records, in whatever
order the writes arrive. A further concurrent value replaces the record by a new one.

A record with a `reason` stays open, and keeps its values, until a person has decided.

All functions run in the caller's transaction.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from django.conf import settings
from django.db.models import F, QuerySet

from rs3gw.common import clock, database, hlc
from rs3gw.common.errors import Rs3gwError
from rs3gw.storage import conflict_strategies, rows, version_attributes
from rs3gw.storage.core import write_causes
from rs3gw.storage.core.conflict_ids import conflict_id, entry_from_json, entry_to_json
from rs3gw.storage.core.conflict_winner import ConflictResolution, parse_strategy
from rs3gw.storage.core.objects import AUTHOR_CHARS_MAX, Entry, ResolvedConflict
from rs3gw.storage.core.siblings import Sibling, Stamp
from rs3gw.storage.models import (
    Bucket,
    ConflictCount,
    ConflictReason,
    ConflictRecord,
    ConflictState,
    ConflictValue,
    KeptBody,
)
from rs3gw.storage.version_attributes import VersionDot

BATCH_ROWS = 200
# The `holder` of a `KeptBody` row begins with this if a conflict keeps the body.
HOLDER_PREFIX = "conflict:"
_HOLDERS = "SELECT holder FROM storage_keptbody WHERE sha256 = %s ORDER BY id LIMIT %s"


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyChange:
    """How the values of a key changed.

    Attributes:
        before: The values that were in conflict; () for none.
        after: The values that are in conflict now.
        gone: The entries of the conflict that `write` has ended.
        write: What was written; None when values were forgotten.
    """

    bucket_id: int
    key: str
    before: tuple[Sibling, ...]
    after: tuple[Sibling, ...]
    gone: Sequence[Entry] = ()
    write: Entry | None = None


def update_records(move: KeyChange) -> None:
    """Update the conflict records of a key after its values have changed."""
    old_identity, new_identity = (
        conflict_id(move.key, [s.stamp for s in values]) if values else ""
        for values in (move.before, move.after)
    )
    if move.write is not None and move.write.settles is not None:
        record_resolution(move.write, move.write.settles, move.gone)
    if old_identity == new_identity:
        return
    former = ConflictRecord.objects.filter(identity=old_identity, is_standing=True).first()
    if move.after:
        _open_record(new_identity, move, former)
    if former is None:
        return
    if _has_successor(former, move):
        _increment_counters(
            former.strategy, resolved=not move.after and former.state == ConflictState.OPEN
        )
        delete_records([former])
    else:
        _close_record(former, clock.utcnow())


def _has_successor(former: ConflictRecord, move: KeyChange) -> bool:
    """Return whether the record of a key's earlier values is no longer needed."""
    if not former.reason:
        return bool(move.after) or move.write is not None
    settled = move.write.settles.writes if move.write and move.write.settles else ()
    is_settled = all(one.stamp in settled for one in move.before)
    return is_settled or bool(_reason_for(_sibling_entries(move.after)))


def _reason_for(concurrent: Iterable[Entry]) -> str:
    return ConflictReason.CONDITIONS if write_causes.has_rival_conditions(concurrent) else ""


def _open_record(identity: str, move: KeyChange, former: ConflictRecord | None) -> None:
    if ConflictRecord.objects.filter(identity=identity).exists():
        return
    record = ConflictRecord(identity=identity, bucket_id=move.bucket_id, key=move.key)
    stamps, entries = [s.stamp for s in move.after], _sibling_entries(move.after)
    record.detected_at, record.reason = _latest_write_time(stamps), _reason_for(entries)
    _apply_strategy(record, conflict_strategies.strategy_text(move.bucket_id), move.after)
    record.save()
    _add_conflict_values(record, stamps, entries)
    # A conflict that gains a value is not counted again.
    was_waiting = former is None or former.state == ConflictState.OPEN
    _increment_counters(
        record.strategy,
        detected=former is None,
        resolved=was_waiting and record.state == ConflictState.AUTO,
        error=bool(record.error),
    )


def _apply_strategy(record: ConflictRecord, rule: str, siblings: Sequence[Sibling]) -> None:
    """Record which value the bucket's strategy chooses."""
    decision = conflict_strategies.apply_strategy(rule, siblings)
    stamp = decision.winner.stamp
    record.rule, record.strategy = rule, _strategy_kind(rule)
    record.winner_actor, record.winner_seq = stamp.actor, stamp.seq
    record.error = decision.error
    record.state = ConflictState.OPEN if decision.is_open or record.reason else ConflictState.AUTO


def _strategy_kind(rule: str) -> str:
    try:
        return str(parse_strategy(rule).kind)
    except Rs3gwError:
        return str(ConflictResolution.CUSTOM)


def _sibling_entries(siblings: Sequence[Sibling]) -> list[Entry]:
    stored = rows.read_entries([s.row_id for s in siblings if s.row_id])
    return [*stored, *(s.payload for s in siblings if isinstance(s.payload, Entry))]


def _add_conflict_values(
    record: ConflictRecord, stamps: Sequence[Stamp], known: Iterable[Entry]
) -> None:
    entries = {(entry.actor, entry.seq): entry for entry in map(Entry.as_written, known)}
    for stamp in stamps:
        entry = entries.get((stamp.actor, stamp.seq))
        ConflictValue.objects.create(
            record=record,
            actor=stamp.actor,
            seq=stamp.seq,
            hlc=stamp.hlc,
            entry=None if entry is None else entry_to_json(entry),
        )
        if entry is not None:
            _pin_bodies(record, entry)


def _pin_bodies(record: ConflictRecord, entry: Entry) -> None:
    KeptBody.objects.bulk_create(
        KeptBody(sha256=sha256, holder=_body_holder_id(record)) for sha256, _ in entry.contents()
    )


def _body_holder_id(record: ConflictRecord) -> str:
    return f"{HOLDER_PREFIX}{record.identity}"


def record_resolution(
    write: Entry, settlement: ResolvedConflict, gone: Sequence[Entry] = ()
) -> None:
    """Record that a write resolved a conflict, even one that this node did not know.

    If two writes resolve it, the record names the author of the later one.
    """
    identity = conflict_id(write.key, settlement.writes)
    written_at = clock.from_ms(hlc.physical_ms(write.hlc))
    record = ConflictRecord.objects.filter(identity=identity).first()
    if record is None and written_at < _retention_cutoff():
        return
    if record is None:
        record = _create_resolved_record(identity, write, settlement.writes, gone)
    order = [write.hlc, write.actor, write.seq]
    is_awaited = record.state == ConflictState.OPEN and settlement.by
    if record.settled_order > order and not is_awaited:
        return
    # An ordinary write does not take back a decision that the record has waited for.
    if settlement.by or not (record.reason and record.settled_by):
        record.settled_order, record.settled_by = order, settlement.by
    _close_record(record, written_at)


def record_dismissal(identity: str, *, author: str) -> None:
    """Record that a person has closed a conflict without writing its key."""
    if record := ConflictRecord.objects.filter(identity=identity, state=ConflictState.OPEN).first():
        record.settled_order, record.settled_by = [], author[:AUTHOR_CHARS_MAX]
        _close_record(record, clock.utcnow())


def keep_wrongly_expired(expiry: Entry, siblings: Sequence[Sibling]) -> None:
    """Keep the version that an arriving expiry removes or hides, if it has missed a change."""
    for old in siblings:
        is_hit = old.version_id == expiry.version_id or (expiry.is_delete_marker and old.is_latest)
        if not is_hit or not expiry.context.covers(old.stamp.actor, old.stamp.seq):
            continue
        changes = version_attributes.read(VersionDot(*old.row_dot))
        for version in rows.read_entries([old.row_id] if changes and not old.is_delete() else []):
            if write_causes.has_missed_change(expiry, version, changes):
                _open_expiry_record(expiry, version.as_written())


def _open_expiry_record(expiry: Entry, version: Entry) -> None:
    stamps = [Stamp(one.actor, one.seq, one.hlc) for one in (version, expiry)]
    record, is_new = ConflictRecord.objects.get_or_create(
        identity=conflict_id(expiry.key, stamps),
        defaults={
            "bucket_id": expiry.bucket_id,
            "key": expiry.key,
            "state": ConflictState.OPEN,
            "reason": ConflictReason.EXPIRY,
            "is_standing": False,
            "strategy": _strategy_kind(conflict_strategies.strategy_text(expiry.bucket_id)),
            "winner_actor": version.actor,
            "winner_seq": version.seq,
            "detected_at": _latest_write_time(stamps),
        },
    )
    if is_new:
        _add_conflict_values(record, stamps, [version, expiry])
        _increment_counters(record.strategy, detected=True)


def _create_resolved_record(
    identity: str, write: Entry, stamps: Sequence[Stamp], gone: Sequence[Entry]
) -> ConflictRecord:
    rule = conflict_strategies.strategy_text(write.bucket_id)
    record = ConflictRecord.objects.create(
        identity=identity,
        bucket_id=write.bucket_id,
        key=write.key,
        state=ConflictState.AUTO,
        rule=rule,
        strategy=_strategy_kind(rule),
        detected_at=_latest_write_time(stamps),
    )
    _add_conflict_values(record, stamps, [*_entries_of_other_records(write, stamps), *gone])
    _open_if_needed(record)
    _increment_counters(record.strategy, detected=True, resolved=not record.reason)
    return record


def _open_if_needed(record: ConflictRecord) -> None:
    """Let an ended conflict wait for a person, if the values that have arrived ask for that."""
    if not record.reason and (
        reason := _reason_for(filter(None, map(read_entry, record.values.all())))
    ):
        record.reason = reason
        if not record.settled_by:
            record.state, record.settled_at = ConflictState.OPEN, None
        record.save()


def _values_of_key(entry: Entry) -> QuerySet[ConflictValue]:
    """Return the values of all conflicts of an entry's key.

    Another region can name any dot as a value that its write has replaced. A search by dot alone
    would bring a write from a bucket that the region may not read into a conflict that it may read.
    """
    return ConflictValue.objects.filter(record__bucket=entry.bucket_id, record__key=entry.key)


def _entries_of_other_records(write: Entry, stamps: Iterable[Stamp]) -> Iterable[Entry]:
    """Yield the entries with these stamps that other conflict records of a write's key have."""
    for stamp in stamps:
        values = _values_of_key(write).filter(actor=stamp.actor, seq=stamp.seq)
        value = values.exclude(entry__isnull=True).select_related("record").first()
        entry = None if value is None else read_entry(value)
        if entry is not None:
            yield entry


def _close_record(record: ConflictRecord, at: datetime) -> None:
    """Record that the index no longer holds a conflict; only a person ends one with a reason."""
    record.is_standing = False
    if record.settled_by or not record.reason:
        _increment_counters(record.strategy, resolved=record.state == ConflictState.OPEN)
        record.state = ConflictState.RESOLVED if record.settled_by else ConflictState.AUTO
        record.settled_at = at
    record.save()


def add_value_after_resolution(entry: Entry) -> None:
    """Add a value that arrives after the write that resolved its conflict."""
    waiting = _values_of_key(entry).filter(actor=entry.actor, seq=entry.seq, entry__isnull=True)
    for value in waiting.select_related("record"):
        value.entry = entry_to_json(entry)
        value.save(update_fields=["entry"])
        _pin_bodies(value.record, entry)
        _open_if_needed(value.record)


def read_entry(value: ConflictValue) -> Entry | None:
    """Return one of the writes of a conflict; None when it never arrived here."""
    if value.entry is None:
        return None
    written_at = clock.from_ms(hlc.physical_ms(value.hlc))
    return entry_from_json(value.entry, value.record.bucket_id, written_at)


def entries_with_body(sha256: str) -> list[Entry]:
    """Return the versions in conflict records that have this body, even if they were replaced."""
    holders = database.fetch_all(_HOLDERS, (sha256, BATCH_ROWS))
    identities = [holder.removeprefix(HOLDER_PREFIX) for (holder,) in holders]
    if not identities:
        return []
    values = ConflictValue.objects.filter(record__identity__in=identities).select_related("record")
    return [one for one in map(read_entry, values) if one and sha256 in dict(one.contents())]


def reapply_strategy(record: ConflictRecord, rule: str, siblings: Sequence[Sibling]) -> None:
    """Re-evaluate an active conflict under another strategy."""
    was_open = record.state == ConflictState.OPEN
    _apply_strategy(record, rule, siblings)
    record.save()
    is_settled = was_open and record.state == ConflictState.AUTO
    _increment_counters(record.strategy, resolved=is_settled, error=bool(record.error))


def _retention_cutoff() -> datetime:
    return clock.utcnow() - timedelta(seconds=settings.RS3GW_CONFLICT_RETENTION_SECONDS)


def delete_expired() -> int:
    """Delete old resolved conflicts and their losing values; return how many."""
    return delete_records(list(_expired().order_by("settled_at")[:BATCH_ROWS]))


def has_expired() -> bool:
    return _expired().exists()


def _expired() -> QuerySet[ConflictRecord]:
    return ConflictRecord.objects.filter(is_standing=False, settled_at__lt=_retention_cutoff())


def delete_records(records: Sequence[ConflictRecord]) -> int:
    """Delete records, and release the bodies that they keep."""
    KeptBody.objects.filter(holder__in=[_body_holder_id(record) for record in records]).delete()
    ConflictRecord.objects.filter(pk__in=[record.pk for record in records]).delete()
    return len(records)


def delete_bucket_records(bucket: Bucket, *, only_standing: bool = False) -> None:
    """Delete the conflict records of a bucket."""
    records = ConflictRecord.objects.filter(bucket=bucket)
    if only_standing:
        records = records.filter(is_standing=True)
    while batch := list(records[:BATCH_ROWS]):
        delete_records(batch)


def _latest_write_time(stamps: Iterable[Stamp]) -> datetime:
    return clock.from_ms(max(hlc.physical_ms(stamp.hlc) for stamp in stamps))


def _increment_counters(
    strategy: str, *, detected: bool = False, resolved: bool = False, error: bool = False
) -> None:
    if detected or resolved or error:
        # PostgreSQL adds no booleans to numbers.
        ConflictCount.objects.get_or_create(strategy=strategy)
        ConflictCount.objects.filter(strategy=strategy).update(
            detected=F("detected") + int(detected),
            resolved=F("resolved") + int(resolved),
            errors=F("errors") + int(error),
        )
