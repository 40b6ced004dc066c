"""A set of body names that takes eight bytes for each."""

from bisect import bisect_left
from collections.abc import Iterable
from mmap import mmap

WIDTH = 8


def pack(names: Iterable[str]) -> bytes:
    """Return the sorted beginnings of SHA-256 hashes in hex; other names are left out."""
    groups = [bytearray() for _ in range(256)]
    for start in filter(None, map(_start_of, names)):
        groups[start[0]] += start
    return b"".join(
        b"".join(sorted({group[at : at + WIDTH] for at in range(0, len(group), WIDTH)}))
        for group in map(bytes, groups)
    )


def contains(packed: bytes | mmap, name: str) -> bool:
    """Return whether a name was packed, or, once in billions, one that begins like it."""
    start, places = _start_of(name), range(0, len(packed), WIDTH)
    at = WIDTH * bisect_left(places, start, key=lambda place: packed[place : place + WIDTH])
    return bool(start) and packed[at : at + WIDTH] == start


def _start_of(name: str) -> bytes:
    try:
        start = bytes.fromhex(name[: 2 * WIDTH])
    except ValueError:
        return b""
    return start if len(start) == WIDTH else b""
