"""The id of a conflict, and its entries as JSON."""

import hashlib
import json
from collections.abc import Iterable, Mapping
from datetime import datetime
from typing import Any

from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage.core.objects import Entry, ObjectHeaders, PartInfo
from rs3gw.storage.core.siblings import Stamp

IDENTITY_CHARS = 32
_PLAIN = (
    "key",
    "version_id",
    "actor",
    "seq",
    "hlc",
    "is_tombstone",
    "is_delete_marker",
    "etag",
    "sha256",
    "size_bytes",
    "checksum_type",
    "origin_node",
    "origin_region",
)


def conflict_id(key: str, stamps: Iterable[Stamp]) -> str:
    """Return the id of a conflict, which is the same on every node.

    It leaves out the bucket: dots are unique, and two incarnations of a bucket may be merged.
    """
    dots = sorted((stamp.actor, stamp.seq) for stamp in stamps)
    text = json.dumps([key, dots], separators=(",", ":"))
    return hashlib.sha256(text.encode()).hexdigest()[:IDENTITY_CHARS]


def entry_to_json(entry: Entry) -> dict[str, Any]:
    """Return an entry as JSON; it can be read where its bucket has another row."""
    headers = entry.headers
    return {name: getattr(entry, name) for name in _PLAIN} | {
        "context": entry.context.to_json(),
        "content_type": headers.content_type,
        "headers": headers.to_json(),
        "metadata": dict(headers.metadata),
        "tags": dict(headers.tags),
        "checksums": dict(entry.checksums),
        "parts": [part.to_json() for part in entry.parts],
    }


def entry_from_json(value: Mapping[str, Any], bucket_id: int, last_modified: datetime) -> Entry:
    headers = {**value["headers"], "content_type": value["content_type"]}
    return Entry(
        **{name: value[name] for name in _PLAIN if name in value},
        bucket_id=bucket_id,
        is_latest=False,
        context=VectorClock.from_json(value["context"]),
        headers=ObjectHeaders.from_json(headers, value["metadata"], value["tags"]),
        checksums=value["checksums"],
        parts=tuple(PartInfo.from_json(part) for part in value["parts"]),
        last_modified=last_modified,
    )
