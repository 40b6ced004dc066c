"""The names and the format of pieces; `docs/internals/piece-format.md` describes both.

Any `k` different pieces give a body, and the bytes of a piece follow from its name. With k = 1, a
piece is a whole copy: its number only tells the copies of one node apart.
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
    k: int
    number: int

    def __str__(self) -> str:
        return f"{self.k}.{self.number}"

    @classmethod
    def parse(cls, text: str) -> "Piece":
        k, number = text.split(".")
        return cls(int(k), int(number))

    def file_name(self, sha256: str) -> str:
        return sha256 if self == WHOLE else f"{sha256}.{self}"


# A node's first whole copy.
WHOLE = Piece(1, 0)


class PieceDamaged(ValueError):
    pass


def is_file_name(name: str) -> bool:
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
    return piece_of(file_name).k > 1


def are_enough(found: Iterable[Piece]) -> bool:
    """Return whether these pieces of a body give it."""
    return any(count >= k for k, count in Counter(piece.k for piece in set(found)).items())


class Stripes(NamedTuple):
    """How a body is cut. Each stripe gives one block to each piece; the last may be shorter."""

    k: int
    body_bytes: int

    @property
    def all(self) -> range:
        return self.covering(0, self.body_bytes)

    def covering(self, start: int, length: int) -> range:
        step = self.k * BLOCK_BYTES
        return range(start // step, -(-(start + length) // step))

    def start_of(self, stripe: int) -> int:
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
    """Return the value with which the checksums of a piece begin, if its header is plain."""
    return crc(f"{file_name} {body_bytes} ".encode())


def header_for(file_name: str, body_bytes: int, seed: int) -> bytes:
    """Return the header of a piece whose checksums began with this seed.

    A writer that streams knows the name only at the end. The header then ties its seed to the name.
    """
    return HEADER.pack(MAGIC ^ seed ^ seed_of(file_name, body_bytes), body_bytes)


def seed_in(header: bytes, file_name: str, body_bytes: int) -> int:
    first_word: int = HEADER.unpack(header.ljust(HEADER.size))[0]
    return first_word ^ MAGIC ^ seed_of(file_name, body_bytes)


def block_sum(seed: int, stripe: int, block: Block) -> bytes:
    """The sum covers seed and position, so a block of another piece or place counts as damage."""
    return crc(block, crc(b"%d\n" % stripe, seed)).to_bytes(SUM_BYTES, "little")


def split_blocks(
    file_name: str, body_bytes: int, stripes: range, data: bytes, seed: int | None = None
) -> list[Block]:
    """Return the blocks in a part of a piece's file; raises `PieceDamaged`.

    The sums of a whole copy are not in its file, so its node has to check them.

    Args:
        seed: That of the file's header; by default, that of a plain header.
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
    """Return checked blocks as a file with a plain header has them; that is how nodes send them."""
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
