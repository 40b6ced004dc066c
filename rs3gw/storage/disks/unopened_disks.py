"""Measures the storage folders that the settings name, before the node has set them up.

A new node sends these sizes when it asks to join a region, so that the region can tell what the
join would change. Nothing is written to the folders.
"""

import shutil
from pathlib import Path

from django.conf import settings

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
    folders = settings.RS3GW_BODY_DIRS or [str(settings.RS3GW_DATA_DIR)]
    return separate_sizes([_measure(Path(folder)) for folder in folders])


def _measure(folder: Path) -> Disk:
    """Return a provisional `Disk` with the size and the drives of a folder's file system.

    For a folder that does not exist yet, the nearest existing parent is measured.
    """
    path = next(filter(Path.exists, (folder, *folder.parents)))
    usage = shutil.disk_usage(path)
    return Disk(
        id=str(folder),
        path=str(folder),
        use=DiskUse.IN_USE,
        state=DiskState.OK,
        free_bytes=usage.free,
        total_bytes=usage.used + usage.free,
        **shared_space.space_at(path)._asdict(),
    )
