"""Gives a running node access to MinIO's drives, leaving out the drives that hang.

A node that replaces a stopped MinIO reads objects directly from MinIO's drives, the folders in the
setting `RS3GW_MINIO_DRIVES`. The code that does so calls `volume()`. The result is a briefly cached
`Volume`, which groups the drives into erasure sets as MinIO did, and can look up a key on them.

The node keeps its own data on the same drives, in a folder `.rs3gw` on each. Those folders are the
node's *disks*. So the node's health checks of its disks also tell which of MinIO's drives hang.
"""

from django.conf import settings

from rs3gw.common.cache import Expiring
from rs3gw.common.environment import minio_drives
from rs3gw.importing.drives.volume import Volume, open_volume
from rs3gw.storage.core.disk_states import DiskState
from rs3gw.storage.disks import disk_list

# How long the `Volume` is cached. A drive that fails or returns is noticed after this time.
VOLUME_SECONDS = 5.0


def answering() -> list[str]:
    """Return MinIO's drives, except those whose `.rs3gw` folder is a disk known to hang."""
    hanging = {disk.path for disk in disk_list.all_disks() if disk.state == DiskState.HANGING}
    drives = settings.RS3GW_MINIO_DRIVES
    return [drive for drive in drives if f"{drive}/{minio_drives.OWN_FOLDER}" not in hanging]


_volume: Expiring[Volume] = Expiring(lambda: open_volume(answering()), VOLUME_SECONDS)
# `volume()` returns the cached `Volume`, and opens the drives anew once the cache has expired.
volume = _volume.get
