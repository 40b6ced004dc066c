"""Stores and reads the region's protection goal: how many disks and nodes may fail without loss.

The goal is kept in a *register*: a small named value that is replicated to every node of the
region, and for which the latest write normally wins. A person sets the goal, or the module
`first_goal` takes it from a node's settings or gives the default.
"""

from dataclasses import asdict, dataclass

from replication.log import registers
from replication.log.writes.register_writes import write_register
from rs3gw.bodies.core.schemes import Goal
from rs3gw.common import cache, clock

# The register that has the goal.
NAME = "region"
# A register that exists if the region is to get no default goal. Its value means nothing.
DECLINED = "default-declined"
# Of two goals from settings, the earlier one wins. The default gets this time in the far future, so
# it gives way to any other goal, even on a node whose release knows no default.
DEFAULT_AT = 2.0**40


@dataclass(frozen=True, slots=True, kw_only=True)
class RecordedGoal(Goal):
    """A goal as the register stores it.

    Attributes:
        from_settings_at: When a node took the goal from its settings, in Unix seconds; None if a
            person has set the goal, and `DEFAULT_AT` for the default.
    """

    from_settings_at: float | None = None


def _outranks(ours: RecordedGoal | None, theirs: RecordedGoal | None) -> bool:
    """Return whether this node keeps its goal (`ours`) in spite of a later write (`theirs`).

    A goal from settings never replaces a person's goal, nor an earlier goal from settings. Its node
    wrote it only because that node knew of no goal yet.
    """
    if ours is None or theirs is None:
        # One side has no goal, so the later write wins as usual.
        return False
    if theirs.from_settings_at is None:
        # A person has set the later goal.
        return False
    if ours.from_settings_at is None:
        # A person has set our goal, and the later one is only from settings.
        return True
    return ours.from_settings_at < theirs.from_settings_at


# Declares this kind of register. `apply` runs after a write, and here invalidates the cache behind
# `current`. If `keeps` returns True, the stored goal stays although a later write has arrived.
GOALS = registers.Kind(
    "protection_goal", RecordedGoal, apply=registers.invalidate_cache, keeps=_outranks
)


def read_uncached(name: str = NAME) -> Goal | None:
    """Read the goal from the database; None if no goal was set.

    A restore calls this directly, because the cache does not know the restored rows yet.
    """
    recorded = GOALS.read(name)
    if recorded is None:
        return None
    # Return a plain `Goal`, so that equal goals compare as equal wherever they came from.
    return Goal(disks=recorded.disks, nodes=recorded.nodes, copies_only=recorded.copies_only)


def _read_origin(name: str) -> float | None:
    recorded = GOALS.read(name)
    return recorded.from_settings_at if recorded else None


_read_cached = cache.cached_until_changed(read_uncached)
_origin = cache.cached_until_changed(_read_origin)


def current() -> Goal | None:
    """Return the region's goal, from the cache; None until a goal has been set.

    A goal is never deleted, because objects may still be stored as erasure-coded pieces.
    """
    return _read_cached(NAME)


def is_chosen() -> bool:
    """Return whether the region has a goal from a person or from settings."""
    return current() is not None and _origin(NAME) != DEFAULT_AT


def is_default_declined() -> bool:
    """Return whether somebody has chosen that the replication factor alone protects objects."""
    return _read_cached(DECLINED) is not None


def decline_default() -> None:
    write_register(GOALS, DECLINED, RecordedGoal())


def store_default(goal: Goal) -> None:
    """Store the default goal, which gives way to any other, whether earlier or later."""
    write_register(GOALS, NAME, RecordedGoal(**asdict(goal), from_settings_at=DEFAULT_AT))


def store(goal: Goal, *, author: str = "") -> None:
    """Store a goal that a person has set, and replicate it to the other nodes."""
    write_register(GOALS, NAME, RecordedGoal(**asdict(goal)), author=author)


def store_from_settings(goal: Goal) -> None:
    """Store a goal from this node's settings, which gives way to any goal chosen before."""
    write_register(GOALS, NAME, RecordedGoal(**asdict(goal), from_settings_at=clock.now()))
