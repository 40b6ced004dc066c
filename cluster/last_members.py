"""Keeps the addresses of the region's other nodes in a file, so that they outlast the database.

A region is a cluster of nodes, its members. A node normally finds its region through its seeds, the
addresses in its settings. The first node of a region has no seeds. If that node lost its database,
it would take itself for a new and empty region, and would confirm writes alone. The file
`last-members` in the data directory prevents this: the membership code keeps the file current, and
a starting node reads it.
"""

from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from django.conf import settings

from rs3gw.common import process_state
from rs3gw.common.private_file import write_durably

FILE_NAME = "last-members"
# A cache of the file's contents, so that an idle node does not touch its disk. It is empty before
# the first call of `remember`, and afterwards has one element: the sorted list of addresses.
# `resettable` returns the list unchanged, and registers it so that a reset of the process's state
# empties it. That is why the list is changed in place.
_stored: list[list[str]] = process_state.resettable([])


def _path() -> Path:
    return Path(settings.RS3GW_DATA_DIR, FILE_NAME)


def addresses() -> list[str]:
    """Return the stored `host:port` addresses of the other nodes; an empty list without a file."""
    try:
        return _path().read_text(encoding="utf-8", errors="replace").split()
    except FileNotFoundError:
        return []


def remember(members: Iterable[str]) -> None:
    """Write the addresses of the other nodes to the file, unless the file has them already.

    An error of the disk is ignored, and the next call tries again.
    """
    current = sorted(members)
    if _stored == [current]:
        return
    with suppress(OSError):
        if addresses() != current:
            write_durably(_path(), "\n".join(current))
        _stored[:] = [current]
