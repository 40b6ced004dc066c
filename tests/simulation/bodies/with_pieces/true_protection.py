"""What some files survive, found by trying each failure. It shares no code with the census."""

from collections import Counter
from itertools import combinations, count
from typing import NamedTuple


class Found(NamedTuple):
    node: str
    disk: object
    piece: tuple[int, int]


def is_readable(files):
    different = Counter(k for k, _ in {file.piece for file in files})
    return any(found >= k for k, found in different.items())


def failures_to_lose(files, unit, limit=None):
    """Return how many of the unit `disk` or `node` must fail; it counts no further than `limit`."""
    units = {getattr(file, unit) for file in files}

    def survives(failed):
        return is_readable(file for file in files if getattr(file, unit) not in failed)

    return next(n for n in count() if n == limit or not all(map(survives, combinations(units, n))))


def protection(files, wanted):
    """Return the disks and the nodes that must fail, up to the `wanted` numbers of both."""
    return failures_to_lose(files, "disk", wanted[0]), failures_to_lose(files, "node", wanted[1])


def protection_of_best_form(files, wanted):
    """Copies and a code that are both incomplete may add up by chance. No step relies on that."""
    forms = ([f for f in files if f.piece[0] == k] for k in {file.piece[0] for file in files})
    return tuple(map(max, zip((0, 0), *(protection(one, wanted) for one in forms), strict=True)))
