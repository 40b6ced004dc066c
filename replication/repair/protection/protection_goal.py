"""The register that says how many disks and nodes of the region may fail."""

from dataclasses import asdict, dataclass

from replication.log import registers
from replication.log.writes.register_writes import write_register
from rs3gw.bodies.core.schemes import Goal
from rs3gw.common import cache, clock

NAME = "region"


@dataclass(frozen=True, slots=True, kw_only=True)
class RecordedGoal(Goal):
    """`from_settings_at` is when a node took it from its settings; None if a person has set it."""

    from_settings_at: float | None = None


def _outranks(ours: RecordedGoal | None, theirs: RecordedGoal | None) -> bool:
    """A goal from settings never replaces one that was there, even if its node knew of none."""
    if ours is None or theirs is None or theirs.from_settings_at is None:
        return False
    return ours.from_settings_at is None or ours.from_settings_at < theirs.from_settings_at


GOALS = registers.Kind(
    "protection_goal", RecordedGoal, apply=registers.invalidate_cache, keeps=_outranks
)


def read_uncached(name: str = NAME) -> Goal | None:
    """For a restore, whose rows the cache does not know yet."""
    found = GOALS.read(name)
    return found and Goal(disks=found.disks, nodes=found.nodes, copies_only=found.copies_only)


_read = cache.cached_until_changed(read_uncached)


def current() -> Goal | None:
    """Return None until one was set. It is never deleted: pieces may be left."""
    return _read(NAME)


def store(goal: Goal, *, author: str = "") -> None:
    write_register(GOALS, NAME, RecordedGoal(**asdict(goal)), author=author)


def store_from_settings(goal: Goal) -> None:
    write_register(GOALS, NAME, RecordedGoal(**asdict(goal), from_settings_at=clock.now()))
