"""Gives changes that were stamped in the future their real time, in the index and in the log.

A change keeps its dot, so it is sent and merged like any other.
"""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from django.db.models import Max, Model, Q

from replication.clocks.core.register_times import RegisterTimes, numbers_in
from replication.clocks.core.time_mapping import TimeMapping
from replication.core.events import PLACED
from replication.log import bucket_state, register_store, registers
from replication.log.notification_hooks import NOTIFY
from replication.models import ReplicationEventRecord
from replication.models.register import Register, RegisterRevision
from rs3gw.common import clock, database, hlc
from rs3gw.common.slots import Slot
from rs3gw.storage import redating
from rs3gw.storage.core.siblings import Dot, Stamp
from rs3gw.storage.models import Bucket, ClockShard, ConflictValue, ObjectVersion, VersionAttribute
from rs3gw.storage.redating import Redate

# Each column with timestamps of changes, and the column of their writer.
COLUMNS: tuple[tuple[type[Model], str, str], ...] = (
    (ObjectVersion, "hlc", "actor"),
    (VersionAttribute, "set_hlc", "set_actor"),
    (ConflictValue, "hlc", "actor"),
    (Bucket, "create_hlc", "create_actor"),
    (Bucket, "delete_hlc", "create_actor"),
    (Register, "hlc", "actor"),
    (RegisterRevision, "hlc", "actor"),
    (ReplicationEventRecord, "hlc", "actor"),
)
_EVENTS = "SELECT id, actor, seq, hlc, payload FROM replication_replicationeventrecord WHERE id IN"
_UPDATE_EVENT = (
    "UPDATE replication_replicationeventrecord SET hlc = %s, created_at = %s, payload = %s "
    "WHERE id = %s"
)
# Corrects the queued notifications after a timestamp.
redate_notifications: Slot[[int, Redate], None] = Slot()
# Returns the corrected notifications that an event carries.
redate_attached: Slot[[Mapping[str, Any], Redate], Mapping[str, Any]] = Slot()


@dataclass(frozen=True, slots=True)
class MovedChanges:
    """How many timestamps have moved, and the earliest of the new ones."""

    count: int = 0
    earliest_ms: int = 0


def correct(mapping: TimeMapping) -> MovedChanges:
    """Move the timestamps and set the node's clock back; the caller has locked all shards."""
    kept_until = mapping.kept_until_hlc
    wrong, writers = set(), set()
    for stamp, actor in _stamps_after(kept_until):
        wrong.add(stamp)
        writers.add(actor)
    kept = list(_newest_stamps_until(kept_until))
    floor = max((stamp for actor, stamp in kept if actor in writers), default=0)
    stamps = mapping.timestamps(wrong, above_hlc=floor)
    newest = max([hlc.pack(mapping.now_ms), *stamps.values(), *(stamp for _, stamp in kept)])
    ClockShard.objects.filter(hlc__gt=kept_until).update(hlc=newest)

    def redate(stamp: int) -> int:
        if stamp <= kept_until:
            return stamp
        return stamps.get(stamp) or hlc.pack(mapping.moment_ms(hlc.physical_ms(stamp)))

    redate_notifications(kept_until, redate)
    redating.redate_index(kept_until, redate)
    names = _redate_buckets(kept_until, redate)
    revised = RegisterRevision.objects.filter(hlc__gt=kept_until).values("register")
    changed = list(Register.objects.filter(Q(hlc__gt=kept_until) | Q(pk__in=revised)))
    values: dict[Dot, registers.Value] = {}
    for register in changed:
        values |= _redate_register(register, mapping, stamps, floor)
    _redate_log(kept_until, redate, values)
    # Last, because these may write further changes.
    for name in names:
        bucket_state.recompute_bucket_rows(name)
    for register in sorted(changed, key=lambda one: one.hlc):
        _merge_again(register)
    return MovedChanges(len(stamps), hlc.physical_ms(min(stamps.values(), default=0)))


def _stamps_after(stamp: int) -> Iterator[tuple[int, int]]:
    for model, column, writer in COLUMNS:
        found = model._base_manager.filter(**{f"{column}__gt": stamp}).order_by()
        yield from found.values_list(column, writer).iterator()


