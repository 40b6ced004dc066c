"""Keeps the lock files of a running node on exactly the disks that the node uses.

The node's main process holds a lock on each disk, so that no second node can start there (see
`folder_locks`). But a file system with an open lock file cannot be unmounted. So a disk is unlocked
when it has failed or was drained (emptied) of its data, and a disk is locked when it is added or
works again.
"""

from contextlib import suppress

from django.conf import settings

from rs3gw.common.errors import Rs3gwError
from rs3gw.start import folder_locks
from rs3gw.storage.core.disk_states import DiskUse
from rs3gw.storage.disks import disk_list


class OwnedDisks:
    """Notices changes in the node's list of disks, and has the main process update its locks."""

    def __init__(self) -> None:
        # The disk's ID by its path, as of the last change of the locks; "" for a disk not in use.
        self._ids: dict[str, str] = {}

    def follow_list(self) -> None:
        """Have the main process lock the disks now in use, and unlock the disks no longer in use.

        A web process of the node calls this periodically. If another disk has appeared at the
        same path, the old lock is released and a new lock is taken.
        """
        # If the list of disks cannot be read, other code reports that, and the next call tries
        # again.
        with suppress(OSError, Rs3gwError):
            current_ids = _ids_in_use()
            if current_ids == self._ids:
                return
            paths_in_use = [path for path, disk_id in current_ids.items() if disk_id]
            # This releases first, and then locks each path in `kept` that is not locked yet.
            folder_locks.change(released=self._paths_to_release(current_ids), kept=paths_in_use)
            self._ids = current_ids

    def _paths_to_release(self, current_ids: dict[str, str]) -> list[str]:
        """Return each path whose disk is gone, is out of use, or is another disk than before."""
        # The ID that each path had before. A path that is seen for the first time gets its current
        # ID, so that the path is released only if its disk is not in use.
        former_ids = current_ids | self._ids
        released = []
        for path, former_id in former_ids.items():
            current_id = current_ids.get(path, "")
            if not current_id or current_id != former_id:
                released.append(path)
        return released


def _ids_in_use() -> dict[str, str]:
    """Return the ID of the disk at each path; "" if that disk is not in use."""
    return {
        disk.path: disk.id if disk.is_working and disk.use is not DiskUse.DRAINED else ""
        for disk in disk_list.all_disks()
        # The data directory stays locked, whatever its disk's state. A disk without a path has
        # nothing to lock.
        if disk.path not in ("", str(settings.RS3GW_DATA_DIR))
    }
