"""Index entries and their headers, as plain values."""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import cached_property, lru_cache
from typing import Any

from rs3gw.common.vector_clock import EMPTY_CLOCK, VectorClock
from rs3gw.storage.core import copy_wanted, row_sums
from rs3gw.storage.core.encrypted_bodies import encrypted_size
from rs3gw.storage.core.siblings import NULL_VERSION as NULL_VERSION
from rs3gw.storage.core.siblings import Stamp

DEFAULT_CONTENT_TYPE = "binary/octet-stream"
MODIFIED_MS = "modified_ms"
# In `headers.imported`: the source of an import had recorded nothing that could verify the bytes.
UNVERIFIED = "unverified"
# In `headers.imported`: the bytes do not give the version's entity tag, so they are not served.
WRONG_BYTES = "wrong_bytes"
CONCURRENT_WRITES_MAX = 1000
AUTHOR_CHARS_MAX = 150
TEXT_FIELDS = (
    "content_type",
    "cache_control",
    "content_disposition",
    "content_encoding",
    "content_language",
    "expires",
    "storage_class",
    "website_redirect",
    "owner",
    "tier",
    "cause",
)
STRUCTURED_FIELDS = ("acl", "lock", "encryption", "source", "imported", "original", "kept")
_MAPPING_FIELDS = (*STRUCTURED_FIELDS, "metadata", "tags")


@dataclass(frozen=True, kw_only=True)
class ObjectHeaders:
    """The metadata of a version.

    Attributes:
        storage_class: The label that its writer chose.
        tier: The storage class that this region has moved it to, copied from its `Mark`.
        cause: Why it was written; see `write_causes`. A copy does not inherit it.
        owner: Canonical id of the account that wrote it; "" for the bucket's owner.
        acl: Access control list as JSON; empty for private.
        lock: `mode` and `until` of its retention, `hold` of a legal hold, where set.
        encryption: How its bodies are encrypted, without a key in clear; empty when they are not.
        source: Of a copy whose bytes were changed on their way from another region: what the
            object there was.
        imported: Of a version that an import brought: `etag` and `version` at its source.
            `MODIFIED_MS` is the date that clients see instead of the time of the write.
            `UNVERIFIED` and `WRONG_BYTES` say what is known of its bytes.
        original: Of a stand-in: `actor`, `seq`, `region` and `node` of the write it stands for.
        kept: Of a version that another region has deleted: its `KeptMark`.
    """

    content_type: str = DEFAULT_CONTENT_TYPE
    cache_control: str = ""
    content_disposition: str = ""
    content_encoding: str = ""
    content_language: str = ""
    expires: str = ""
    storage_class: str = "STANDARD"
    website_redirect: str = ""
    owner: str = ""
    tier: str = ""
    cause: str = field(default="", compare=False)
    acl: Mapping[str, Any] = field(default_factory=dict)
    lock: Mapping[str, str] = field(default_factory=dict)
    encryption: Mapping[str, str] = field(default_factory=dict)
    source: Mapping[str, str] = field(default_factory=dict)
    imported: Mapping[str, str] = field(default_factory=dict)
    original: Mapping[str, Any] = field(default_factory=dict)
    kept: Mapping[str, Any] = field(default_factory=dict)
    metadata: Mapping[str, str] = field(default_factory=dict)
    tags: Mapping[str, str] = field(default_factory=dict)

    @classmethod
    def of(cls, **fields: Any) -> ObjectHeaders:
        """Return headers with these fields; versions that have only the same texts share them."""
        if any(map(fields.get, _MAPPING_FIELDS)):
            return cls(**fields)
        for name in _MAPPING_FIELDS:
            fields.pop(name, None)
        return _shared_headers(**fields)

    def to_json(self) -> dict[str, Any]:
        """Return the fields that differ from their defaults, without metadata and tags."""
        return self._changed_fields.copy()

    @cached_property
    def _changed_fields(self) -> dict[str, Any]:
        return {
            name: value if isinstance(value, str) else dict(value)
            for name in TEXT_FIELDS + STRUCTURED_FIELDS
            if (value := getattr(self, name)) != getattr(NO_HEADERS, name)
        }

    @cached_property
    def as_column(self) -> str:
        """The result of `to_json`, as the index stores it."""
        return row_sums.dump(self._changed_fields)

    @classmethod
    def from_json(
        cls, headers: Mapping[str, Any], metadata: Mapping[str, str], tags: Mapping[str, str]
    ) -> ObjectHeaders:
        """Read what `to_json` wrote, and ignore unknown fields."""
        known: dict[str, Any] = {n: str(text) for n, text in headers.items() if n in TEXT_FIELDS}
        known |= {name: dict(headers[name]) for name in STRUCTURED_FIELDS if name in headers}
        return cls(**known, metadata=dict(metadata), tags=dict(tags))


NO_HEADERS = ObjectHeaders()
_shared_headers = lru_cache(maxsize=512)(ObjectHeaders)


@dataclass(frozen=True, slots=True, kw_only=True)
class PartInfo:
    """One part of a multipart object: a body of its own, kept as it was uploaded."""

    number: int
    size_bytes: int
    etag: str
    sha256: str
    checksums: Mapping[str, str] = field(default_factory=dict)

    def to_json(self) -> list[object]:
        """Return a compact JSON array, because objects have up to 10,000 parts."""
        return [self.number, self.size_bytes, self.etag, self.sha256, dict(self.checksums)]

    @classmethod
    def from_json(cls, value: list[object]) -> PartInfo:
        """Return the part that `to_json` wrote.

        Raises:
            ValueError: The array does not have the five fields.
        """
        number, size_bytes, etag, sha256, checksums = value
        assert isinstance(checksums, dict)
        return cls(
            number=int(str(number)),
            size_bytes=int(str(size_bytes)),
            etag=str(etag),
            sha256=str(sha256),
            checksums={str(name): str(text) for name, text in checksums.items()},
        )


