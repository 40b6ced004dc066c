"""Measures the disks in the settings of a node that has not started yet. Nothing is written."""

import shutil
from pathlib import Path

from django.conf import settings

from rs3gw.storage.core.disk_states import Disk, DiskState, DiskUse, separate_sizes
from rs3gw.storage.disks import shared_space


def sizes() -> list[int]:
    """Return the bytes of each drive that will keep bodies; raises `OSError`."""
    if settings.RS3GW_BODY_STORE == "s3":
        return []
    folders = settings.RS3GW_BODY_DIRS or [str(settings.RS3GW_DATA_DIR)]
    return separate_sizes([_measure(Path(folder)) for folder in folders])


def _measure(folder: Path) -> Disk:
    """A folder that does not exist yet will be on the file system of its parent."""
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
