"""Turns index entries into events, and events into index entries."""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from functools import lru_cache
from typing import Any

from django.conf import settings

from replication.core.events import (
    COPIED,
    OF_ORIGINAL,
    ORIGINAL,
    PARTS_PLACED,
    PLACED,
    EventKind,
    ReplicationEvent,
)
from replication.core.filters import ObjectProperties
from rs3gw.common import clock, hlc
from rs3gw.common.logs import request_ids
from rs3gw.storage.core.attribute_merging import (
    ACL,
    KEPT,
    LEGAL_HOLD,
    RETENTION,
    TAGGING,
    TIER,
    Attribute,
)
from rs3gw.storage.core.copy_wanted import HERE
from rs3gw.storage.core.encrypted_bodies import encrypted_size
from rs3gw.storage.core.objects import (
    DEFAULT_CONTENT_TYPE,
    MODIFIED_MS,
    NULL_VERSION,
    EncodedParts,
    Entry,
    ObjectHeaders,
    PartInfo,
    ResolvedConflict,
)
from rs3gw.storage.core.siblings import Stamp
from rs3gw.storage.models import Bucket
from rs3gw.storage.version_attributes import VersionDot

OBJECT_KINDS = frozenset(
    {
        EventKind.PUT_OBJECT,
        EventKind.PUT_DELETE_MARKER,
        EventKind.DELETE_OBJECT,
        EventKind.DELETE_OBJECT_VERSION,
    }
)
TOMBSTONE_KINDS = frozenset({EventKind.DELETE_OBJECT, EventKind.DELETE_OBJECT_VERSION})
ATTRIBUTE_KINDS = {
    TAGGING: EventKind.PUT_OBJECT_TAGGING,
    ACL: EventKind.PUT_OBJECT_ACL,
    RETENTION: EventKind.PUT_OBJECT_RETENTION,
    LEGAL_HOLD: EventKind.PUT_OBJECT_LEGAL_HOLD,
    TIER: EventKind.PUT_OBJECT_TIER,
    KEPT: EventKind.PUT_OBJECT_KEPT,
}
ATTRIBUTE_NAMES = {kind: name for name, kind in ATTRIBUTE_KINDS.items()}
KEY_KINDS = OBJECT_KINDS | ATTRIBUTE_NAMES.keys()


def event_from_entry(
    entry: Entry, bucket: Bucket, *, origin_region: str, changes: Iterable[Attribute] = ()
) -> ReplicationEvent:
    """Return the event that reports an index entry, with the entry's own dot and context.

    `changes` are the attributes that were changed since; a copy of the index needs them.
    """
    has_bytes = not entry.is_tombstone and not entry.is_delete_marker
    payload = _payload(entry) if has_bytes else _delete_payload(entry)
    if changes:
        payload |= _attributes_payload(changes)
    if entry.settles:
        payload["settles"] = entry.settles.to_json()
    if entry.placing != HERE:
        payload[PLACED] = entry.placing
        if entry.is_stand_in:
            payload[ORIGINAL] = dict(entry.headers.original)
    return ReplicationEvent(
        event_id=request_ids.new_event_id(),
        actor=entry.actor,
        seq=entry.seq,
        hlc=entry.hlc,
        kind=EventKind.PUT_OBJECT if has_bytes else _delete_kind(entry),
        origin_node=entry.origin_node,
        origin_region=origin_region,
        bucket=bucket.name,
        bucket_incarnation=str(bucket.incarnation),
        key=entry.key,
        version_id=entry.version_id,
        context=entry.context,
        body_sha256=entry.sha256,
        body_size_bytes=entry.stored_size(entry.size_bytes) if has_bytes else 0,
        payload=payload,
        created_at_ms=hlc.physical_ms(entry.hlc),
    )


def stored_event(entry: Entry, bucket: Bucket) -> ReplicationEvent:
    """Return the event of an entry, with the region that the entry itself names as its origin."""
    return event_from_entry(
        entry, bucket, origin_region=entry.origin_region or settings.RS3GW_REGION
    )


def as_copy(event: ReplicationEvent) -> ReplicationEvent:
    """Mark an event that was made from the index, long after its change.

    Its receiver merges it even if it has applied the dot before: the change may have been removed
    there since.
    """
    return replace(event, payload={**event.payload, COPIED: True})


def is_copy(event: ReplicationEvent) -> bool:
    return event.payload.get(COPIED) is True


