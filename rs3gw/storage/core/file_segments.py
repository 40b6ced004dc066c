"""Turns an object's arriving bytes into the bytes of its files, a segment at a time.

A write never holds a large object in memory. A `Gatherer` collects about 2 MiB of arriving chunks,
and a `Cutter` turns them into a `Segment`: the next bytes of each file. The caller writes that
segment, and goes on with the next chunks. This module does no I/O.

A *body* is the stored bytes of an object, and its files are named after its SHA-256. The files are
whole copies (`k` = 1), or pieces of an erasure code of which any `k` restore the body. The type
`Piece` identifies a file of either kind. The type `Block` is just bytes or a `memoryview`.

For the erasure code, the body is cut into *stripes* of `k` blocks, and each stripe is encoded into
one block for each piece. A piece's file has a header, and then its blocks, each followed by a
checksum. `docs/internals/piece-format.md` describes the format.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from rs3gw.storage.core import erasure_code, pieces
from rs3gw.storage.core.block_sums import BlockHasher, BlockSums
from rs3gw.storage.core.pieces import BLOCK_BYTES, Block, Piece

# How many bytes of a body are in memory at once: 2 MiB and a small allowance. A body that is no
# larger is hashed before any of it is written.
SEGMENT_BYTES = 2 * 2**20 + 64 * 1024


@dataclass(frozen=True, slots=True)
class Ending:
    """The data that completes the files of a body, and is known only at the body's end.

    Attributes:
        sha256: The body's hash, which gives the files their names.
        headers: The final header of each piece whose initial header must be overwritten.
        sums: The checksums of the blocks of a whole copy; None for pieces, which contain theirs.
    """

    sha256: str
    headers: Mapping[Piece, bytes] = field(default_factory=dict)
    sums: BlockSums | None = None


@dataclass(frozen=True, slots=True)
class Segment:
    """The next bytes of each file of a body.

    Attributes:
        offset: Where these bytes begin in each file.
        size_bytes: How many bytes each file gets.
        data: The bytes for each file. Whole copies all refer to the same bytes.
        ending: Set in the last segment of a body, and None in all others.
    """

    offset: int
    size_bytes: int
    data: Mapping[Piece, Sequence[Block]]
    ending: Ending | None = None


class Cutter:
    """Makes the successive segments for some files of one body, which all have the same `k`.

    The checksums in a piece start from a *seed*, which is computed from the file's name and the
    body's size. But the name contains the body's hash, which may be known only at the body's end,
    and so may the size. The cutter then uses a provisional seed for all blocks. The `Ending` has a
    new header that records this seed, so no block must be written again.

    Args:
        name: The body's hash if it is known; otherwise a text that no other write uses, which takes
            the place of the hash in the provisional seed.
        expected_bytes: The body's size; 0 if it is not known.
    """

    def __init__(self, files: Collection[Piece], name: str, expected_bytes: int) -> None:
        self.files = sorted(files)
        # Any of the files would give the same `k`.
        self.k = min(files).k
        self._expected_bytes = expected_bytes
        coded_pieces = self.files if self.k > 1 else ()
        self._seeds = {
            piece: pieces.seed_of(piece.file_name(name), expected_bytes) for piece in coded_pieces
        }
        self._copy_sums = BlockHasher()
        self._stripes = StripeBuffer(self.k)
        # How far the cutter has got: in each file, in the body, and in stripes.
        self._offset = 0
        self._body_bytes = 0
        self._stripe_count = 0

    def cut(self, chunks: Sequence[Block], sha256: str = "") -> Segment:
        """Return the segment for the body's next chunks.

        Args:
            sha256: The body's hash. Pass it only with the last chunks, because it ends the body.

        Raises:
            CodeBroken: The computed parity would not restore these bytes.
        """
        self._body_bytes += sum(map(len, chunks))
        is_last = bool(sha256)
        data = self._copy(chunks) if self.k == 1 else self._code(chunks, is_last=is_last)
        # All files get the same number of bytes, so any of them tells the segment's size.
        any_file = self.files[0]
        size_bytes = sum(map(len, data[any_file]))
        offset = self._offset
        self._offset += size_bytes
        return Segment(offset, size_bytes, data, self._ending(sha256) if is_last else None)

    def _copy(self, chunks: Sequence[Block]) -> Mapping[Piece, Sequence[Block]]:
        """Return the chunks as the data of every whole copy, and update the copies' checksums."""
        for chunk in chunks:
            self._copy_sums.update(chunk)
        return dict.fromkeys(self.files, chunks)

    def _code(self, chunks: Sequence[Block], *, is_last: bool) -> Mapping[Piece, Sequence[Block]]:
        """Encode the complete stripes, and return each piece's blocks with their checksums."""
        # Only the first segment begins with the header.
        header = [self._initial_header] if self._offset == 0 else []
        data: dict[Piece, list[Block]] = {piece: [*header] for piece in self.files}
        piece_numbers = [piece.number for piece in self.files]
        for stripe in self._stripes.take(chunks, is_last=is_last):
            blocks = erasure_code.encode_checked(self.k, stripe, piece_numbers)
            for piece, seed in self._seeds.items():
                block = blocks[piece.number]
                data[piece] += [block, pieces.block_sum(seed, self._stripe_count, block)]
            self._stripe_count += 1
        return data

    @property
    def _initial_header(self) -> bytes:
        """The header written first to each piece; it stays if hash and size were known."""
        return pieces.HEADER.pack(pieces.MAGIC, self._expected_bytes)

    def _ending(self, sha256: str) -> Ending:
        """Return the ending: the checksums of a whole copy, or the changed headers of pieces."""
        if self.k == 1:
            return Ending(sha256, sums=self._copy_sums.result())
        final_headers = {
            piece: pieces.header_for(piece.file_name(sha256), self._body_bytes, seed)
            for piece, seed in self._seeds.items()
        }
        changed_headers = {
            piece: header
            for piece, header in final_headers.items()
            if header != self._initial_header
        }
        return Ending(sha256, headers=changed_headers)


