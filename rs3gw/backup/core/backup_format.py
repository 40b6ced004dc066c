"""The format of a backup: a stream of records, read without trusting it.

It has a manifest, rows of tables, objects, and an end with the totals and a hash of everything. No
record contains a path: tables must be known, and objects are named by their hash, which is checked.
The records are encrypted by `rs3gw.storage.core.encrypted_bodies`.
"""

import hashlib
import json
import re
import struct
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import zstandard

from rs3gw.common.errors import Rs3gwError

FORMAT = 1
RECORD_BYTES_MAX = 64 * 2**20
ROWS_BYTES = 512 * 1024
MANIFEST, ROWS, BODY, CHUNK, CLOSE, END = b"M", b"R", b"B", b"C", b"F", b"E"
_HEAD = struct.Struct(">cI")
_SHA256 = re.compile(r"[0-9a-f]{64}")

Record = tuple[bytes, bytes]
_NO_RECORD = (b"", b"")


class BackupError(Rs3gwError):
    """A backup cannot be made, read or restored; the message says what to do."""

    code = "BackupRefused"


class DamagedBackup(BackupError):
    """What a person is told of a `BackupDamaged`; `damage` says how it is damaged."""

    def __init__(self, damage: str) -> None:
        super().__init__(f"The backup is damaged: {damage}. Use another one.")
        self.damage = damage


class DestinationFull(BackupError):
    """A destination has refused a write for lack of room."""


class DamagedFile(BackupError):
    """A file at a destination is of no use, and waiting does not help."""

    def __init__(self, name: str) -> None:
        super().__init__(
            f"{name} is missing or damaged. `rs3gw backup list` shows the backups that are there."
        )
        self.name = name


class BackupDamaged(Exception):
    """A backup is damaged; the text says how."""


class _BodyDamaged(Exception):
    """An object was already damaged on the node when the backup was made."""


@dataclass(slots=True)
class Totals:
    """The totals of a backup. `damaged` objects were damaged before and are left out."""

    rows: int = 0
    bodies: int = 0
    body_bytes: int = 0
    damaged: int = 0

    def to_json(self) -> dict[str, int]:
        return {name: getattr(self, name) for name in self.__slots__}


class Consumer:
    """Receives the contents of a backup in their order. This base keeps only the manifest."""

    manifest: Mapping[str, Any]

    def on_manifest(self, manifest: Mapping[str, Any]) -> None:
        self.manifest = manifest

    def on_rows(self, table: str, columns: Sequence[str], rows: Sequence[Sequence[Any]]) -> None:
        pass

    def on_body(self, sha256: str, chunks: Iterator[bytes]) -> None:
        """Read an object to its end; if `chunks` raises, nothing of it may stay."""
        for _ in chunks:
            pass


class Writer:
    """Makes records, and counts their contents."""

    def __init__(self) -> None:
        self.totals = Totals()
        self.left_out: set[str] = set()
        self._digest = hashlib.sha256()

    def manifest(self, manifest: Mapping[str, Any]) -> bytes:
        return self._record(MANIFEST, _dump_json({**manifest, "format": FORMAT}))

    def rows(self, table: str, columns: Sequence[str], rows: Sequence[str]) -> bytes:
        """Return a record of rows; each row is a JSON array already."""
        self.totals.rows += len(rows)
        head = json.dumps({"table": table, "columns": list(columns)})[:-1]
        text = f'{head}, "rows": [{",".join(rows)}]}}'
        return self._record(ROWS, zstandard.ZstdCompressor(level=3).compress(text.encode()))

    def body(self, sha256: str, chunks: Iterable[bytes]) -> Iterator[bytes]:
        """Yield the records of an object, which is marked if it does not match its hash."""
        digest, size_bytes = hashlib.sha256(), 0
        yield self._record(BODY, sha256.encode())
        for chunk in chunks:
            digest.update(chunk)
            size_bytes += len(chunk)
            yield self._record(CHUNK, chunk)
        is_whole = digest.hexdigest() == sha256
        if is_whole:
            self.totals.bodies += 1
            self.totals.body_bytes += size_bytes
        else:
            self.totals.damaged += 1
            self.left_out.add(sha256)
        yield self._record(CLOSE, b"whole" if is_whole else b"damaged")

    def end(self) -> bytes:
        sha256 = self._digest.hexdigest()
        return self._record(END, _dump_json({"totals": self.totals.to_json(), "sha256": sha256}))

    def _record(self, kind: bytes, payload: bytes) -> bytes:
        assert len(payload) <= RECORD_BYTES_MAX
        record = _HEAD.pack(kind, len(payload)) + payload
        self._digest.update(record)
        return record


