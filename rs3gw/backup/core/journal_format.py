"""Encodes and decodes the records of the database's journal, and chains them for a recovery.

If a region has too few nodes to protect a node's database, the node backs the database up to the
disks that store its objects. The journal is an append-only log, on the same disks, of the rows that
have changed since that backup. The writer calls `seal` and `padded`. A recovery calls `scan` to
find the intact records, `Chains` to order them, and `unseal` to read them.

Each change of a row has a *position*, a sequence number that only grows. A *record* has the rows
that changed between two positions. It is usable only after a record or a backup that ends exactly
where it begins. Records from several files and disks can be mixed to fill each other's gaps.

On disk, a record is a header, a nonce, the rows (MessagePack, encrypted with AES-GCM), and a CRC-32
of all that. The CRC lets a reader find the intact records without the encryption key.
"""

import struct
import zlib
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from rs3gw.backup.core.backup_format import DamagedFile

# The bytes with which each record begins, so that a reader finds the next record after damage.
MAGIC = b"\xa7rj1"
NONCE_BYTES = 12
# The size of a disk block. Each append is padded with zeros to whole blocks.
BLOCK_BYTES = 4096
# The most that a disk writes as a whole when the power fails.
_SECTOR_BYTES = 512
# The header: the magic, the four fields of `Span`, and the size of the payload (nonce and rows).
_HEADER = struct.Struct("<4sqqq?I")
_CHECKSUM = struct.Struct("<I")
# The size of the authentication tag that AES-GCM appends to what it encrypts.
_TAG_BYTES = 16


class TableChanges(msgspec.Struct, array_like=True):
    """The changes of one table. A primary key without a row in `rows` stands for a deleted row.

    Attributes:
        keys: The primary keys of all rows that were inserted, updated or deleted.
        rows: The current values of the rows that still exist.
    """

    keys: list[Any]
    rows: list[Any]


# The contents of one record: the changes of each table, by the table's name.
Changes = dict[str, TableChanges]


@dataclass(frozen=True, slots=True)
class Span:
    """The range of positions that a record covers: above `after`, up to and including `last`.

    Attributes:
        written_ms: When the record was written, in Unix milliseconds.
        is_consistent: Whether a recovery may stop after this record, because the database has
            really been in that state. False if there were too many changes for one record, so that
            the next record has the rest.
    """

    after: int
    last: int
    written_ms: int
    is_consistent: bool


@dataclass(frozen=True, slots=True)
class Record:
    """The location of an intact record in a file, and the positions that it covers.

    Attributes:
        size_bytes: The size of the whole record, including its header and its CRC.
    """

    span: Span
    file: str
    offset: int
    size_bytes: int


def seal(span: Span, changes: Changes, key: bytes, nonce: bytes) -> bytes:
    """Encrypt the changes, and return the bytes of a complete record.

    The nonce must be `NONCE_BYTES` long, and must never be used again with the same key.
    """
    plain = msgspec.msgpack.encode(changes)
    payload_bytes = len(nonce) + len(plain) + _TAG_BYTES
    header = _HEADER.pack(
        MAGIC, span.after, span.last, span.written_ms, span.is_consistent, payload_bytes
    )
    # The header stays readable, but is authenticated together with the rows.
    encrypted = AESGCM(key).encrypt(nonce, plain, header)
    record = b"".join((header, nonce, encrypted))
    return record + _CHECKSUM.pack(zlib.crc32(record))


def padded(records: bytes) -> bytes:
    """Pad records with zeros to whole blocks.

    The next append then begins in a new block. If a crash leaves that append half written ("torn"),
    these records stay intact.
    """
    return records + bytes(-len(records) % BLOCK_BYTES)


def unseal(record: Record, stored: bytes, key: bytes) -> Changes:
    """Decrypt a record, and return its changes.

    Args:
        record: Where the record was found. It only supplies the file's name for the error.
        stored: The bytes of the whole record.

    Raises:
        DamagedFile: The encryption key is wrong, or the bytes were changed.
    """
    header, payload = stored[: _HEADER.size], stored[_HEADER.size : -_CHECKSUM.size]
    nonce, encrypted = payload[:NONCE_BYTES], payload[NONCE_BYTES:]
    try:
        plain = AESGCM(key).decrypt(nonce, encrypted, header)
    except InvalidTag, ValueError:
        raise DamagedFile(record.file) from None
    return msgspec.msgpack.decode(plain, type=Changes)


