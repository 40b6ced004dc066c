"""Sizes buffers by the number of long transfers in this process.

Large pieces make a single transfer fast. But a transfer keeps its latest piece while it waits for
its client, so thousands of them need small ones.
"""

from collections.abc import Callable
from typing import Any

# More transfers than this are a crowd.
FEW = 16
PIECE_BYTES_MIN = 32 * 1024
# For large bodies: each piece wakes several threads, which costs more than copying it.
PIECE_BYTES_MAX = 2**20
# The HTTP server adds and removes them.
transfers: set[object] = set()


def is_present() -> bool:
    return len(transfers) > FEW


def piece_bytes(usual_bytes: int, *, at_least: int = PIECE_BYTES_MIN) -> int:
    """Return how much of a body to read at once."""
    count = len(transfers)
    if count <= FEW:
        return usual_bytes
    # With few different sizes, freed memory can be used again.
    return max(min(at_least, usual_bytes), usual_bytes >> (count // FEW).bit_length())


def piece_reader(stream: Any) -> Callable[[int], bytes]:
    """Return a `read` for `wsgi.input` that may return less than it is asked for."""
    read: Callable[[int], bytes] = getattr(stream, "read_piece", stream.read)
    return read


def report_kept(stream: Any, size_bytes: int) -> None:
    """Tell the server how much of `wsgi.input` the caller keeps in memory; it limits the sum."""
    if hasattr(stream, "kept_bytes"):
        stream.kept_bytes = size_bytes
