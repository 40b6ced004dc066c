"""Turns the bytes of a body into those of its files, a segment at a time and in one pass."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from rs3gw.storage.core import erasure_code, pieces
from rs3gw.storage.core.block_sums import BlockHasher, BlockSums
from rs3gw.storage.core.pieces import BLOCK_BYTES, Block, Piece

# So much of a body is in memory at once. A body that is no larger is hashed before it is written.
SEGMENT_BYTES = 2 * 2**20 + 64 * 1024


@dataclass(frozen=True, slots=True)
class Ending:
    """What is known about the files only at the end of their body.

    Attributes:
        headers: Replace those with which these pieces began.
        sums: Those of a whole copy.
    """

    sha256: str
    headers: Mapping[Piece, bytes] = field(default_factory=dict)
    sums: BlockSums | None = None


@dataclass(frozen=True, slots=True)
class Segment:
    """The next `size_bytes` of each file, from `offset` on. Whole copies share their `data`."""

    offset: int
    size_bytes: int
    data: Mapping[Piece, Sequence[Block]]
    ending: Ending | None = None


class Cutter:
    """Makes the segments of some files that have the same k.

    Args:
        name: The body's hash if it is known; otherwise a text that no other write has.
        expected_bytes: The body's size; 0 if it is not known.
    """

    def __init__(self, files: Collection[Piece], name: str, expected_bytes: int) -> None:
        self.files, self.k = sorted(files), min(files).k
        self._expected_bytes = expected_bytes
        coded = self.files if self.k > 1 else ()
        self._seeds = {one: pieces.seed_of(one.file_name(name), expected_bytes) for one in coded}
        self._copy_sums = BlockHasher()
        self._stripes = StripeBuffer(self.k)
        self._offset = self._body_bytes = self._stripe_count = 0

    def cut(self, chunks: Sequence[Block], sha256: str = "") -> Segment:
        """Return the segment for the next bytes; with `sha256`, they are the last ones.

        Raises:
            CodeBroken: The parity would not give these bytes back.
        """
        self._body_bytes += sum(map(len, chunks))
        data = self._copy(chunks) if self.k == 1 else self._code(chunks, is_last=bool(sha256))
        offset, size_bytes = self._offset, sum(map(len, data[self.files[0]]))
        self._offset += size_bytes
        return Segment(offset, size_bytes, data, self._ending(sha256) if sha256 else None)

    def _copy(self, chunks: Sequence[Block]) -> Mapping[Piece, Sequence[Block]]:
        for chunk in chunks:
            self._copy_sums.update(chunk)
        return dict.fromkeys(self.files, chunks)

    def _code(self, chunks: Sequence[Block], *, is_last: bool) -> Mapping[Piece, Sequence[Block]]:
        start = [] if self._offset else [self._plain_header]
        data: dict[Piece, list[Block]] = {piece: [*start] for piece in self.files}
        numbers = [piece.number for piece in self.files]
        for stripe in self._stripes.take(chunks, is_last=is_last):
            blocks = erasure_code.encode_checked(self.k, stripe, numbers)
            for piece, seed in self._seeds.items():
                block = blocks[piece.number]
                data[piece] += block, pieces.block_sum(seed, self._stripe_count, block)
            self._stripe_count += 1
        return data

    @property
    def _plain_header(self) -> bytes:
        return pieces.HEADER.pack(pieces.MAGIC, self._expected_bytes)

    def _ending(self, sha256: str) -> Ending:
        if self.k == 1:
            return Ending(sha256, sums=self._copy_sums.result())
        headers = {
            piece: pieces.header_for(piece.file_name(sha256), self._body_bytes, seed)
            for piece, seed in self._seeds.items()
        }
        return Ending(sha256, {p: one for p, one in headers.items() if one != self._plain_header})


class StripeBuffer:
    """Cuts chunks of any sizes into stripes, and keeps the rest for the next call."""

    def __init__(self, k: int) -> None:
        self._stripe_bytes = self._missing_bytes = k * BLOCK_BYTES
        self._parts: list[memoryview] = []

    def take(self, chunks: Iterable[Block], *, is_last: bool) -> Iterator[bytes]:
        for chunk in chunks:
            rest = memoryview(chunk)
            while len(rest) >= self._missing_bytes:
                stripe = b"".join([*self._parts, rest[: self._missing_bytes]])
                rest = rest[self._missing_bytes :]
                self._parts, self._missing_bytes = [], self._stripe_bytes
                yield stripe
            if rest:
                self._parts.append(rest)
                self._missing_bytes -= len(rest)
        if is_last and self._parts:
            yield b"".join(self._parts)


class Gatherer:
    """Collects chunks until they would exceed a segment. `rest` has those that were not given out.

    Args:
        bytes_max: What it may keep while it waits for the next chunk.
    """

    def __init__(self, bytes_max: int = SEGMENT_BYTES) -> None:
        self._bytes_max, self._rest_bytes = bytes_max, 0
        self.rest: list[Block] = []
        self.size_bytes = 0

    def add(self, chunk: bytes) -> Iterator[list[Block]]:
        """Yield the chunks of each segment that is due now."""
        self.size_bytes += len(chunk)
        starts = range(0, len(chunk), SEGMENT_BYTES)
        for part in (memoryview(chunk)[start : start + SEGMENT_BYTES] for start in starts):
            if self.rest and self._rest_bytes + len(part) > self._bytes_max:
                yield self._take()
            self.rest.append(part)
            self._rest_bytes += len(part)
        if self._rest_bytes > self._bytes_max:
            yield self._take()

    def _take(self) -> list[Block]:
        taken, self.rest, self._rest_bytes = self.rest, [], 0
        return taken
