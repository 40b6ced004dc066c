"""Gathers bodies into packs, and writes a few packs at a time."""

import hashlib
import secrets
from collections import deque
from collections.abc import Iterable
from concurrent.futures import Future, ThreadPoolExecutor

from rs3gw.backup.core.pack_format import (
    PACK_BYTES,
    PIECE_BYTES,
    PIECES_MAX,
    Piece,
    Place,
    in_pieces,
)
from rs3gw.backup.packs.pack_catalog import Catalog
from rs3gw.backup.packs.pack_store import Store

WRITERS = 3


class Packer:
    """Close it after use.

    Attributes:
        written: The packs that were read back and are in the catalog, with their sizes.
    """

    def __init__(self, store: Store, catalog: Catalog) -> None:
        self.written: dict[str, int] = {}
        self._store, self._catalog = store, catalog
        self._writers = ThreadPoolExecutor(WRITERS, "backup-packs")
        self._under_way: deque[Future[list[Place]]] = deque()
        self._pieces: list[tuple[Piece, bytes]] = []
        self._size_bytes = 0

    def add_body(self, sha256: str, size_bytes: int, chunks: Iterable[bytes]) -> bool:
        """Return False, and leave no whole copy, if the bytes do not match the hash."""
        wanted, found = bytes.fromhex(sha256), hashlib.sha256()
        copy, total = secrets.randbits(63), -(-size_bytes // PIECE_BYTES)
        for number, data in enumerate(in_pieces(chunks)):
            found.update(data)
            if number >= total - 1 and found.digest() != wanted:
                return False
            self.add_piece(Piece(wanted, copy, number, total, len(data)), data)
            size_bytes -= len(data)
        return not size_bytes

    def add_piece(self, piece: Piece, data: bytes) -> None:
        self._pieces.append((piece, data))
        self._size_bytes += len(data)
        if self._size_bytes >= PACK_BYTES or len(self._pieces) == PIECES_MAX:
            self.end_pack()

    def end_pack(self) -> None:
        """Let the next piece begin a new pack."""
        if self._pieces:
            self._wait(WRITERS - 1)
            self._under_way.append(self._writers.submit(self._store.write_pack, self._pieces))
            self._pieces, self._size_bytes = [], 0

    def flush(self) -> None:
        self.end_pack()
        self._wait(0)

    def close(self) -> None:
        self._writers.shutdown()

    def _wait(self, under_way_max: int) -> None:
        while len(self._under_way) > under_way_max:
            places = self._under_way.popleft().result()
            self._catalog.add([places])
            self.written[places[0].pack] = places[-1].end