def placement_decision(event: ReplicationEvent) -> int:
    """Return the rules' placement decision for a copy; an invalid value counts as none."""
    found = event.payload.get(PLACED, HERE)
    return found if isinstance(found, int) and 0 <= found < 2**63 else HERE


def attributes_to_json(attributes: Iterable[Attribute]) -> list[list[Any]]:
    """Return changed attributes as the field `changes` of an event has them."""
    return [[a.name, dict(a.value), a.stamp.actor, a.stamp.seq, a.stamp.hlc] for a in attributes]


def _attributes_payload(attributes: Iterable[Attribute]) -> dict[str, object]:
    found = attributes_to_json(attributes)
    return {"changes": found} if found else {}


def with_changed_attributes(
    event: ReplicationEvent, changes: Iterable[Attribute]
) -> ReplicationEvent:
    """Return the event of an entry with these changed attributes instead of its own."""
    payload = {name: value for name, value in event.payload.items() if name != "changes"}
    return replace(event, payload=payload | _attributes_payload(changes))


def changed_attributes(event: ReplicationEvent) -> list[Attribute]:
    """Return the changed attributes that the event of an entry carries."""
    changes: list[list[Any]] = event.payload.get("changes", [])
    return [
        Attribute(str(name), dict(value), Stamp(int(actor), int(seq), int(stamp)))
        for name, value, actor, seq, stamp in changes
    ]


def _delete_kind(entry: Entry) -> EventKind:
    if entry.is_delete_marker:
        return EventKind.PUT_DELETE_MARKER
    is_null = entry.version_id == NULL_VERSION
    return EventKind.DELETE_OBJECT if is_null else EventKind.DELETE_OBJECT_VERSION


def _delete_payload(entry: Entry) -> dict[str, object]:
    """Return the payload of a delete; rules filter by the deleted object's properties."""
    payload: dict[str, object] = {}
    if headers := entry.headers.to_json():
        headers.pop(TIER, None)
        payload["headers"] = headers
    if facts := _properties_payload(entry):
        payload["was"] = facts
    return payload


def _properties_payload(entry: Entry) -> dict[str, object]:
    headers = entry.headers
    facts: dict[str, object] = {
        "size": entry.size_bytes,
        "tags": dict(headers.tags),
        "has_named_key": "arn" in headers.encryption,
        "metadata": dict(headers.metadata),
        "content_type": ""
        if headers.content_type == DEFAULT_CONTENT_TYPE
        else headers.content_type,
    }
    return {name: fact for name, fact in facts.items() if fact}


def entry_properties(entry: Entry) -> ObjectProperties:
    """Return the properties of an entry that rules select by."""
    return ObjectProperties(
        key=entry.key,
        tags=entry.headers.tags,
        size_bytes=entry.size_bytes,
        content_type=entry.headers.content_type,
        metadata=entry.headers.metadata,
        has_named_key="arn" in entry.headers.encryption,
    )


def _payload(entry: Entry) -> dict[str, object]:
    headers = entry.headers
    payload: dict[str, object] = {
        "etag": entry.etag,
        "size": entry.size_bytes,
        "content_type": headers.content_type,
        "metadata": dict(headers.metadata),
    }
    if found := headers.to_json():
        # Members learn it from the attribute, and other regions must not.
        found.pop(TIER, None)
        payload["headers"] = found
    if headers.tags:
        payload["tags"] = dict(headers.tags)
    if entry.checksums:
        payload["checksums"] = dict(entry.checksums)
    if entry.checksum_type:
        payload["checksum_type"] = entry.checksum_type
    if entry.parts:
        payload["parts"] = EncodedParts.of(entry.parts).values
    return payload


def entry_from_event(event: ReplicationEvent, bucket: Bucket) -> Entry:
    """Return the index entry that an object event reports.

    Raises:
        ValueError: The payload is not that of an object.
    """
    payload: Mapping[str, Any] = event.payload
    if "was" in payload:
        payload = {**payload, **payload["was"]}
    headers = _headers(payload)
    modified_ms = int(headers.imported.get(MODIFIED_MS, hlc.physical_ms(event.hlc)))
    return Entry(
        bucket_id=bucket.pk,
        key=event.key,
        version_id=event.version_id,
        actor=event.actor,
        seq=event.seq,
        hlc=event.hlc,
        context=event.context,
        is_tombstone=event.kind in TOMBSTONE_KINDS,
        is_delete_marker=event.kind == EventKind.PUT_DELETE_MARKER,
        etag=str(payload.get("etag", "")),
        sha256=event.body_sha256,
        size_bytes=int(payload.get("size", event.body_size_bytes)),
        headers=headers,
        checksums=payload.get("checksums", {}),
        checksum_type=str(payload.get("checksum_type", "")),
        parts=tuple(map(PartInfo.from_json, payload.get("parts", ()))),
        last_modified=clock.from_ms(modified_ms),
        origin_node=event.origin_node,
        origin_region=event.origin_region,
        settles=ResolvedConflict.from_json(payload["settles"]) if "settles" in payload else None,
        placing=placement_decision(event),
    )


