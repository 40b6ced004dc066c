"""The releases of rs3gw in order. A node announces its level, and works beside the one before.

A feature that other nodes must know asks for its level: `nodes_below(Level.V0_7_0)`. Code that
only an older neighbour needs names the level that it serves, by `fallback_for`. When a new level
moves `OLDEST_NEIGHBOUR`, `tests/project/test_release_window.py` lists what has to go.

Stored data knows no such window: what any release has written must open.
"""

from collections.abc import Callable
from enum import IntEnum


class Level(IntEnum):
    """A release. Its number is also that of the data format that it writes."""

    V0_1_0 = 1
    V0_2_0_319FD02 = 2
    V0_2_0_1901A5E7 = 3
    V0_2_0_807D75D1 = 4
    V0_3_0 = 5
    V0_4_0 = 6
    V0_5_0 = 7
    V0_6_0 = 8
    V0_7_0 = 9

    @property
    def release(self) -> str:
        """Its name in the changelog, such as "0.3.0" or "0.2.0, build 807d75d1"."""
        parts = self.name.lower().removeprefix("v").split("_")
        return ", build ".join([".".join(parts[:3]), *parts[3:]])


CURRENT = max(Level)
OLDEST_NEIGHBOUR = Level(CURRENT - 1)


def fallback_for[T](level: Level) -> Callable[[T], T]:
    """Mark a function or a class that exists only for running nodes of this level."""
    return lambda marked: marked
