"""Marks the versions that stay although another region has deleted them, on all members."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any

from django.conf import settings

from replication.core.events import ReplicationEvent
from replication.log import entry_conversion, event_log
from replication.log.sending.worker_wakeup import notifier
from replication.regions.kept_back.delete_notices import mark_of
from rs3gw.common import clock, identity
from rs3gw.storage import (
    clock_shards,
    key_heads,
    rows,
    selectors,
    short_transactions,
    version_attributes,
)
from rs3gw.storage.core.attribute_merging import KEPT, Attribute
from rs3gw.storage.core.kept_marks import KeptMark
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.errors import EntryDamaged
from rs3gw.storage.models import Bucket

# A delete marker hides all versions of its key, and each may become the current one here.
HIDDEN_VERSIONS_MAX = 100
# Given a version and the mark of a delete, returns the version's new `kept`.
Change = Callable[[Entry, KeptMark], Mapping[str, Any]]


def mark_versions(deletes: Sequence[ReplicationEvent]) -> None:
    """Mark what these events of another region would have deleted or replaced."""
    _change_all(deletes, with_mark)


def unmark_hidden_versions(deletes: Sequence[ReplicationEvent]) -> None:
    """Remove the marks of delete markers that were applied after all."""
    _change_all(deletes, _without_mark)


def with_mark(entry: Entry, mark: KeptMark) -> Mapping[str, Any]:
    """Return a version's `kept` after one more delete."""
    mark, known = replace(mark, was_older=not entry.is_latest), entry.headers.kept
    return (KeptMark.from_json(known).merge(mark) if known else mark).to_json()


def _without_mark(entry: Entry, mark: KeptMark) -> Mapping[str, Any]:
    known = KeptMark.from_json(entry.headers.kept)
    return {} if known.is_by_marker and known.hlc == mark.hlc else entry.headers.kept


def _change_all(deletes: Sequence[ReplicationEvent], change: Change) -> None:
    # Refused deletes come again and again, and then need no commit.
    needed = [event for event in deletes if any(_changes(event, change))]
    if needed:
        for shard in set(short_transactions.run_each(needed, partial(_write_marks, change))):
            notifier.notify(shard)


def _changes(
    event: ReplicationEvent, change: Change
) -> Iterator[tuple[Bucket, Entry, Mapping[str, Any]]]:
    mark, bucket = mark_of(event), selectors.find_incarnation(event.bucket_incarnation)
    if mark is None or bucket is None:
        return
    entries: list[Entry] = []
    with suppress(EntryDamaged):
        if mark.is_by_marker:
            entries = key_heads.newest_entries_of_key(bucket.pk, event.key, HIDDEN_VERSIONS_MAX)
        else:
            values = key_heads.read_version(bucket.pk, event.key, event.version_id)
            entries = rows.read_entries([value.row_id for value in values])
    for entry in entries:
        is_deleted = entry.hlc < mark.hlc and not entry.is_tombstone
        if is_deleted and (value := change(entry, mark)) != entry.headers.kept:
            yield bucket, entry, value


def _write_marks(change: Change, delete: ReplicationEvent) -> int:
    """Change the marks for one delete; return the shard of the log that has the events."""
    shard = clock_shards.shard_of(delete.bucket, delete.key)
    # Keeps writers of the key out until the transaction ends.
    rows.lock_shard(shard)
    node, region = identity.load().node_id, settings.RS3GW_REGION
    for bucket, entry, value in _changes(delete, change):
        stamp, position = rows.allocate_stamp(shard, clock.now_ms())
        attribute = Attribute(KEPT, value, stamp)
        version_attributes.write(version_attributes.VersionDot(entry.actor, entry.seq), attribute)
        event = entry_conversion.attribute_event(
            entry, bucket, attribute, origin_node=node, origin_region=region
        )
        event_log.append(event, shard=shard, position=position)
    return shard
