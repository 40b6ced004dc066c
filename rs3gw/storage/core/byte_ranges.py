"""Finds the parts of a body that have not arrived yet."""

from collections.abc import Iterable

# The first byte, and the one after the last.
ByteRange = tuple[int, int]


def gaps(received: Iterable[ByteRange], size_bytes: int) -> list[ByteRange]:
    """Return in order what these ranges leave out of a body; they may overlap."""
    missing, position = [], 0
    for start, end in sorted([*received, (size_bytes, size_bytes)]):
        if position < start <= size_bytes:
            missing.append((position, start))
        position = max(position, start, end)
    return missing
