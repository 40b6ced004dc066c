"""Keeps the lock files of a running node on exactly those disks that the node uses.

The node's main process holds a lock on each disk, so that no second node can start there (see
`folder_locks`). But a lock keeps its file system busy. So a disk that has failed, or was drained of
its data, is unlocked and can then be unmounted. A disk that is added or returns is locked.
"""

from contextlib import suppress

from django.conf import settings

from rs3gw.common.errors import Rs3gwError
from rs3gw.start import folder_locks
from rs3gw.storage.core.disk_states import DiskUse
from rs3gw.storage.disks import disk_list


class OwnedDisks:
    """Remembers which disk was in use at each path, as the main process was last told."""

    def __init__(self) -> None:
        self._ids: dict[str, str] = {}

    def follow_list(self) -> None:
        """Have the main process lock the disks that came into use, and unlock those that left.

        A web process calls this periodically. If another disk has appeared at the same path, the
        old lock is released and a new lock is taken.
        """
        # If the list of disks cannot be read, other code reports that, and the next call tries
        # again.
        with suppress(OSError, Rs3gwError):
            current = _ids_in_use()
            if current != self._ids:
                # A path that is seen for the first time counts as unchanged. Release each path
                # whose disk is gone, is out of use, or is another disk than before.
                before = current | self._ids
                released = [
                    path
                    for path in before
                    if not current.get(path) or before[path] != current[path]
                ]
                folder_locks.change(
                    released=released, kept=[path for path in current if current[path]]
                )
                self._ids = current


def _ids_in_use() -> dict[str, str]:
    """Return the ID of the disk at each path; "" if that disk is not in use."""
    return {
        disk.path: disk.id if disk.is_working and disk.use is not DiskUse.DRAINED else ""
        for disk in disk_list.all_disks()
        # The data directory stays locked, whatever its disk's state.
        if disk.path not in ("", str(settings.RS3GW_DATA_DIR))
    }
