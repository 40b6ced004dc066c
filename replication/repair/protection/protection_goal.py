"""The register that says how many disks and nodes of the region may fail."""

from replication.bodies.core.schemes import Goal
from replication.log import registers
from replication.log.writes.register_writes import write_register
from rs3gw.common import cache

NAME = "region"
GOALS = registers.Kind("protection_goal", Goal, apply=registers.invalidate_cache)
_read = cache.cached_until_changed(GOALS.read)


def current() -> Goal | None:
    """Return None until a person has set one. It is never deleted: pieces may be left."""
    return _read(NAME)


def store(goal: Goal, *, author: str = "") -> None:
    write_register(GOALS, NAME, goal, author=author)
