"""The other instances of this region that have made backups at its destinations."""

from collections.abc import Iterable

from replication.regions.agreed import region_instance
from rs3gw.backup_status import node_backups
from rs3gw.backup_status.core import backup_lines
from rs3gw.backup_status.core.backup_lines import LINE_CHARS
from rs3gw.backup_status.core.backup_plans import DAY_SECONDS, Schedule
from rs3gw.common import clock
from rs3gw.common.commit_detection import cached_while_quiet

_own = cached_while_quiet(region_instance.own)


def own_line() -> str:
    return _own().id[:LINE_CHARS]


def ends(schedule: Schedule) -> dict[str, float]:
    """Return the lines that this instance has replaced, each with the time when it ended."""
    own = _own()
    found = {earlier[:LINE_CHARS]: own.begun_ms / 1000 for earlier in own.earlier}
    for one in schedule.ended_lines:
        found[one.line] = max(one.until, found.get(one.line, 0))
    return found


def last_backups(schedule: Schedule) -> list[str]:
    """Return the newest backup of each other instance."""
    names = [name for one in node_backups.reports_of(schedule) for name in one.last_of_lines]
    for source in node_backups.sources():
        if source.schedule_id == schedule.id and source.is_at(schedule):
            names += last_of_lines(source.backups)
    last = backup_lines.last_of_each(names)
    return [name for line, name in last.items() if line != own_line()]


def rivals(schedule: Schedule, names: Iterable[str] = ()) -> list[str]:
    """Return those of them, and of `names`, that were made while this instance was running too."""
    known = *last_backups(schedule), *last_of_lines(names)
    return backup_lines.rivals(known, own_line(), ends(schedule), _own().begun_ms / 1000)


def describe(schedule: Schedule, last_names: Iterable[str]) -> str:
    """Say which instance this is, and when others made these backups."""
    sentences = [f"This is {backup_lines.describe(own_line())}."]
    for name in last_names:
        maker = backup_lines.describe(backup_lines.line_of(name)).capitalize()
        at = backup_lines.moment_of(name)
        sentences.append(f"{maker} last backed up to {schedule.destination} at {at:%F %T} UTC.")
    return " ".join(sentences)


def last_of_lines(names: Iterable[str]) -> tuple[str, ...]:
    """Return the newest of each line. One of a clock that was far ahead is no sign of life."""
    dated = (name for name in names if backup_lines.time_of(name) < clock.now() + DAY_SECONDS)
    return tuple(backup_lines.last_of_each(dated).values())
