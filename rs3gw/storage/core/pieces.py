"""The names and the file format of the pieces of a body; see `docs/internals/piece-format.md`.

A *body* is the stored bytes of an object, named by their SHA-256. An erasure code turns a body into
*pieces*. Any `k` different pieces restore the body, and the bytes of a piece follow from its name.
With k = 1, a piece is a whole copy, and its number only tells the copies on one node apart.

A body is cut into *stripes*, and each stripe gives one *block* to each piece. The file of a coded
piece has a header, and then each block followed by its checksum.
"""

import re
import struct
from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from rs3gw.storage.core.block_sums import crc

HASH_CHARS = 64
K_MAX = 4
PARITY_MAX = 8
# Smaller bodies are kept as whole copies: pieces would save little, and cost k seeks to read.
CODED_BYTES_MIN = 512 * 1024
BLOCK_BYTES = 256 * 1024
MAGIC = int.from_bytes(b"rs3gwp1\n", "little")
HEADER = struct.Struct("<QQ")
SUM_BYTES = 8
_FILE_NAME = re.compile(r"[0-9a-f]{64}(\.1\.[1-9][0-9]?|\.[2-4]\.(1[01]|[0-9]))?")
# The name of each file of a body is the body's hash, alone or followed by a suffix such as ".4.2".
# In any collation, all these names sort before the hash followed by this letter, and the names of
# the next body sort after it. So one range of an index finds all files of a body.
AFTER_ALL_SUFFIXES = "z"
Block = bytes | memoryview


class Piece(NamedTuple):
    """Identifies one of the files of a body.

    Attributes:
        k: How many different pieces restore the body; 1 for a whole copy.
        number: The position of the piece in the erasure code, or the number of the copy.
    """

    k: int
    number: int

    def __str__(self) -> str:
        return f"{self.k}.{self.number}"

    @classmethod
    def parse(cls, text: str) -> Piece:
        k, number = text.split(".")
        return cls(int(k), int(number))

    def file_name(self, sha256: str) -> str:
        """Return the name of this piece's file, for the body with this hash."""
        return sha256 if self == WHOLE else f"{sha256}.{self}"


# A node's first whole copy.
WHOLE = Piece(1, 0)


class PieceDamaged(ValueError):
    """The file of a piece has the wrong size, or does not match its checksums."""


def is_file_name(name: str) -> bool:
    """Return whether a text is a valid name for a whole copy or a piece of a body."""
    return _FILE_NAME.fullmatch(name) is not None


def hash_of(file_name: str) -> str:
    return file_name[:HASH_CHARS]


def piece_of(file_name: str) -> Piece:
    return Piece.parse(file_name[HASH_CHARS + 1 :]) if len(file_name) > HASH_CHARS else WHOLE


def after_files_of(sha256: str) -> str:
    """Return a text that sorts after the names of all files of a body, and before the next body."""
    return sha256 + AFTER_ALL_SUFFIXES


def name_range(sha256: str) -> tuple[str, str]:
    """Return the two bounds between which the names of all files of a body sort."""
    return sha256, after_files_of(sha256)


def sql_after_files_of(hash_sql: str) -> str:
    """Return `after_files_of` as SQL, for the body whose hash is the SQL expression `hash_sql`."""
    return f"{hash_sql} || '{AFTER_ALL_SUFFIXES}'"


def sql_is_file_of(hash_sql: str) -> str:
    """Return the SQL condition that the column `sha256` names any file of a body.

    Args:
        hash_sql: An SQL expression for the body's hash, such as the name of another column.
    """
    return f"sha256 BETWEEN {hash_sql} AND {sql_after_files_of(hash_sql)}"


def is_coded(file_name: str) -> bool:
    """Return whether a file is a piece of an erasure code, and not a whole copy."""
    return piece_of(file_name).k > 1


def are_enough(found: Iterable[Piece]) -> bool:
    """Return whether these pieces of a body are enough to restore it."""
    return any(count >= k for k, count in Counter(piece.k for piece in set(found)).items())


