"""The format of a pack: many pieces of bodies in one file, each encrypted by itself.

A pack has the size of its table, the table, and the pieces in the table's order. Every pack has a
key of its own, so the offset of a piece serves as its nonce.
"""

import hmac
import io
import struct
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import accumulate, starmap
from typing import NamedTuple

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from rs3gw.backup.core.backup_format import DamagedFile

PIECE_BYTES = 2**20
PACK_BYTES = 16 * 2**20
PIECES_MAX = 16_384
TAG_BYTES = 16
_START_BYTES = 4
_NONCE_BYTES = 12
_ROW = struct.Struct(">32sqIII")
# What a piece adds to its pack besides its bytes.
PIECE_OVERHEAD_BYTES = TAG_BYTES + _ROW.size


class Piece(NamedTuple):
    """Piece `number` of `total`, of the body with this SHA-256.

    Attributes:
        copy: A random number for each attempt to store a body of several pieces. The last is only
            written if the hash is right, so pieces of different attempts must never be mixed.
    """

    digest: bytes
    copy: int
    number: int
    total: int
    size_bytes: int


class Place(NamedTuple):
    pack: str
    offset: int
    piece: Piece

    @property
    def end(self) -> int:
        return self.offset + self.piece.size_bytes + TAG_BYTES


# The fields of a `Piece`. Plain tuples cost a fraction to make and to collect.
PieceRow = tuple[bytes, int, int, int, int]


class Table(NamedTuple):
    """The pieces of a pack of this size, and where each begins."""

    pack: str
    size_bytes: int
    pieces: Sequence[PieceRow]
    offsets: Sequence[int]


class PackCipher:
    """Encrypts and decrypts one pack; raises `DamagedFile`."""

    def __init__(self, store_key: bytes, pack: str) -> None:
        self._pack = pack
        self._cipher = AESGCM(hmac.digest(store_key, pack.encode(), "sha256"))
        self._marker = AESGCM(hmac.digest(store_key, f"fingerprint {pack}".encode(), "sha256"))

    def seal(self, pieces: Sequence[PieceRow], contents: Sequence[bytes]) -> tuple[bytes, Table]:
        table = self._encrypt(0, b"".join(starmap(_ROW.pack, pieces)))
        sizes = [len(data) + TAG_BYTES for data in contents]
        *offsets, end = accumulate(sizes, initial=_START_BYTES + len(table))
        # One buffer of the final size: joining the pieces would need the memory twice.
        stored = io.BytesIO(bytes(end))
        stored.write(len(table).to_bytes(_START_BYTES) + table)
        stored.writelines(map(self._encrypt, offsets, contents, strict=False))
        return stored.getvalue(), Table(self._pack, end, pieces, offsets)

    def open_table(self, start: bytes) -> list[Place]:
        """Return the places of all pieces; `start` has the pack at least up to `table_end`."""
        end = table_end(start)
        table = self._decrypt(0, memoryview(start)[_START_BYTES:end])
        return list(self._places(end, map(Piece._make, _ROW.iter_unpack(table))))

    def open_piece(self, place: Place, stored: bytes, offset: int = 0) -> bytes:
        """Return a piece out of the bytes that the pack has from `offset` on."""
        sealed = memoryview(stored)[place.offset - offset : place.end - offset]
        return self._decrypt(place.offset, sealed)

    def intact_among(self, places: Iterable[Place], stored: bytes) -> list[Place]:
        intact = []
        for place in places:
            with suppress(DamagedFile):
                self.open_piece(place, stored)
                intact.append(place)
        return intact

    def fingerprint(self, stored: bytes) -> bytes:
        """Return a GMAC of the whole pack, which is much faster than opening its pieces.

        Its nonce is always the same, so it must not leave the node.
        """
        return self._marker.encrypt(bytes(_NONCE_BYTES), b"", stored)

    def _places(self, offset: int, pieces: Iterable[Piece]) -> Iterator[Place]:
        for piece in pieces:
            yield Place(self._pack, offset, piece)
            offset += piece.size_bytes + TAG_BYTES

    def _encrypt(self, offset: int, plain: bytes) -> bytes:
        return self._cipher.encrypt(offset.to_bytes(_NONCE_BYTES), plain, None)

    def _decrypt(self, offset: int, sealed: memoryview) -> bytes:
        try:
            return self._cipher.decrypt(offset.to_bytes(_NONCE_BYTES), sealed, None)
        except InvalidTag:
            raise DamagedFile(self._pack) from None


def table_end(start: bytes) -> int:
    size_bytes = int.from_bytes(start[:_START_BYTES])
    return _START_BYTES + min(size_bytes, PIECES_MAX * _ROW.size + TAG_BYTES)


def whole_copies(places: Iterable[Place]) -> list[list[Place]]:
    """Return the copies of a body that lack no piece. Newer packs, whose names are greater, win."""
    by_copy: dict[object, dict[int, Place]] = defaultdict(dict)
    for place in sorted(places, reverse=True):
        attempt = place.piece.copy if place.piece.total > 1 else place.pack
        by_copy[attempt].setdefault(place.piece.number, place)
    copies = ([found[number] for number in sorted(found)] for found in by_copy.values())
    return [one for one in copies if len(one) == one[0].piece.total]


def adjacent(places: Iterable[Place], count_max: int) -> Iterator[list[Place]]:
    """Group the pieces that one request can read."""
    group: list[Place] = []
    for place in places:
        follows = group and (group[-1].pack, group[-1].end) == (place.pack, place.offset)
        if group and (not follows or len(group) == count_max):
            yield group
            group = []
        group.append(place)
    if group:
        yield group


def in_pieces(chunks: Iterable[bytes]) -> Iterator[bytes]:
    held: list[bytes] = []
    room = PIECE_BYTES
    for chunk in chunks:
        start = 0
        while len(chunk) - start >= room:
            yield b"".join([*held, chunk[start : start + room]])
            start, held, room = start + room, [], PIECE_BYTES
        if start < len(chunk):
            held.append(chunk[start:])
            room -= len(held[-1])
    if held:
        yield b"".join(held)
