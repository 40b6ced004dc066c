"""The names of scheduled backups, and which of them have expired."""

import re
from collections.abc import Collection, Iterable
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

    def expired(
        self, names: Iterable[str], *, newest: str, keep: int, spared: Collection[str] = ()
    ) -> list[str]:
        """Return the names to delete. `newest` stays whatever the clock said when it was made."""
        others = sorted((n for n in names if self.includes(n) and n != newest), reverse=True)
        return [name for name in others[keep - 1 :] if name not in spared]

    def _ending(self) -> str:
        return f"-{self.contents}-{self.schedule_id}{SUFFIX}"
