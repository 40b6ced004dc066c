"""Applies those parts of a rule that need bodies or the index; see also `core.event_rewriting`.

A transformed object is stored as a temporary body and sent like any other. An object that matches
only since its tags changed is sent along with that change.

A transform turns chunks into chunks, so it needs little memory. `recompress` is built in;
RS3GW_TRANSFORMS names others as `package.module:function`. A transform must be deterministic,
because an interrupted copy runs it again.
"""

import zlib
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from functools import lru_cache
from importlib import import_module
from typing import Any

import zstandard
from django.conf import settings

from replication.core.events import EventKind, ReplicationEvent
from replication.core.filters import ObjectProperties
from replication.core.owed import object_properties, skips_version
from replication.core.rules import Rule
from replication.log import entry_conversion
from replication.log.status import owed_changes, rule_index
from replication.log.writes import new_bodies
from replication.regions.transforms.core import event_rewriting
from replication.regions.transforms.core.event_rewriting import Step
from rs3gw.bodies import body_queue, body_reads
from rs3gw.common import database
from rs3gw.common.crypto import named_keys
from rs3gw.storage import commit, rows, version_attributes
from rs3gw.storage.core.encrypted_bodies import encrypted_size
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket
from rs3gw.storage.version_attributes import VersionDot

GZIP = "gzip"
ZSTD = "zstd"
GZIP_LEVEL = 6
ZSTD_LEVEL = 3
_GZIP_BITS = 16 + zlib.MAX_WBITS
Transform = Callable[[Iterator[bytes], ObjectProperties, Mapping[str, Any]], Iterator[bytes]]
KEY_BYTES_MAX = 1024
_BY_DOT = (
    f"SELECT {rows.ENTRY_COLUMNS} FROM storage_objectversion "  # noqa: S608  (our own columns)
    "WHERE actor = %s AND seq = %s"
)


class TransformFailed(Exception):
    """An object cannot be changed as its rule asks; the message says why."""


def _decode(chunks: Iterator[bytes], encoding: str) -> Iterator[bytes]:
    if not encoding:
        yield from chunks
        return
    decoder = (
        zlib.decompressobj(_GZIP_BITS)
        if encoding == GZIP
        else zstandard.ZstdDecompressor().decompressobj()
    )
    try:
        for chunk in chunks:
            yield decoder.decompress(chunk)
        yield decoder.flush()
    except (zlib.error, zstandard.ZstdError) as error:
        raise TransformFailed(f"its bytes are not valid {encoding}: {error}") from None
    if isinstance(decoder, type(zlib.decompressobj())) and not decoder.eof:
        raise TransformFailed(f"its {encoding} ends early")


def _encode(chunks: Iterator[bytes], encoding: str) -> Iterator[bytes]:
    if not encoding:
        yield from chunks
        return
    encoder = (
        zlib.compressobj(GZIP_LEVEL, zlib.DEFLATED, _GZIP_BITS)
        if encoding == GZIP
        else zstandard.ZstdCompressor(level=ZSTD_LEVEL).compressobj()
    )
    for chunk in chunks:
        yield encoder.compress(chunk)
    yield encoder.flush()


@lru_cache(maxsize=1)
def _load_transforms(paths: tuple[str, ...]) -> dict[str, Transform]:
    """Return the transforms of these paths by the names of their functions."""
    transforms: dict[str, Transform] = {}
    for path in paths:
        module, _, function = path.partition(":")
        transforms[function] = getattr(import_module(module), function)
    return transforms


def transform_event(event: ReplicationEvent, rule: Rule) -> ReplicationEvent:
    """Return an event as a rule sends it.

    Raises:
        TransformFailed: It cannot be changed as the rule asks.
        BodyMissing: No reachable node holds its bytes.
    """
    if rule.transforms:
        if len(event_rewriting.destination_key(event.key, rule).encode()) > KEY_BYTES_MAX:
            raise TransformFailed(f"its key would have more than {KEY_BYTES_MAX} bytes there")
        steps = event_rewriting.body_steps(rule)
        if steps and event.kind == EventKind.PUT_OBJECT:
            event = _with_new_body(event, steps)
    return event_rewriting.rewrite_event(event, rule, own_region=settings.RS3GW_REGION)


def object_for_tag_change(event: ReplicationEvent, rule: Rule) -> ReplicationEvent | None:
    """Return the object to send along with a change of its tags.

    That change may make it match, or take it over from a rule that has sent it in another form.
    """
    if event.kind != EventKind.PUT_OBJECT_TAGGING:
        return None
    is_by_tags = rule.filter.depends_on_tags()
    others = (one for one in rule_index.rules_beside(rule) if one.shape != rule.shape)
    if not (is_by_tags or any(one.filter.depends_on_tags() for one in others)):
        return None
    version = _retagged_version_event(event, rule)
    # The version has its present tags, which may be later ones.
    if version is None or not rule.filter.accepts(object_properties(version)):
        return None
    is_skipped = skips_version(rule, version.hlc, event.hlc)
    return None if is_skipped else event_rewriting.restoration_event(version, event.hlc)


