"""Stores and reads the region's protection goal: how many disks and nodes may fail without loss.

The goal is kept in a *register*: a small named value that is replicated to every node of the
region, and for which the latest write normally wins. A person sets the goal, or `first_goal` takes
it from a node's settings.
"""

from dataclasses import asdict, dataclass

from replication.log import registers
from replication.log.writes.register_writes import write_register
from rs3gw.bodies.core.schemes import Goal
from rs3gw.common import cache, clock

# The name of the only register of this kind.
NAME = "region"


@dataclass(frozen=True, slots=True, kw_only=True)
class RecordedGoal(Goal):
    """A goal as the register stores it.

    Attributes:
        from_settings_at: When a node took the goal from its settings, in Unix seconds; None if a
            person has set the goal.
    """

    from_settings_at: float | None = None


def _outranks(ours: RecordedGoal | None, theirs: RecordedGoal | None) -> bool:
    """Return whether this node keeps its goal (`ours`) in spite of a later write (`theirs`).

    A goal from settings never replaces a person's goal, nor an earlier goal from settings. Its node
    wrote it only because that node knew of no goal yet.
    """
    if ours is None or theirs is None or theirs.from_settings_at is None:
        return False
    return ours.from_settings_at is None or ours.from_settings_at < theirs.from_settings_at


# Declares this kind of register. `apply` runs after a write, and `keeps` can reject a later write.
GOALS = registers.Kind(
    "protection_goal", RecordedGoal, apply=registers.invalidate_cache, keeps=_outranks
)


def read_uncached(name: str = NAME) -> Goal | None:
    """Read the goal from the database; None if no goal was set.

    A restore calls this directly, because the cache does not know the restored rows yet.
    """
    found = GOALS.read(name)
    if found is None:
        return None
    return Goal(disks=found.disks, nodes=found.nodes, copies_only=found.copies_only)


_read = cache.cached_until_changed(read_uncached)


def current() -> Goal | None:
    """Return the region's goal, from the cache; None until a goal has been set.

    A goal is never deleted, because objects may still be stored as erasure-coded pieces.
    """
    return _read(NAME)


def store(goal: Goal, *, author: str = "") -> None:
    """Store a goal that a person has set, and replicate it to the other nodes."""
    write_register(GOALS, NAME, RecordedGoal(**asdict(goal)), author=author)


def store_from_settings(goal: Goal) -> None:
    """Store a goal from this node's settings, which gives way to any goal that existed before."""
    write_register(GOALS, NAME, RecordedGoal(**asdict(goal), from_settings_at=clock.now()))
