"""Measures the storage folders that the settings name, before the node has set them up.

A new node sends the sizes when it asks to join a region (a cluster), so that the region can tell
how the join would change the protection of its objects. Nothing is written to the folders.

In this project a `Disk` is one storage folder, and a *drive* is the hardware below it. Folders on
the same drive fail together, so `separate_sizes` gives one size for all of them.
"""

import shutil
from pathlib import Path

from django.conf import settings

from rs3gw.common import path_checks
from rs3gw.storage.core.disk_states import Disk, DiskState, DiskUse, separate_sizes
from rs3gw.storage.disks import shared_space


def sizes() -> list[int]:
    """Return the size in bytes of each separate drive that will store objects.

    The list is empty if the node stores its objects at an S3 endpoint.

    Raises:
        OSError: A folder cannot be measured.
    """
    if settings.RS3GW_BODY_STORE == "s3":
        return []
    # `RS3GW_BODY_DIRS` names the folders for the objects' bytes, by default the data directory.
    folders = settings.RS3GW_BODY_DIRS or [str(settings.RS3GW_DATA_DIR)]
    disks = [_measure(Path(folder)) for folder in folders]
    return separate_sizes(disks)


def _measure(folder: Path) -> Disk:
    """Return a provisional `Disk` with the size and the drives of a folder's file system.

    For a folder that does not exist yet, the nearest existing parent is measured. The folder has no
    ID yet, so its path stands in. It is marked as in use and working, so that its size is counted.
    """
    existing_path = next(filter(path_checks.exists, (folder, *folder.parents)))
    usage = shutil.disk_usage(existing_path)
    # `storage` identifies the folder's file system (`device`), its ZFS `dataset` if there is one,
    # and the `drives` below. These show which folders share space or a drive.
    storage = shared_space.space_at(existing_path)
    return Disk(
        id=str(folder),
        path=str(folder),
        use=DiskUse.IN_USE,
        state=DiskState.OK,
        free_bytes=usage.free,
        # Unlike `usage.total`, this leaves out the blocks that are reserved for root.
        total_bytes=usage.used + usage.free,
        device=storage.device,
        dataset=storage.dataset,
        drives=storage.drives,
    )