def _headers(payload: Mapping[str, Any]) -> ObjectHeaders:
    texts = dict(payload.get("headers", {}))
    texts["content_type"] = str(payload.get("content_type", DEFAULT_CONTENT_TYPE))
    metadata, tags = payload.get("metadata", {}), payload.get("tags", {})
    if not metadata and not tags and set(map(type, texts.values())) == {str}:
        return _plain_headers(tuple(texts.items()))
    return ObjectHeaders.from_json(texts, metadata, tags)


# Most objects have only a content type and an owner.
@lru_cache(maxsize=512)
def _plain_headers(texts: tuple[tuple[str, str], ...]) -> ObjectHeaders:
    return ObjectHeaders.from_json(dict(texts), {}, {})


def attribute_event(
    entry: Entry,
    bucket: Bucket,
    attribute: Attribute,
    *,
    origin_node: str,
    origin_region: str,
    is_replica: bool = False,
) -> ReplicationEvent:
    """Return the event of a changed attribute, which names its version by the version's dot.

    It repeats what the version is like, and whether another region wrote it, because rules select
    by that.
    """
    stamp, written = attribute.stamp, entry.as_written()
    return ReplicationEvent(
        event_id=request_ids.new_event_id(),
        actor=stamp.actor,
        seq=stamp.seq,
        hlc=stamp.hlc,
        kind=ATTRIBUTE_KINDS[attribute.name],
        origin_node=origin_node,
        origin_region=origin_region,
        bucket=bucket.name,
        bucket_incarnation=str(bucket.incarnation),
        key=entry.key,
        version_id=entry.version_id,
        payload={
            "of_actor": entry.actor,
            "of_seq": entry.seq,
            "value": dict(attribute.value),
            "was": _properties_payload(entry),
            **({"of_replica": True} if is_replica or entry.is_stand_in else {}),
            **({OF_ORIGINAL: [written.actor, written.seq]} if entry.is_stand_in else {}),
        },
        created_at_ms=hlc.physical_ms(stamp.hlc),
    )


def attribute_from_event(event: ReplicationEvent) -> tuple[VersionDot, Attribute]:
    """Return the version whose attribute an event changes, and the attribute.

    Raises:
        ValueError: The payload is not that of an attribute.
    """
    payload: Mapping[str, Any] = event.payload
    value = payload.get("value")
    if not isinstance(value, dict):
        raise ValueError("value is not an object")
    stamp = Stamp(event.actor, event.seq, event.hlc)
    if original := payload.get(ORIGINAL):
        stamp = Stamp(int(original["actor"]), int(original["seq"]), event.hlc)
    version = VersionDot(int(payload["of_actor"]), int(payload["of_seq"]))
    return version, Attribute(ATTRIBUTE_NAMES[event.kind], value, stamp)


def event_bodies(event: ReplicationEvent) -> list[tuple[str, int]]:
    """Return SHA-256 and size in bytes of each body of an event's object."""
    if event.kind != EventKind.PUT_OBJECT:
        return []
    if not event.payload.get("parts"):
        return [(event.body_sha256, event.body_size_bytes)] if event.body_sha256 else []
    parts = map(PartInfo.from_json, event.payload["parts"])
    is_sealed = bool(event.payload.get("headers", {}).get("encryption"))
    size_of = encrypted_size if is_sealed else int
    return [(part.sha256, size_of(part.size_bytes)) for part in parts]


def bodies_for_members(event: ReplicationEvent) -> list[tuple[str, int]]:
    """Return the bodies that an event brings to their holders in this region.

    Parts that were placed are left out. A holder that lacks one fetches it in the background.
    """
    bodies = event_bodies(event)
    is_placed = PARTS_PLACED in event.payload and event.origin_region == settings.RS3GW_REGION
    if not is_placed:
        return bodies
    return [body for body in bodies if body[1] <= settings.RS3GW_INLINE_BODY_MAX_BYTES]
