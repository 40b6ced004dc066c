"""Stores a version from another region in a second place of this region.

A dot names one row of the index. But a rule may get another destination while its former copies
stay, and a version may come by two ways into two buckets. The second place gets a stand-in: a row
with a dot of this node, which names its original. Among the values of its key it counts as that
original (`rows.to_siblings`), so later writes, deletes and removals treat it as they would any
copy. The first place is not touched. Members receive a stand-in as a change of this node.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from django.conf import settings

from replication.core.events import COPIED, OF_ORIGINAL, ORIGINAL, PLACED, REFILLS, ReplicationEvent
from replication.log import bucket_state, entry_conversion, event_log, notification_hooks
from replication.log.bucket_state import BucketResolver, ResolvedBucket
from replication.log.core.batch_encoding import ItemResult
from replication.log.notification_hooks import NOTIFY
from rs3gw.common import clock, database, identity
from rs3gw.storage import clock_shards, key_heads, rows, version_attributes, versions
from rs3gw.storage.core.attribute_merging import Attribute
from rs3gw.storage.core.copy_wanted import STAND_IN, is_removed
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.core.siblings import NO_DOT, Dot, Sibling, Stamp, join
from rs3gw.storage.models import Bucket, BucketState
from rs3gw.storage.version_attributes import VersionDot

# Key of a payload: the copy was withdrawn from its former place, and takes its dot along.
MOVES = "moves"
# Returns a change as it may be applied to a bucket, or the refusal.
Protect = Callable[[ReplicationEvent, Bucket], ReplicationEvent | ItemResult]
_STORED = (
    'SELECT seq, bucket_id, key, "placing", origin_region FROM storage_objectversion '
    "WHERE actor = %s AND seq IN"
)
_BY_DOT = f"SELECT {rows.ENTRY_COLUMNS} FROM storage_objectversion WHERE actor = %s AND seq = %s"  # noqa: S608
_KEYS = (
    "SELECT key FROM storage_objectversion "  # noqa: S608  (our own number)
    f'WHERE "placing" >= {STAND_IN} AND bucket_id = %s AND key IN'
)


@dataclass(frozen=True, slots=True)
class _StoredLocation:
    """Where a dot is stored."""

    bucket_id: int
    key: str
    placing: int
    origin_region: str

    def is_at(self, bucket: Bucket, key: str) -> bool:
        return (self.bucket_id, self.key) == (bucket.pk, key)


@dataclass(frozen=True, slots=True)
class StandInResult:
    """The result of a change for a second place, and the shard of the log that passes it on."""

    code: str
    reason: str = ""
    shard: int | None = None


def has_member_only_fields(event: ReplicationEvent) -> bool:
    """Return whether an event has fields that only members may send."""
    payload = event.payload
    is_named = ORIGINAL in payload or OF_ORIGINAL in payload
    return (
        is_named
        or entry_conversion.placement_decision(event) >= STAND_IN
        or ORIGINAL in payload.get("headers", ())
    )


def candidate_dots(events: Sequence[ReplicationEvent], places: BucketResolver) -> frozenset[Dot]:
    """Return the dots of the events that `apply` must check; a few queries for a whole batch."""
    of_keys = [event for event in events if event.kind in entry_conversion.KEY_KINDS]
    stored = _stored_locations(filter(None, map(_version_dot, of_keys)))
    repeated = Counter((event.actor, event.seq) for event in of_keys)
    found = {dot for dot, count in repeated.items() if count > 1}
    copies: dict[int, list[ReplicationEvent]] = defaultdict(list)
    for event in of_keys:
        row, is_object = (
            stored.get(_version_dot(event) or NO_DOT),
            event.kind in entry_conversion.OBJECT_KINDS,
        )
        if row is None and is_object and not entry_conversion.is_copy(event):
            continue
        place = places.find(event)
        if place is not None and row is None and is_object:
            copies[place.bucket.pk].append(event)
        elif place is None or row is None or not row.is_at(place.bucket, event.key):
            found.add((event.actor, event.seq))
    for bucket_id, some in copies.items():
        wanted = sorted({event.key for event in some})
        keys = {key for (key,) in database.fetch_where_in(_KEYS, (bucket_id,), wanted)}
        found.update((event.actor, event.seq) for event in some if event.key in keys)
    return frozenset(found)


def _version_dot(event: ReplicationEvent) -> Dot | None:
    """Return the dot of the version that an event is about; None if the event is malformed."""
    if event.kind in entry_conversion.OBJECT_KINDS:
        return event.actor, event.seq
    actor, seq = event.payload.get("of_actor"), event.payload.get("of_seq")
    if isinstance(actor, int) and isinstance(seq, int) and 0 <= actor | seq < 2**63:
        return actor, seq
    return None


def _stored_locations(dots: Iterable[Dot]) -> dict[Dot, _StoredLocation]:
    by_actor: dict[int, set[int]] = defaultdict(set)
    for actor, seq in dots:
        by_actor[actor].add(seq)
    return {
        (actor, seq): _StoredLocation(*values)
        for actor, seqs in by_actor.items()
        for seq, *values in database.fetch_where_in(_STORED, (actor,), sorted(seqs))
    }


def apply(
    event: ReplicationEvent, places: BucketResolver, inline: Mapping[str, bytes], protect: Protect
) -> StandInResult | ReplicationEvent:
    """Apply another region's change to a stand-in; if it needs none, return the event to apply.

    Runs in the caller's transaction, which has locked the key.
    """
    dot, found = _version_dot(event), places.find(event)
    place, is_too_late = found or _prepare_bucket_for_refill(event), found is None
    if dot is None or place is None:
        return event
    bucket, row = place.bucket, _stored_locations([dot]).get(dot)
    if row is not None and row.is_at(bucket, event.key):
        return event
    if row is not None and row.origin_region == settings.RS3GW_REGION:
        # Other regions neither move nor multiply what was written here.
        return StandInResult("superseded")
    current = key_heads.find_by_dot(bucket.pk, event.key, dot)
    if event.kind not in entry_conversion.OBJECT_KINDS:
        if current is not None:
            return _change_attribute(event, bucket, current, protect)
        return event if row is None else StandInResult("superseded")
    if current is None and not is_too_late:
        if row is None:
            return event
        if is_removed(row.placing) and row.placing < entry_conversion.placement_decision(event):
            return replace(event, payload={**event.payload, MOVES: True})
        if is_removed(row.placing) and PLACED not in event.payload:
            # The log repeats a write whose copy a rule has removed since. A job decides about it.
            return StandInResult("duplicate")
    handled = _write_version(event, bucket, inline, protect)
    places.recompute_if_needed(place)
    return handled


def preserve_relocated_copy(event: ReplicationEvent, places: BucketResolver) -> int | None:
    """Leave a stand-in for a copy that a member's event takes away; return the shard of its event.

    That member had not yet received the copy in its former place, or it would have kept it there.
    """
    placing, dot = entry_conversion.placement_decision(event), (event.actor, event.seq)
    if MOVES in event.payload or placing >= STAND_IN:
        return None
    row = _stored_locations([dot]).get(dot)
    if row is None or is_removed(row.placing) or row.placing >= placing:
        return None
    place = places.find(event)
    is_own = row.origin_region == settings.RS3GW_REGION
    if place is None or is_own or row.is_at(place.bucket, event.key):
        return None
    bucket = Bucket.objects.get(pk=row.bucket_id)
    [entry] = map(rows.to_entry, database.fetch_all(_BY_DOT, dot))
    former = entry_conversion.event_from_entry(entry, bucket, origin_region=row.origin_region)
    own, shard, position = _store_stand_in(
        former, bucket, version_attributes.read(VersionDot(*dot))
    )
    event_log.append(replace(own, created_at_ms=clock.now_ms()), shard=shard, position=position)
    return shard


def _prepare_bucket_for_refill(event: ReplicationEvent) -> ResolvedBucket | None:
    """Make room for a version that was deleted with its bucket; None if it stays deleted."""
    place = bucket_state.find_known_bucket(event.bucket_incarnation)
    if place is None or not may_restore_version(event, place):
        return None
    place.purge_tombstones()
    return place


def may_restore_version(event: ReplicationEvent, place: ResolvedBucket) -> bool:
    """Return whether a version that was deleted with its bucket is stored again.

    Any job fills a bucket that was made again. Only a job that refills brings a deleted one back.
    """
    is_wanted = place.bucket.state == BucketState.LIVE or REFILLS in event.payload
    return entry_conversion.is_copy(event) and is_wanted


def _write_version(
    event: ReplicationEvent,
    bucket: Bucket,
    inline: Mapping[str, bytes],
    protect: Protect,
) -> StandInResult:
    same = key_heads.read_version(bucket.pk, event.key, event.version_id)
    result = join(same, versions.sibling_of(entry_conversion.entry_from_event(event, bucket)))
    if result.outcome != "applied":
        return StandInResult(result.outcome)
    checked = protect(event, bucket)
    if isinstance(checked, ItemResult):
        return StandInResult(checked.code, checked.reason)
    for sha256, _ in entry_conversion.event_bodies(checked):
        if sha256 in inline:
            rows.upsert_inline(sha256, inline[sha256])
    written = Stamp(event.actor, event.seq, event.hlc)
    # Tags and locks that were set here outlast a new decision of the rule.
    earlier = [one.row_dot for one in result.dropped if one.stamp == written]
    changes = [change for dot in earlier for change in version_attributes.read(VersionDot(*dot))]
    own, shard, position = _store_stand_in(
        checked, bucket, [*changes, *entry_conversion.changed_attributes(checked)]
    )
    return _append_to_log(own, checked, bucket, shard, position)


def _store_stand_in(
    event: ReplicationEvent, bucket: Bucket, changes: Iterable[Attribute]
) -> tuple[ReplicationEvent, int, int]:
    """Store the stand-in of a version; return its event, and the shard and position for that."""
    shard = clock_shards.shard_of(bucket.name, event.key)
    stamp, position = rows.allocate_stamp(shard, clock.now_ms())
    entry, version = _stand_in_entry(event, bucket, stamp), VersionDot(stamp.actor, stamp.seq)
    for change in changes:
        version_attributes.write(version, change)
    versions.merge_entry(entry, inline=None)
    own = entry_conversion.event_from_entry(
        entry, bucket, origin_region=settings.RS3GW_REGION, changes=version_attributes.read(version)
    )
    return own, shard, position


def _stand_in_entry(event: ReplicationEvent, bucket: Bucket, stamp: Stamp) -> Entry:
    """Return the version of an event under a dot of this node. Time and context stay."""
    entry = entry_conversion.entry_from_event(event, bucket)
    return replace(
        entry,
        actor=stamp.actor,
        seq=stamp.seq,
        origin_node=identity.load().node_id,
        origin_region=settings.RS3GW_REGION,
        headers=replace(entry.headers, original=_original_reference(event)),
        placing=STAND_IN + entry.placing,
    )


def _original_reference(event: ReplicationEvent) -> dict[str, int | str]:
    return {
        "actor": event.actor,
        "seq": event.seq,
        "region": event.origin_region,
        "node": event.origin_node,
    }


def _change_attribute(
    event: ReplicationEvent, bucket: Bucket, stand_in: Sibling, protect: Protect
) -> StandInResult:
    checked = protect(event, bucket)
    if isinstance(checked, ItemResult):
        return StandInResult(checked.code, checked.reason)
    actor, seq = stand_in.row_dot
    if not version_attributes.write(
        VersionDot(actor, seq), entry_conversion.attribute_from_event(checked)[1]
    ):
        return StandInResult("superseded")
    shard = clock_shards.shard_of(bucket.name, event.key)
    stamp, position = rows.allocate_stamp(shard, clock.now_ms())
    payload = {name: value for name, value in checked.payload.items() if name != NOTIFY}
    payload |= {"of_actor": actor, "of_seq": seq, ORIGINAL: _original_reference(event)}
    payload[OF_ORIGINAL] = [stand_in.stamp.actor, stand_in.stamp.seq]
    own = replace(
        checked,
        actor=stamp.actor,
        seq=stamp.seq,
        origin_node=identity.load().node_id,
        origin_region=settings.RS3GW_REGION,
        via=(),
        payload=payload,
    )
    return _append_to_log(own, checked, bucket, shard, position)


def _append_to_log(
    own: ReplicationEvent, arrived: ReplicationEvent, bucket: Bucket, shard: int, position: int
) -> StandInResult:
    """Log this node's event for the members, with the notifications of the one that arrived."""
    # Members count it among this node's changes, which they do not for copies.
    payload = {name: value for name, value in own.payload.items() if name not in (COPIED, REFILLS)}
    if bucket.notification:
        attached = notification_hooks.attach(replace(arrived, payload=payload), bucket)
        payload = dict(attached.payload)
    own = replace(own, payload=payload, created_at_ms=clock.now_ms())
    event_log.append(own, shard=shard, position=position)
    return StandInResult("applied", shard=shard)