def scan(file: str, data: bytes) -> tuple[list[Record], bool]:
    """Return the intact records in a file's `data`, and whether damage precedes any record.

    `file` only labels the records; nothing is read from it.

    Bytes after the last intact record do not count as damage, because a crash may have torn an
    append there. `has_garbled_end` examines them.
    """
    records: list[Record] = []
    is_damaged = False
    intact_end = 0  # Where the last intact record ends.
    offset = data.find(MAGIC)
    while offset >= 0:
        if record := _record_at(file, memoryview(data), offset):
            records.append(record)
            # Only padding may lie between two records: less than a block, and all zeros.
            gap_bytes = offset - intact_end
            is_padding = gap_bytes < BLOCK_BYTES and data.count(0, intact_end, offset) == gap_bytes
            if not is_padding:
                is_damaged = True
            intact_end = offset + record.size_bytes
        # Continue after an intact record, or one byte after the start of a damaged record.
        offset = data.find(MAGIC, max(intact_end, offset + 1))
    return records, is_damaged


def has_garbled_end(data: bytes, records: Sequence[Record]) -> bool:
    """Return whether a file has bytes after its intact `records` that no crash explains.

    A crash cuts an append off, or leaves whole sectors of it as zeros. Such an append was never
    acknowledged. Anything else is a record that was whole once, and may have been acknowledged.
    """
    start = records[-1].offset + records[-1].size_bytes if records else 0
    next_block = start + -start % BLOCK_BYTES
    if not any(data[start:next_block]):
        start = next_block
    end = len(data.rstrip(b"\0"))
    if end <= start or len(data) % BLOCK_BYTES:
        return False
    sectors = range(start + -start % _SECTOR_BYTES, end, _SECTOR_BYTES)
    if any(not any(data[at : at + _SECTOR_BYTES]) for at in sectors):
        return False
    # What is left is a crash only if a record breaks off where a sector ends. Its last bytes there
    # may be zeros by chance.
    cut = end + -end % _SECTOR_BYTES
    if cut - start < _HEADER.size:
        return False
    magic, *_, payload_bytes = _HEADER.unpack_from(data, start)
    is_longer = start + _HEADER.size + payload_bytes + _CHECKSUM.size > cut
    return not (magic == MAGIC and is_longer and cut - end < _CHECKSUM.size)


def _record_at(file: str, data: memoryview, offset: int) -> Record | None:
    """Return the record that begins at `offset`; None if it is cut off or its CRC is wrong."""
    try:
        _, after, last, written_ms, is_consistent, payload_bytes = _HEADER.unpack_from(data, offset)
        payload_end = offset + _HEADER.size + payload_bytes
        [checksum] = _CHECKSUM.unpack_from(data, payload_end)
    except struct.error:
        return None
    if checksum != zlib.crc32(data[offset:payload_end]):
        return None
    span = Span(after, last, written_ms, is_consistent)
    return Record(span, file, offset, size_bytes=payload_end + _CHECKSUM.size - offset)


class Chains:
    """Finds the positions that an unbroken chain of records reaches from the position `start`.

    `start` is the position of a backup. The records may come from several disks, with duplicates
    and gaps.
    """

    def __init__(self, start: int, records: Iterable[Record]) -> None:
        self._start = start
        # For each reachable position, one record that ends there.
        self._leading_to: dict[int, Record] = {}
        # Sorted by start, each record comes after all records that can lead up to its start. So one
        # pass is enough.
        for record in sorted(records, key=lambda record: record.span.after):
            if self.reaches(record.span.after):
                self._leading_to.setdefault(record.span.last, record)

    def reaches(self, position: int) -> bool:
        """Return whether an unbroken chain of records leads from the start to this position."""
        return position == self._start or position in self._leading_to

    def end(self) -> int:
        """Return the highest reachable position at which the rows are consistent, or the start."""
        ends = (last for last, record in self._leading_to.items() if record.span.is_consistent)
        return max(ends, default=self._start)

    def records_up_to(self, position: int) -> list[Record]:
        """Return the chain of records that leads to a reachable position, the oldest first."""
        records = []
        while position != self._start:
            record = self._leading_to[position]
            records.append(record)
            position = record.span.after
        return records[::-1]