def _newest_stamps_until(stamp: int) -> Iterator[tuple[int, int]]:
    for model, column, writer in COLUMNS:
        found = model._base_manager.filter(**{f"{column}__lte": stamp}).order_by()
        yield from found.values_list(writer).annotate(newest=Max(column))


def _redate_buckets(kept_until: int, redate: Redate) -> set[str]:
    found = list(Bucket.objects.filter(Q(create_hlc__gt=kept_until) | Q(delete_hlc__gt=kept_until)))
    for bucket in found:
        created = redate(bucket.create_hlc)
        Bucket.objects.filter(pk=bucket.pk).update(
            create_hlc=created,
            created_at=clock.from_ms(hlc.physical_ms(created)),
            delete_hlc=bucket.delete_hlc and redate(bucket.delete_hlc),
        )
    return set(map(bucket_state.base_name, found))


def _redate_register(
    register: Register, mapping: TimeMapping, stamps: Mapping[int, int], floor: int
) -> dict[Dot, registers.Value]:
    """Correct a register and its revisions; return the new values by their dots."""
    writes: list[Register | RegisterRevision] = [
        register,
        *RegisterRevision.objects.filter(register=register),
    ]
    times = RegisterTimes(
        scope=register.scope,
        mapping=mapping,
        stamps=stamps,
        earliest_ms=hlc.physical_ms(floor) + 1,
        kept=set(numbers_in([write.value for write in writes if write.hlc not in stamps])),
    )
    values = {}
    for write in writes:
        if write.hlc in stamps:
            write.hlc, write.value = stamps[write.hlc], times.corrected(write.value)
            write.save(update_fields=["hlc", "value"])
            values[write.actor, write.seq] = write.value
    return values


def _merge_again(register: Register) -> None:
    """Apply a register's corrected value, and then the later ones that had lost against it."""
    register.refresh_from_db()
    revisions = RegisterRevision.objects.filter(register=register)
    later = revisions.filter(is_winner=False, hlc__gt=register.hlc).order_by("hlc")
    writes: list[Register | RegisterRevision] = [register, *later]
    Register.objects.filter(pk=register.pk).update(hlc=0)
    for one in writes:
        revisions.filter(actor=one.actor, seq=one.seq, hlc=one.hlc).delete()
        stamp = Stamp(one.actor, one.seq, one.hlc)
        register_store.write(
            register.scope, register.name, one.value, stamp=stamp, author=one.author
        )


def _redate_log(kept_until: int, redate: Redate, values: Mapping[Dot, registers.Value]) -> None:
    placed_later = Q(**{f"payload__{PLACED}__gt": 2 * kept_until + 1})
    events = ReplicationEventRecord.objects.filter(Q(hlc__gt=kept_until) | placed_later)
    for row_ids in redating.id_batches(events):
        updates = []
        for row_id, actor, seq, stamp, text in database.fetch_where_in(_EVENTS, (), row_ids):
            payload, new = _redate_payload(json.loads(text), redate), redate(stamp)
            if "scope" in payload and (actor, seq) in values:
                payload["value"] = values[actor, seq]
            updates.append((new, clock.from_ms(hlc.physical_ms(new)), json.dumps(payload), row_id))
        database.execute_many(_UPDATE_EVENT, updates)


def _redate_payload(payload: dict[str, Any], redate: Redate) -> dict[str, Any]:
    if "settles" in payload:
        payload["settles"] = redating.redate_resolution(payload["settles"], redate)
    if "changes" in payload:
        payload["changes"] = [
            [name, redating.redate_value(value, redate), actor, seq, redate(stamp)]
            for name, value, actor, seq, stamp in payload["changes"]
        ]
    if isinstance(payload.get("value"), dict):
        payload["value"] = redating.redate_value(payload["value"], redate)
    if PLACED in payload:
        payload[PLACED] = redating.redate_placing(payload[PLACED], redate)
    if payload.get(NOTIFY):
        payload[NOTIFY] = redate_attached(payload[NOTIFY], redate)
    return payload