class EncodedParts(tuple[PartInfo, ...]):
    """Parts that keep their JSON. Encoding 10,000 of them is too slow for a transaction."""

    @classmethod
    def of(cls, parts: tuple[PartInfo, ...]) -> EncodedParts:
        return parts if isinstance(parts, cls) else cls(parts)

    @cached_property
    def values(self) -> list[list[object]]:
        """The list that an event has."""
        return [part.to_json() for part in self]

    @cached_property
    def column(self) -> str:
        """The text that the index has."""
        # `dump` is slow, and needed only to put several checksums in order.
        if all(len(part.checksums) < 2 for part in self):
            return json.dumps(self.values, ensure_ascii=False)
        return row_sums.dump(self.values)


@dataclass(frozen=True, slots=True, kw_only=True)
class ResolvedConflict:
    """The conflict that a write has resolved.

    Attributes:
        writes: The concurrent values that it replaced; () before it is stored.
        by: Who decided so; "" when it was an ordinary write.
    """

    writes: tuple[Stamp, ...] = ()
    by: str = ""

    def to_json(self) -> dict[str, Any]:
        writes = [[stamp.actor, stamp.seq, stamp.hlc] for stamp in self.writes]
        return {"writes": writes} | ({"by": self.by} if self.by else {})

    @classmethod
    def from_json(cls, value: Mapping[str, Any]) -> ResolvedConflict | None:
        """Return what `to_json` wrote, None for an empty object.

        Raises:
            ValueError: The writes are none, or too many.
        """
        numbers = value.get("writes", [])
        if len(numbers) > CONCURRENT_WRITES_MAX:
            raise ValueError(f"a conflict of more than {CONCURRENT_WRITES_MAX} writes")
        writes = tuple(Stamp(int(actor), int(seq), int(hlc)) for actor, seq, hlc in numbers)
        return (
            cls(writes=writes, by=str(value.get("by", ""))[:AUTHOR_CHARS_MAX]) if writes else None
        )


# Not frozen: that would make each of the 23 fields cost a function call, for every row read.
@dataclass(slots=True, kw_only=True)
class Entry:
    """The index entry of one object version: everything about it but its bytes.

    Attributes:
        row_id: Primary key on this node, or None before it is stored.
        version_id: `null` while the bucket is not versioned.
        is_tombstone: A version that was deleted.
        is_delete_marker: A version that says that the key is deleted.
        is_latest: Whether a request without a version id gets it; known once it is stored.
        actor: Writer id; with `seq` the dot that names this version everywhere. A local write
            gets both, its times and its context when it is stored.
        hlc: Hybrid logical timestamp of the write.
        context: What its writer had seen of this key, without its own dot.
        etag: Without quotes.
        sha256: Lower-case hex of the whole body; "" for a multipart object, see `parts`.
        checksums: Algorithm to base64 digest, as declared or computed at upload.
        origin_node: The node that took it from its writer, and `origin_region` that node's region.
        settles: Which conflict this write ended; None for most.
        placing: Whether it is a copy that was removed by a rule; see `core.copy_wanted`.
    """

    row_id: int | None = None
    bucket_id: int
    key: str
    version_id: str = NULL_VERSION
    actor: int = 0
    seq: int = 0
    hlc: int = 0
    context: VectorClock = EMPTY_CLOCK
    is_tombstone: bool = False
    is_delete_marker: bool = False
    is_latest: bool = True
    etag: str = ""
    sha256: str = ""
    size_bytes: int = 0
    headers: ObjectHeaders = field(default_factory=ObjectHeaders)
    checksums: Mapping[str, str] = field(default_factory=dict)
    checksum_type: str = ""
    parts: tuple[PartInfo, ...] = ()
    last_modified: datetime = datetime.fromtimestamp(0, UTC)
    origin_node: str = ""
    origin_region: str = ""
    settles: ResolvedConflict | None = None
    placing: int = copy_wanted.HERE

    def is_delete(self) -> bool:
        return self.is_tombstone or self.is_delete_marker

    @property
    def is_stand_in(self) -> bool:
        """Whether it represents another region's write; see `receiving.stand_ins`."""
        return self.placing >= copy_wanted.STAND_IN

    def as_written(self) -> Entry:
        """Return a stand-in with the dot and origin of its original; other entries as they are."""
        if self.placing < copy_wanted.STAND_IN:
            return self
        original = self.headers.original
        return replace(
            self,
            actor=original["actor"],
            seq=original["seq"],
            origin_region=original["region"],
            origin_node=original["node"],
            headers=replace(self.headers, original={}),
            placing=self.placing - copy_wanted.STAND_IN,
        )

    def bodies(self) -> tuple[tuple[str, int], ...]:
        """Return (sha256, size in bytes) of each body as it is stored, in order."""
        return tuple((sha256, self.stored_size(size)) for sha256, size in self.contents())

    def contents(self) -> tuple[tuple[str, int], ...]:
        """Return SHA-256 and plaintext size of each body, in order."""
        if self.parts:
            return tuple((part.sha256, part.size_bytes) for part in self.parts)
        return ((self.sha256, self.size_bytes),) if self.sha256 else ()

    def stored_size(self, size_bytes: int) -> int:
        """Return the stored size of a body with this plaintext size."""
        return encrypted_size(size_bytes) if self.headers.encryption else size_bytes
