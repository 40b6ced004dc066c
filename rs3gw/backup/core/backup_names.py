"""The names of scheduled backups."""

import re
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime

SUFFIX = ".rs3gw-backup"


@dataclass(frozen=True, slots=True)
class Series:
    """The backups that one schedule makes of one node, with the same contents.

    The schedule's random ID tells it from an empty node that was set up under the same names.
    """

    node_id: str
    contents: str
    schedule_id: str

    def name_at(self, moment: datetime) -> str:
        return f"{self.node_id}-{moment:%Y%m%dT%H%M%SZ}{self._ending()}"

    def includes(self, name: str) -> bool:
        pattern = rf"{re.escape(self.node_id)}-[0-9]{{8}}T[0-9]{{6}}Z{re.escape(self._ending())}"
        return re.fullmatch(pattern, name) is not None

    def times_of(self, names: Iterable[str]) -> dict[str, float]:
        """Return when each of its backups among these files was made, in Unix seconds."""
        times = {}
        for name in filter(self.includes, names):
            moment = name.removeprefix(f"{self.node_id}-").removesuffix(self._ending())
            with suppress(ValueError):
                times[name] = datetime.strptime(moment, "%Y%m%dT%H%M%S%z").timestamp()
        return times

    def _ending(self) -> str:
        return f"-{self.contents}-{self.schedule_id}{SUFFIX}"