class StripeBuffer:
    """Regroups chunks of any size into stripes of `k` blocks each."""

    def __init__(self, k: int) -> None:
        self._stripe_bytes = k * BLOCK_BYTES
        # The bytes of the unfinished stripe, and how many bytes that stripe still lacks.
        self._parts: list[memoryview] = []
        self._missing_bytes = self._stripe_bytes

    def take(self, chunks: Iterable[Block], *, is_last: bool) -> Iterator[bytes]:
        """Yield each stripe that these chunks complete, and keep the rest for the next call.

        With `is_last`, the rest is yielded too, as a shorter stripe.
        """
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
    """Collects arriving chunks into groups of at most one segment.

    Args:
        bytes_max: How many bytes the gatherer may hold while it waits for the next chunk. With 0,
            each chunk is passed on at once, which saves memory when many writes are running.

    Attributes:
        rest: The chunks that were not yielded yet. At the body's end they are its last segment,
            which may be empty.
        size_bytes: How many bytes were added in all.
    """

    def __init__(self, bytes_max: int = SEGMENT_BYTES) -> None:
        self._bytes_max = bytes_max
        self.rest: list[Block] = []
        self._rest_bytes = 0
        self.size_bytes = 0

    def add(self, chunk: bytes) -> Iterator[list[Block]]:
        """Add a chunk, and yield each group of chunks that is now full.

        This is a generator, so the chunk is added only as the caller iterates, up to the end.
        """
        self.size_bytes += len(chunk)
        # A chunk that is larger than a segment is split, without copying it.
        for start in range(0, len(chunk), SEGMENT_BYTES):
            part = memoryview(chunk)[start : start + SEGMENT_BYTES]
            if self.rest and self._rest_bytes + len(part) > self._bytes_max:
                yield self._take()
            self.rest.append(part)
            self._rest_bytes += len(part)
        # With a small `bytes_max`, even a single part can be too much to hold.
        if self._rest_bytes > self._bytes_max:
            yield self._take()

    def _take(self) -> list[Block]:
        """Remove and return the chunks that were collected so far."""
        taken = self.rest
        self.rest, self._rest_bytes = [], 0
        return taken