class Stripes(NamedTuple):
    """How a body is cut. Each stripe gives one block to each piece; the last may be shorter."""

    k: int
    body_bytes: int

    @property
    def all(self) -> range:
        """The numbers of all stripes of the body."""
        return self.covering(0, self.body_bytes)

    def covering(self, start: int, length: int) -> range:
        """Return the numbers of the stripes that hold `length` bytes from `start` on."""
        step = self.k * BLOCK_BYTES
        return range(start // step, -(-(start + length) // step))

    def start_of(self, stripe: int) -> int:
        """Return the offset in the body at which a stripe begins."""
        return min(self.body_bytes, stripe * self.k * BLOCK_BYTES)

    def stripe_bytes(self, stripe: int) -> int:
        return self.start_of(stripe + 1) - self.start_of(stripe)

    def block_bytes(self, stripe: int) -> int:
        return -(-self.stripe_bytes(stripe) // self.k)

    def file_offset(self, stripe: int) -> int:
        """Return where the block of a stripe begins in the file of a piece."""
        data_bytes = -(-self.start_of(stripe) // self.k)
        return data_bytes if self.k == 1 else HEADER.size + data_bytes + stripe * SUM_BYTES

    @property
    def file_bytes(self) -> int:
        """The size of the file of one piece, with its header and checksums."""
        return self.file_offset(len(self.all))

    def slices(self, stripe: int, start: int, end: int) -> dict[int, slice]:
        """Return what each data piece's block has of the body's bytes from `start` to `end`."""
        size_bytes = self.block_bytes(stripe)
        starts = (self.start_of(stripe) + number * size_bytes for number in range(self.k))
        return {
            number: slice(max(0, start - first), min(size_bytes, end - first))
            for number, first in enumerate(starts)
            if first < end and start < first + size_bytes
        }


def stripes_of(file_name: str, body_bytes: int) -> Stripes:
    return Stripes(piece_of(file_name).k, body_bytes)


def seed_of(file_name: str, body_bytes: int) -> int:
    """Return the *plain* seed of a piece, which follows from its name and its body's size.

    A seed is the start value of the checksums of all blocks of a piece.
    """
    return crc(f"{file_name} {body_bytes} ".encode())


def header_for(file_name: str, body_bytes: int, seed: int) -> bytes:
    """Return the header for a piece whose checksums were computed with this seed.

    A writer that streams learns the file's name only at the end, so it cannot use the plain seed.
    The header then records the seed that it used, combined with the plain seed.
    """
    return HEADER.pack(MAGIC ^ seed ^ seed_of(file_name, body_bytes), body_bytes)


def seed_in(header: bytes, file_name: str, body_bytes: int) -> int:
    """Return the seed that `header_for` has recorded in a header."""
    first_word: int = HEADER.unpack(header.ljust(HEADER.size))[0]
    return first_word ^ MAGIC ^ seed_of(file_name, body_bytes)


def block_sum(seed: int, stripe: int, block: Block) -> bytes:
    """Return the checksum of a block, as it is stored in the file.

    The checksum covers the seed and the stripe's number, so a block from another piece or another
    position counts as damage.
    """
    return crc(block, crc(b"%d\n" % stripe, seed)).to_bytes(SUM_BYTES, "little")


def split_blocks(
    file_name: str, body_bytes: int, stripes: range, data: bytes, seed: int | None = None
) -> list[Block]:
    """Return the blocks in a part of a piece's file; raises `PieceDamaged`.

    The sums of a whole copy are not in its file, so its node has to check them.

    Args:
        seed: The seed in the file's header; by default, the plain seed.
    """
    layout, blocks = stripes_of(file_name, body_bytes), list[Block]()
    first = layout.file_offset(stripes.start)
    if len(data) != layout.file_offset(stripes.stop) - first:
        raise PieceDamaged("it has the wrong size")
    seed = seed_of(file_name, body_bytes) if seed is None else seed
    for stripe in stripes:
        start = layout.file_offset(stripe) - first
        end = start + layout.block_bytes(stripe)
        block, stored_sum = memoryview(data)[start:end], data[end : end + SUM_BYTES]
        if layout.k > 1 and stored_sum != block_sum(seed, stripe, block):
            raise PieceDamaged(f"its block {stripe} does not match its checksum")
        blocks.append(block)
    return blocks


def with_plain_sums(
    file_name: str, body_bytes: int, stripes: range, blocks: Iterable[Block]
) -> bytes:
    """Join checked blocks, each with its checksum for the plain seed, as nodes send them."""
    if not is_coded(file_name):
        return b"".join(blocks)
    seed = seed_of(file_name, body_bytes)
    pairs = zip(stripes, blocks, strict=True)
    return b"".join(part for n, block in pairs for part in (block, block_sum(seed, n, block)))


def body_size(file_name: str, header: bytes, file_bytes: int) -> int:
    """Return the size of the body by the header of a coded piece; raises `PieceDamaged`."""
    body_bytes: int = HEADER.unpack(header.ljust(HEADER.size))[1]
    if not body_bytes:
        raise PieceDamaged("its header is damaged")
    if stripes_of(file_name, body_bytes).file_bytes != file_bytes:
        raise PieceDamaged("it has the wrong size")
    return body_bytes
