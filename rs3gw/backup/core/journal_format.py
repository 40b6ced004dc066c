"""The records of the journal, and which of them follow each other.

A record has the rows that changed between two positions. It counts only behind a record or a
backup that ends exactly where it begins, so records of several files and disks can be mixed.
"""

import struct
import zlib
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from rs3gw.backup.core.backup_format import DamagedFile

MAGIC = b"\xa7rj1"
NONCE_BYTES = 12
BLOCK_BYTES = 4096
# The magic, the four fields of `Span`, and the size of the sealed rows.
_HEADER = struct.Struct("<4sqqq?I")
_CHECKSUM = struct.Struct("<I")


class TableChanges(msgspec.Struct, array_like=True):
    """The keys of a table's changed rows, and those of these rows that exist."""

    keys: list[Any]
    rows: list[Any]


# By the name of the table.
Changes = dict[str, TableChanges]


@dataclass(frozen=True, slots=True)
class Span:
    """The positions that a record covers: those above `after`, up to `last`.

    Attributes:
        is_consistent: The rows up to here are a state that the database has had. Otherwise there
            were too many changes for one record, and the next one has the rest.
    """

    after: int
    last: int
    written_ms: int
    is_consistent: bool


@dataclass(frozen=True, slots=True)
class Record:
    """An intact record, and where it lies."""

    span: Span
    file: str
    offset: int
    size_bytes: int


def seal(span: Span, changes: Changes, key: bytes, nonce: bytes) -> bytes:
    plain = msgspec.msgpack.encode(changes)
    size_bytes = len(nonce) + len(plain) + 16
    header = _HEADER.pack(
        MAGIC, span.after, span.last, span.written_ms, span.is_consistent, size_bytes
    )
    record = b"".join((header, nonce, AESGCM(key).encrypt(nonce, plain, header)))
    return record + _CHECKSUM.pack(zlib.crc32(record))


def padded(records: bytes) -> bytes:
    """Fill the last block, so that a later append that is torn cannot damage these records."""
    return records + bytes(-len(records) % BLOCK_BYTES)


def unseal(record: Record, stored: bytes, key: bytes) -> Changes:
    header, sealed = stored[: _HEADER.size], stored[_HEADER.size : -_CHECKSUM.size]
    try:
        plain = AESGCM(key).decrypt(sealed[:NONCE_BYTES], sealed[NONCE_BYTES:], header)
    except (InvalidTag, ValueError):
        raise DamagedFile(record.file) from None
    return msgspec.msgpack.decode(plain, type=Changes)


def scan(file: str, data: bytes) -> tuple[list[Record], bool]:
    """Return the intact records of a file, and whether it is damaged before the last of them.

    A crash may have torn a record behind that.
    """
    records, end = list[Record](), 0
    is_damaged, offset = False, data.find(MAGIC)
    while offset >= 0:
        if record := _record_at(file, memoryview(data), offset):
            records.append(record)
            is_damaged |= data.count(0, end, offset) != offset - end or offset - end >= BLOCK_BYTES
            end = offset + record.size_bytes
        offset = data.find(MAGIC, max(end, offset + 1))
    return records, is_damaged


def _record_at(file: str, data: memoryview, offset: int) -> Record | None:
    try:
        _, after, last, written_ms, is_consistent, size_bytes = _HEADER.unpack_from(data, offset)
        end = offset + _HEADER.size + size_bytes
        [checksum] = _CHECKSUM.unpack_from(data, end)
    except struct.error:
        return None
    if checksum != zlib.crc32(data[offset:end]):
        return None
    span = Span(after, last, written_ms, is_consistent)
    return Record(span, file, offset, end + _CHECKSUM.size - offset)


class Chains:
    """All positions to which some records lead from a backup's position."""

    def __init__(self, start: int, records: Iterable[Record]) -> None:
        self._start, self._leading_to = start, dict[int, Record]()
        for record in sorted(records, key=lambda one: one.span.after):
            if self.reaches(record.span.after):
                self._leading_to.setdefault(record.span.last, record)

    def reaches(self, position: int) -> bool:
        return position == self._start or position in self._leading_to

    def end(self) -> int:
        """Return the highest position at which the rows are consistent."""
        ends = (last for last, one in self._leading_to.items() if one.span.is_consistent)
        return max(ends, default=self._start)

    def records_up_to(self, position: int) -> list[Record]:
        """Return the records that lead to a position that it `reaches`, the oldest first."""
        records = []
        while position != self._start:
            records.append(self._leading_to[position])
            position = records[-1].span.after
        return records[::-1]
