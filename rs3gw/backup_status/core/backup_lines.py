"""The backups of one instance of a region are a line. A file's name says its time and its line."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime

LINE_CHARS = 8
# Ends a name before its suffix. A region that was never restored has none.
LINE_PATTERN = rf"(?:-i([0-9a-f]{{{LINE_CHARS}}}))?"
TIME_PATTERN = "[0-9]{8}T[0-9]{6}Z"


@dataclass(frozen=True, slots=True, kw_only=True)
class EndedLine:
    """A person has said that another instance has ended, and ran only `until` then.

    Attributes:
        expires: Its backups up to then expire like this instance's own.
    """

    line: str
    until: float
    expires: bool = False


def name_ending(line: str) -> str:
    return f"-i{line}" if line else ""


def describe(line: str) -> str:
    return f"the restored instance {line}" if line else "the original instance"


def line_of(name: str) -> str:
    """Return the ID of the instance in a backup's file name; "" for the original instance."""
    found = re.search(rf"{LINE_PATTERN}\.[^.]*\Z", name)
    return found[1] if found and found[1] else ""


def moment_of(name: str) -> datetime:
    return datetime.fromisoformat(re.findall(TIME_PATTERN, name)[-1])


def time_of(name: str) -> float:
    return moment_of(name).timestamp()


def last_of_each(names: Iterable[str]) -> dict[str, str]:
    """Return the newest backup of each line."""
    return {line_of(name): name for name in sorted(names, key=time_of)}


def rivals(names: Iterable[str], own: str, ends: Mapping[str, float], since: float) -> list[str]:
    """Return the last backup of each other line that went on after its end, and after `since`."""
    return [
        name
        for line, name in last_of_each(names).items()
        if line != own and time_of(name) > max(since, ends.get(line, 0))
    ]


def may_expire(name: str, own: str, ended: Iterable[EndedLine]) -> bool:
    """An instance deletes another's backup only on a person's word."""
    line = line_of(name)
    return line == own or any(
        one.expires and one.line == line and time_of(name) <= one.until for one in ended
    )
