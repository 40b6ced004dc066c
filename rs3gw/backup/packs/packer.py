"""Gathers bodies into packs, and writes a few packs at a time."""

import hashlib
import secrets
from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from enum import IntEnum

from rs3gw.backup.core.pack_format import (
    PACK_BYTES,
    PIECE_BYTES,
    PIECE_OVERHEAD_BYTES,
    PIECES_MAX,
    Piece,
    PieceRow,
    Table,
    in_pieces,
)
from rs3gw.backup.packs.pack_catalog import Catalog
from rs3gw.backup.packs.pack_store import OtherBytesReadBack, Store

WRITERS = 4
# Further packs go into subfolders: each backup lists the store's own folder for claims.
FLAT_PACKS_MAX = 100
# A fact of the catalog: the destination has changed a pack since the last backup.
IS_SUSPECT = "is_suspect"


class Lane(IntEnum):
    """Each fills packs of its own: twins must stay apart, and a restore reads all small bodies."""

    FIRST_TWINS = 0
    SECOND_TWINS = 1
    SMALL = 2
    LARGE = 3


@dataclass(slots=True)
class _Draft:
    pieces: list[PieceRow] = field(default_factory=list)
    contents: list[bytes] = field(default_factory=list)
    size_bytes: int = 0


class Packer:
    """Close it after use.

    Args:
        read_back_bytes: New packs are read back while they fit into this. The next check reads
            that much less.

    Attributes:
        written_bytes: The size of the packs that were written and are in the catalog.
    """

    def __init__(self, store: Store, catalog: Catalog, *, read_back_bytes: float) -> None:
        self.written_bytes, self._read_back_bytes = 0, read_back_bytes
        self._store, self._catalog = store, catalog
        self._reads_all = bool(catalog.file.fact(IS_SUSPECT))
        flat_count = catalog.count_before(store.subfolders, FLAT_PACKS_MAX)
        self._flat_left = FLAT_PACKS_MAX - flat_count
        self._writers = ThreadPoolExecutor(WRITERS, "backup-packs")
        self._under_way: deque[Future[tuple[Table, bytes]]] = deque()
        self._drafts: dict[Lane, _Draft] = defaultdict(_Draft)

    def add_body(self, lane: Lane, sha256: str, size_bytes: int, chunks: Iterable[bytes]) -> bool:
        """Return False, and leave no whole copy, if the bytes do not match the hash."""
        wanted, found = bytes.fromhex(sha256), hashlib.sha256()
        total = -(-size_bytes // PIECE_BYTES)
        copy = secrets.randbits(63) if total > 1 else 0
        for number, data in enumerate(in_pieces(chunks)):
            found.update(data)
            if number >= total - 1 and found.digest() != wanted:
                return False
            self.add_piece(lane, Piece(wanted, copy, number, total, len(data)), data)
            size_bytes -= len(data)
        return not size_bytes

    def add_checked(self, lane: Lane, sha256: str, pieces: Sequence[bytes]) -> None:
        """Add all pieces of a body, which the caller has compared with its hash."""
        digest, total = bytes.fromhex(sha256), len(pieces)
        copy = secrets.randbits(63) if total > 1 else 0
        for number, data in enumerate(pieces):
            self.add_piece(lane, Piece(digest, copy, number, total, len(data)), data)

    def add_small(self, bodies: Iterable[tuple[str, bytes]]) -> set[str]:
        """Like `add_body`, but faster, for bodies that are one piece; return those that it took."""
        taken, lane = set(), Lane.SMALL
        for sha256, data in bodies:
            digest = hashlib.sha256(data).digest()
            if digest.hex() == sha256 and len(data) <= PIECE_BYTES:
                self.add_piece(lane, (digest, 0, 0, 1, len(data)), data)
                taken.add(sha256)
        return taken

    def add_piece(self, lane: Lane, piece: PieceRow, data: bytes) -> None:
        draft = self._drafts[lane]
        draft.pieces.append(piece)
        draft.contents.append(data)
        draft.size_bytes += len(data)
        if draft.size_bytes >= PACK_BYTES or len(draft.pieces) == PIECES_MAX:
            self.end_pack(lane)

    def end_pack(self, lane: Lane) -> None:
        """Let the next piece begin a new pack."""
        if draft := self._drafts.pop(lane, None):
            size_bytes = draft.size_bytes + len(draft.pieces) * PIECE_OVERHEAD_BYTES
            reads_back = self._reads_all or self._spend(size_bytes)
            self._wait(WRITERS - 1)
            name = self._store.new_pack_name(is_flat=self._flat_left > 0)
            self._flat_left -= 1
            self._under_way.append(
                self._writers.submit(
                    self._store.write_pack,
                    name,
                    draft.pieces,
                    draft.contents,
                    reads_back=reads_back,
                )
            )

    @contextmanager
    def replacing(self) -> Iterator[None]:
        """Write and read back all that is added meanwhile, because older copies go for it."""
        before, self._reads_all = self._reads_all, True
        try:
            yield
            self.flush()
        finally:
            self._reads_all = before

    def flush(self) -> None:
        for lane in Lane:
            self.end_pack(lane)
        self._wait(0)

    def close(self) -> None:
        """After an error, the next attempt can use the packs that were under way."""
        self._writers.shutdown()
        if any(isinstance(one.exception(), OtherBytesReadBack) for one in self._under_way):
            self._catalog.file.set_fact(IS_SUSPECT, True)
        self._under_way = deque(one for one in self._under_way if not one.exception())
        self._wait(0)

    def _spend(self, size_bytes: int) -> bool:
        """Take a pack from the budget for reading back, if it fits."""
        if fits := size_bytes <= self._read_back_bytes:
            self._read_back_bytes -= size_bytes
            file = self._catalog.file
            file.set_fact("overdrawn_bytes", file.fact("overdrawn_bytes", 0) + size_bytes)
        return fits

    def _wait(self, under_way_max: int) -> None:
        while len(self._under_way) > under_way_max:
            table, fingerprint = self._under_way[0].result()
            self._under_way.popleft()
            self._catalog.add_written(table, fingerprint)
            self.written_bytes += table.size_bytes
