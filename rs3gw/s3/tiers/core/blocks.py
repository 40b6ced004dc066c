"""The format of a body at an endpoint: blocks, each followed by its hash.

The hash covers the body's name and the block's number, so any range can be checked by itself.
"""

import hashlib
from collections.abc import Iterable, Iterator

BLOCK_BYTES = 64 * 1024
HASH_BYTES = 32
FRAME_BYTES = BLOCK_BYTES + HASH_BYTES


class DamagedCopy(ValueError):
    """Bytes are missing, or do not match their hash."""


def stored_size(size_bytes: int) -> int:
    return size_bytes + -(-size_bytes // BLOCK_BYTES) * HASH_BYTES


def stored_range(size_bytes: int, start: int, length: int) -> tuple[int, int]:
    """Return the first and the last stored byte that a range of a body needs."""
    end = -(-(start + length) // BLOCK_BYTES) * FRAME_BYTES
    return start // BLOCK_BYTES * FRAME_BYTES, min(end, stored_size(size_bytes)) - 1


def rechunk(chunks: Iterable[bytes], size_bytes: int) -> Iterator[bytes]:
    """Cut bytes into pieces of one size; the last one comes only after `chunks` has ended."""
    rest = bytearray()
    for chunk in chunks:
        rest += chunk
        while len(rest) > size_bytes:
            yield bytes(rest[:size_bytes])
            del rest[:size_bytes]
    if rest:
        yield bytes(rest)


def encode(chunks: Iterable[bytes], sha256: str) -> Iterator[bytes]:
    """Yield a body as it is stored; raise `DamagedCopy` at the end if it has another hash."""
    whole = hashlib.sha256()
    for number, block in enumerate(rechunk(chunks, BLOCK_BYTES)):
        whole.update(block)
        yield block + _hash(sha256, number, block)
    if whole.hexdigest() != sha256:
        raise DamagedCopy("its bytes do not match its hash")


def decode(chunks: Iterable[bytes], sha256: str, start: int, length: int) -> Iterator[bytes]:
    """Yield a range from its `stored_range`; raise `DamagedCopy` before any wrong byte."""
    first, skipped = divmod(start, BLOCK_BYTES)
    for number, frame in enumerate(rechunk(chunks, FRAME_BYTES), first):
        block = frame[:-HASH_BYTES]
        if _hash(sha256, number, block) != frame[-HASH_BYTES:]:
            raise DamagedCopy(f"block {number} does not match its hash")
        wanted = block[skipped : skipped + length]
        skipped, length = 0, length - len(wanted)
        yield wanted
        if not length:
            return
    raise DamagedCopy("it ends early")


def _hash(sha256: str, number: int, block: bytes) -> bytes:
    return hashlib.sha256(f"{sha256} {number} ".encode() + block).digest()