def read(chunks: Iterable[bytes], consumer: Consumer) -> Totals:
    """Read a backup to its end, and check it. Its data is unverified until this returns.

    Raises `BackupDamaged` if it is damaged, cut off, or not a backup.
    """
    totals, digest = Totals(), hashlib.sha256()
    records = _split_records(chunks, digest.update)
    kind, payload = next(records, _NO_RECORD)
    manifest = _parse_json_object(payload) if kind == MANIFEST else {}
    if manifest.get("format") != FORMAT:
        raise BackupDamaged("it has a format that this release does not know")
    consumer.on_manifest(manifest)
    before_end = digest.hexdigest()
    for kind, payload in records:
        if kind == END:
            summary = {"totals": totals.to_json(), "sha256": before_end}
            if _parse_json_object(payload) != summary or next(records, None) is not None:
                raise BackupDamaged("its contents do not match the totals at its end")
            return totals
        if kind == ROWS:
            totals.rows += _read_rows(payload, consumer)
        elif kind == BODY:
            _read_body(payload, records, consumer, totals)
        else:
            raise BackupDamaged("it has a record in the wrong place")
        before_end = digest.hexdigest()
    raise BackupDamaged("it ends too early")


def _split_records(
    chunks: Iterable[bytes], add_to_digest: Callable[[bytes], None]
) -> Iterator[Record]:
    buffer = bytearray()
    for chunk in chunks:
        buffer += chunk
        while len(buffer) >= _HEAD.size:
            kind, length = _HEAD.unpack_from(buffer)
            if length > RECORD_BYTES_MAX:
                raise BackupDamaged("a record exceeds the size limit")
            end = _HEAD.size + length
            if len(buffer) < end:
                break
            record = bytes(buffer[:end])
            del buffer[:end]
            add_to_digest(record)
            yield kind, record[_HEAD.size :]
    if buffer:
        raise BackupDamaged("it ends in the middle of a record")


def _read_rows(payload: bytes, consumer: Consumer) -> int:
    try:
        if not 0 <= zstandard.frame_content_size(payload) <= 2 * RECORD_BYTES_MAX:
            raise BackupDamaged("a block of rows exceeds the size limit")
        block = _parse_json_object(zstandard.ZstdDecompressor().decompress(payload))
    except zstandard.ZstdError as error:
        raise BackupDamaged(f"its rows cannot be read: {error}") from None
    table, columns, rows = block.get("table"), block.get("columns"), block.get("rows")
    if not isinstance(columns, list) or not isinstance(rows, list):
        raise BackupDamaged("its rows are malformed")
    if any(not isinstance(row, list) or len(row) != len(columns) for row in rows):
        raise BackupDamaged("it has rows that do not fit their columns")
    consumer.on_rows(str(table), columns, rows)
    return len(rows)


def _read_body(
    payload: bytes, records: Iterator[Record], consumer: Consumer, totals: Totals
) -> None:
    sha256 = payload.decode("ascii", "replace")
    if not _SHA256.fullmatch(sha256):
        raise BackupDamaged(f"the body name {sha256[:80]!r} is not a SHA-256 hash")
    size_bytes = 0

    def chunks() -> Iterator[bytes]:
        nonlocal size_bytes
        digest = hashlib.sha256()
        kind, data = next(records, _NO_RECORD)
        while kind == CHUNK:
            digest.update(data)
            size_bytes += len(data)
            yield data
            kind, data = next(records, _NO_RECORD)
        if kind != CLOSE:
            raise BackupDamaged(f"the body {sha256} is incomplete")
        if data != b"whole":
            raise _BodyDamaged
        if digest.hexdigest() != sha256:
            raise BackupDamaged(f"the body {sha256} does not match its hash")

    try:
        consumer.on_body(sha256, chunks())
    except _BodyDamaged:
        totals.damaged += 1
    else:
        totals.bodies += 1
        totals.body_bytes += size_bytes


def _dump_json(value: Mapping[str, Any]) -> bytes:
    return json.dumps(value, sort_keys=True).encode()


def _parse_json_object(payload: bytes) -> dict[str, Any]:
    try:
        value = json.loads(payload)
    except ValueError, RecursionError:
        value = None
    if not isinstance(value, dict):
        raise BackupDamaged("a record cannot be read")
    return value
