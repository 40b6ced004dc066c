"""The names of scheduled backups."""

import re
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime

from rs3gw.backup_status.core.backup_lines import (
    LINE_PATTERN,
    TIME_PATTERN,
    line_of,
    name_ending,
    time_of,
)

SUFFIX = ".rs3gw-backup"
# Ends the first line of an error; each further line begins with a backup that a person may choose.
NAME_ONE = "Name one:"
_NAME = re.compile(rf"(.+)-{TIME_PATTERN}-([a-z]+)-([0-9a-f]{{8}}){LINE_PATTERN}\{SUFFIX}")


@dataclass(frozen=True, slots=True)
class Series:
    """The backups that one schedule makes of one node, with the same contents.

    The schedule's random ID tells it from an empty node that was set up under the same names.
    """

    node_id: str
    contents: str
    schedule_id: str
    line: str = ""

    @classmethod
    def beside(cls, file: str, names: Iterable[str]) -> list[str]:
        """Return `of_all_lines` for the series of a file; nothing if no schedule has made it."""
        found = _NAME.fullmatch(file)
        return cls(*found.groups("")).of_all_lines(names) if found else []

    def name_at(self, moment: datetime) -> str:
        ids = f"{self.contents}-{self.schedule_id}{name_ending(self.line)}"
        return f"{self.node_id}-{moment:%Y%m%dT%H%M%SZ}-{ids}{SUFFIX}"

    def includes(self, name: str) -> bool:
        return bool(self.of_all_lines([name])) and line_of(name) == self.line

    def of_all_lines(self, names: Iterable[str]) -> list[str]:
        """Return its backups among these files, and those of other instances, the oldest first."""
        ids = f"{self.contents}-{self.schedule_id}{LINE_PATTERN}"
        pattern = re.compile(rf"{re.escape(self.node_id)}-{TIME_PATTERN}-{ids}\{SUFFIX}")
        times = {}
        for name in filter(pattern.fullmatch, names):
            with suppress(ValueError):
                times[name] = time_of(name)
        return sorted(times, key=times.__getitem__)
