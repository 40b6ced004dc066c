"""The format of a region's backup: a small head, which names its blocks of rows and its packs."""

import json
import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Self

import zstandard
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from rs3gw.backup.core.backup_format import BackupError, DamagedFile, Totals
from rs3gw.backup_status.core.backup_lines import LINE_PATTERN, TIME_PATTERN, name_ending
from rs3gw.common import json_codec
from rs3gw.storage.core.copy_wanted import is_removed
from rs3gw.storage.core.encrypted_bodies import encrypted_size
from rs3gw.storage.core.objects import PartInfo

MAGIC = b"rs3gw region backup 2\n"
# The magic of heads that were stored up to 0.4.0. Those have no lists of packs, no subfolders and
# no dropped rows.
PLAIN_MAGIC = b"rs3gw region backup 1\n"
HEAD_SUFFIX = ".rs3gw-region"
NONCE_BYTES = 12
# The number of bytes at the start of a head that distinguish it from a head that has replaced it.
STAMP_BYTES = len(MAGIC) + NONCE_BYTES
VERSIONS, BUCKETS = "storage.objectversion", "storage.bucket"
KEPT_BODIES = "storage.keptbody"
# The `table` of the blocks that name packs.
PACKS = "packs"
# The field of a manifest that names the buckets for which an import still had objects to copy.
IMPORTING = "importing_buckets"
_ID = "([0-9a-f]{8})"
_NAME = re.compile(rf"({TIME_PATTERN})-{_ID}-{_ID}{LINE_PATTERN}\{HEAD_SUFFIX}")
Row = Mapping[str, Any]


@dataclass(frozen=True, slots=True, order=True)
class HeadName:
    """The file name of a backup. Backups with the same two IDs share packs, in all lines."""

    made_at: datetime
    schedule_id: str
    key_id: str
    line: str = ""

    def __str__(self) -> str:
        ids = f"{self.schedule_id}-{self.key_id}{name_ending(self.line)}"
        return f"{self.made_at:%Y%m%dT%H%M%SZ}-{ids}{HEAD_SUFFIX}"

    @classmethod
    def among(cls, files: Iterable[str]) -> list[Self]:
        """Return the backups among these files, the oldest first."""
        names = []
        for found in filter(None, map(_NAME.fullmatch, files)):
            with suppress(ValueError):
                names.append(cls(datetime.fromisoformat(found[1]), *found.groups("")[1:]))
        return sorted(names)


def newest_first(names: Iterable[HeadName], now: datetime) -> list[HeadName]:
    """Those of a clock that was far ahead come last."""
    return sorted(names, key=lambda name: (name.made_at < now + timedelta(days=1), name))[::-1]


def pack_folder(schedule_id: str, key_id: str) -> str:
    return f"packs-{schedule_id}-{key_id}/"


@dataclass(frozen=True, slots=True)
class Twins:
    """The same bytes as two bodies in different packs; each has one more byte in front."""

    names: tuple[str, ...]
    size_bytes: int


def twin_bodies(data: bytes) -> tuple[bytes, bytes]:
    return b"\0" + data, b"\1" + data


@dataclass(frozen=True, slots=True, kw_only=True)
class Block:
    """Some rows of a table, as a JSON array.

    Attributes:
        label: Unused, but the first version of the format has it.
        sha256: Differs between blocks with different arrays.
        base: The array, compressed.
        changes: Stored up to bb614e83: another array, compressed with the base as dictionary.
        dropped: The `row_bits` of the rows that are no part of this backup.
    """

    table: str
    label: str = ""
    sha256: str
    base: Twins
    changes: Twins | None = None
    dropped: str = ""

    @property
    def identity(self) -> str:
        """The same only for blocks with the same rows."""
        return self.sha256 + self.dropped

    @property
    def body_names(self) -> tuple[str, ...]:
        return self.base.names + (self.changes.names if self.changes else ())


