"""Keeps the addresses of the cluster's other nodes in a file, in case the database is lost.

A node normally finds its cluster through its seeds, the addresses of other nodes in its settings.
The first node of a cluster has no seeds. If that node lost its database, it would take itself for a
new and empty cluster, and would confirm writes alone.

The file `last-members` in the data directory prevents this. Each round of heartbeats calls
`remember`. A node that has no seeds and no record of its cluster uses `addresses` as its seeds.
"""

from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from django.conf import settings

from rs3gw.common import process_state
from rs3gw.common.private_file import write_durably

FILE_NAME = "last-members"
# What `remember` last found in the file or wrote to it, so that an idle node does not touch its
# disk. The outer list is only a box: `[]` means unknown, and `[["a:9000", "b:9000"]]` means that
# the file has these two addresses. `resettable` registers the list so that tests can empty it.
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
