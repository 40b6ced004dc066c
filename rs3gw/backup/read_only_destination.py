"""A destination as a rehearsal gets it."""

from typing import Any, NoReturn, cast

from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.destinations import Destination
from rs3gw.common import node_confirmation
from rs3gw.common.environment import rehearsal_mark

# Any other method is refused, also one that is added later.
READS = frozenset(
    {
        "sizes",
        "walk",
        "deleted_sizes",
        "read",
        "lock_of",
        "shares_disk_with_index",
        "shares_disk_with_node",
    }
)


class _ReadOnly:
    def __init__(self, destination: Destination) -> None:
        self._destination = destination

    def __getattr__(self, name: str) -> Any:
        found = getattr(self._destination, name)
        return found if name in READS or not callable(found) else _refuse


def _refuse(*_: object, **__: object) -> NoReturn:
    raise BackupError(rehearsal_mark.REFUSAL)


def guarded(destination: Destination) -> Destination:
    is_rehearsal = node_confirmation.is_rehearsal()
    return cast("Destination", _ReadOnly(destination)) if is_rehearsal else destination