def copy_removal_event(event: ReplicationEvent, rule: Rule) -> ReplicationEvent | None:
    """Return the event that removes the copy of an object that no longer matches, if it has one."""
    if event.kind == EventKind.PUT_OBJECT_TAGGING:
        if version := _retagged_version_event(event, rule):
            return event_rewriting.withdrawal_event(version, event.hlc)
        delete = owed_changes.delete_after_exit(event)
        is_ours = delete is not None and delete.written_in != rule.region
        return entry_conversion.as_copy(delete) if delete and is_ours else None
    if event.kind != EventKind.PUT_OBJECT or not event.context:
        return None
    # The write replaces the older copy there, but stays hidden itself.
    return event_rewriting.withdrawal_event(event, 0, hides_older=True)


def _retagged_version_event(event: ReplicationEvent, rule: Rule) -> ReplicationEvent | None:
    """Return the event of the version whose tags changed; None if it must not be sent."""
    version, _ = entry_conversion.attribute_from_event(event)
    row = database.fetch_one(_BY_DOT, (version.actor, version.seq))
    if row is None:
        return None
    entry = rows.to_entry(row)
    if entry.is_tombstone or entry.as_written().origin_region == rule.region:
        return None
    return entry_conversion.event_from_entry(
        entry,
        Bucket.objects.get(pk=entry.bucket_id),
        origin_region=entry.origin_region or settings.RS3GW_REGION,
        changes=version_attributes.read(VersionDot(entry.actor, entry.seq)),
    )


def _with_new_body(event: ReplicationEvent, steps: tuple[Step, ...]) -> ReplicationEvent:
    """Return the event of an object with changed bytes, which this region then holds."""
    bucket = Bucket(pk=0, name=event.bucket)
    entry = entry_conversion.entry_from_event(event, bucket)
    encryption = entry.headers.encryption
    data_key = named_keys.stored_data_key(encryption)
    if encryption and data_key is None:
        raise TransformFailed("it is encrypted with a key that only its writer has")
    chunks, encoding = _transformed_chunks(entry, event, steps)
    staged = new_bodies.receive(chunks, None, key=data_key)
    staged.install()
    small = staged.inline
    if small is not None:
        commit.run(lambda: rows.upsert_inline(staged.sha256_hex, small))
        body_queue.note_changes([staged.sha256_hex])
    headers = {**event.payload.get("headers", {}), "source": _source_headers(entry, steps)}
    payload: dict[str, Any] = {
        **event.payload,
        "etag": staged.md5_hex,
        "size": staged.size_bytes,
        "headers": headers | {"content_encoding": encoding},
    }
    for name in ("parts", "checksums", "checksum_type"):
        payload.pop(name, None)
    stored_bytes = encrypted_size(staged.size_bytes) if encryption else staged.size_bytes
    return replace(
        event, payload=payload, body_sha256=staged.sha256_hex, body_size_bytes=stored_bytes
    )


def _source_headers(entry: Entry, steps: tuple[Step, ...]) -> dict[str, str]:
    """Return the description of its source that a transformed copy carries."""
    return {
        "etag": entry.etag,
        "size": str(entry.size_bytes),
        "sha256": entry.sha256,
        "transforms": event_rewriting.transforms_digest(steps),
    }


def _transformed_chunks(
    entry: Entry, event: ReplicationEvent, steps: tuple[Step, ...]
) -> tuple[Iterator[bytes], str]:
    """Return an object's bytes after these steps, and their content encoding."""
    chunks: Iterator[bytes] = body_reads.open_body(entry)
    encoding = entry.headers.content_encoding
    for step in steps:
        if step["kind"] == "recompress":
            if encoding not in ("", GZIP, ZSTD):
                raise TransformFailed(f"its encoding {encoding!r} is not known")
            wanted = "" if step["encoding"] == "identity" else str(step["encoding"])
            if wanted != encoding:
                chunks = _encode(_decode(chunks, encoding), wanted)
            encoding = wanted
        else:
            name = step["name"]
            transform = _load_transforms(tuple(settings.RS3GW_TRANSFORMS)).get(name)
            if transform is None:
                raise TransformFailed(
                    f"this node has no transform {name!r}: name it in RS3GW_TRANSFORMS"
                )
            chunks = transform(chunks, object_properties(event), step.get("params", {}))
    return chunks, encoding
