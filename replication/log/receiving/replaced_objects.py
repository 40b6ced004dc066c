"""Keeps the object that a member's `async` write replaces.

The event of such a write can arrive while only its writer has the bytes.
`replication.repair.healing.lost_overwrites` releases the replaced object, or brings it back.
"""

from collections.abc import Iterable
from dataclasses import replace

from django.conf import settings

from replication.core.events import EventKind, ReplicationEvent
from replication.log import entry_conversion
from replication.models import ReplacedObject
from rs3gw.bodies import body_reads
from rs3gw.common import clock, database
from rs3gw.common.slots import Slot
from rs3gw.storage import selectors
from rs3gw.storage.core import write_causes
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket, KeptBody

# Whether other members have a bucket's writes before these are acknowledged.
requires_acks: Slot[[Bucket], bool] = Slot()
_KEY_DELETES = (EventKind.DELETE_OBJECT, EventKind.PUT_DELETE_MARKER)
_KEEP_BODY = "INSERT INTO storage_keptbody (sha256, holder) VALUES (%s, %s)"


def may_be_undone(event: ReplicationEvent, bucket: Bucket) -> bool:
    """Return whether an event is an overwrite whose predecessor may have to return."""
    if event.kind != EventKind.PUT_OBJECT or not event.context:
        return False
    if event.origin_region != settings.RS3GW_REGION:
        return False
    if event.payload.get("headers", {}).get("cause", "").startswith(write_causes.RETURN):
        return True
    sizes = (size_bytes for _, size_bytes in entry_conversion.event_bodies(event))
    return not all(map(body_reads.is_inline, sizes)) and not requires_acks(bucket)


def before_merge(event: ReplicationEvent, entry: Entry, bucket: Bucket) -> None:
    """Keep what an event's entry replaces, in the transaction that merges the entry."""
    if may_be_undone(event, bucket):
        shown = selectors.find_entry(bucket, entry.key)
        if shown is None:
            release(_rows_of(bucket, entry.key))
        elif has_seen(entry, shown):
            keep(bucket, shown, successor=entry)
        elif has_seen(shown, entry):
            keep(bucket, entry, successor=shown)
    elif event.kind in _KEY_DELETES and event.context and not requires_acks(bucket):
        # The write that followed this delete may have arrived before it.
        rows = _rows_of(bucket, entry.key)
        release(row for row in rows if has_seen(entry, entry_of(row, bucket)))


def has_seen(later: Entry, earlier: Entry) -> bool:
    """Return whether the writer of one value of a key had seen another."""
    written = earlier.as_written()
    return later.context.covers(written.actor, written.seq)


def keep(bucket: Bucket, entry: Entry, *, successor: Entry) -> None:
    """Record an object and hold its bodies, in the caller's transaction."""
    row = ReplacedObject.objects.create(
        bucket_incarnation=str(bucket.incarnation),
        key=entry.key,
        entry=entry_conversion.stored_event(entry, bucket).to_wire(),
        tier=entry.headers.tier,
        is_in_index=entry.version_id != successor.version_id,
        replaced_at=clock.utcnow(),
    )
    if not row.is_in_index:
        names = sorted({sha256 for sha256, _ in entry.contents()})
        database.execute_many(_KEEP_BODY, [(sha256, _holder(row)) for sha256 in names])


def release(rows: Iterable[ReplacedObject]) -> None:
    """Forget objects, in the caller's transaction. Bodies that nothing else needs are deleted."""
    for row in rows:
        KeptBody.objects.filter(holder=_holder(row)).delete()
        ReplacedObject.objects.filter(pk=row.pk).delete()


def entry_of(row: ReplacedObject, bucket: Bucket) -> Entry:
    """Return the index entry that a kept object had when it was replaced."""
    entry = entry_conversion.entry_from_event(ReplicationEvent.from_wire(row.entry), bucket)
    return replace(entry, headers=replace(entry.headers, tier=row.tier))


def _rows_of(bucket: Bucket, key: str) -> Iterable[ReplacedObject]:
    return ReplacedObject.objects.filter(key=key, bucket_incarnation=str(bucket.incarnation))


def _holder(row: ReplacedObject) -> str:
    return f"replaced:{row.pk}"