@dataclass(frozen=True, slots=True, kw_only=True)
class Index:
    version_count: int = 0
    columns: dict[str, list[str]] = field(default_factory=dict)
    blocks: list[Block] = field(default_factory=list)


@dataclass(frozen=True, slots=True, kw_only=True)
class Head:
    """One backup.

    Attributes:
        packs: Those that have its blocks, and any other that it needs and no list names.
        pack_lists: Blocks with the name of a pack in each row.
    """

    manifest: dict[str, Any] = field(default_factory=dict)
    totals: Totals = field(default_factory=Totals)
    index: Index = field(default_factory=Index)
    packs: list[str] = field(default_factory=list)
    pack_lists: list[Block] = field(default_factory=list)

    @property
    def twins(self) -> list[Twins]:
        blocks = *self.index.blocks, *self.pack_lists
        return [one for block in blocks for one in (block.base, block.changes) if one]

    @property
    def absent_nodes(self) -> list[str]:
        return list(self.manifest.get("absent_nodes", ()))

    @property
    def has_heard_most(self) -> bool:
        return 2 * len(self.absent_nodes) <= len(self.manifest.get("nodes", ()))

    @property
    def lacking(self) -> list[str]:
        """The first objects whose bytes no node had, as `bucket/key`."""
        return list(self.manifest.get("lacking", ()))

    @property
    def importing_buckets(self) -> list[str]:
        """The buckets that are incomplete in this backup, because their import was unfinished."""
        return list(self.manifest.get(IMPORTING, ()))

    @property
    def is_complete(self) -> bool:
        """Whether the backup had all objects of the region when it was written."""
        return not (self.totals.damaged or self.importing_buckets)

    def was_apart_from(self, other: Head) -> bool:
        """Return whether their nodes did not reach each other, so neither has all writes."""
        pairs = (self, other), (other, self)
        return all(one.manifest.get("node_id") in two.absent_nodes for one, two in pairs)


def seal_head(head: Head, name: str, key: bytes, nonce: bytes) -> bytes:
    """Compress and encrypt a head. The result can only be opened under the same file `name`."""
    plain = compress(json.dumps(json_codec.encode(head)).encode())
    return MAGIC + nonce + AESGCM(key).encrypt(nonce, plain, name.encode())


def decrypt_head(stored: bytes, name: str, key: bytes) -> bytes:
    if stored.startswith((PLAIN_MAGIC, MAGIC)):
        with suppress(InvalidTag, ValueError):
            nonce = stored[len(MAGIC) : STAMP_BYTES]
            return AESGCM(key).decrypt(nonce, stored[STAMP_BYTES:], name.encode())
    elif re.match(rb"rs3gw region backup [0-9]+\n", stored):
        raise BackupError(f"{name} was made by a newer release. Use that release.")
    raise DamagedFile(name)


def open_head(stored: bytes, name: str, key: bytes) -> Head:
    return json_codec.decode(Head, json.loads(decompress(decrypt_head(stored, name, key))))


def compress(plain: bytes) -> bytes:
    return zstandard.compress(plain, 1)


def decompress(packed: bytes, base: bytes = b"") -> bytes:
    return zstandard.ZstdDecompressor(**_dictionary(base)).decompress(packed)


def _dictionary(base: bytes) -> dict[str, Any]:
    raw = zstandard.DICT_TYPE_RAWCONTENT
    return {"dict_data": zstandard.ZstdCompressionDict(base, raw)} if base else {}


def bodies_of(version: Row) -> list[tuple[str, int]]:
    """Return the hash and the stored size of each body that a row of `VERSIONS` needs."""
    if version["state"] != "live" or is_removed(version["placing"]):
        return []
    parts = [(one.sha256, one.size_bytes) for one in map(PartInfo.from_json, version["parts"])]
    named = parts or [(version["sha256"], version["size_bytes"])]
    if version["headers"].get("encryption"):
        named = [(name, encrypted_size(size_bytes)) for name, size_bytes in named]
    return [(name, size_bytes) for name, size_bytes in named if name and size_bytes]
