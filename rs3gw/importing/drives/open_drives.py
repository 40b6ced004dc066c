"""Gives a running node a briefly cached view of MinIO's drives, without the drives that hang.

A node that has taken over from a stopped MinIO reads the objects that are not copied yet from
MinIO's drives. It keeps its own data on the same drives, in a folder `.rs3gw`, so its disk checks
also tell which of these drives hang. `volume()` returns the cached `Volume`, which groups the
drives as MinIO did.
"""

from django.conf import settings

from rs3gw.common.cache import Expiring
from rs3gw.common.environment import minio_drives
from rs3gw.importing.drives.volume import Volume, open_volume
from rs3gw.storage.core.disk_states import DiskState
from rs3gw.storage.disks import disk_list

# How long the view is cached. A drive that fails or returns is noticed after this time.
VOLUME_SECONDS = 5.0


def answering() -> list[str]:
    """Return MinIO's drives, except those whose `.rs3gw` folder is a disk known to hang."""
    hanging = {disk.path for disk in disk_list.all_disks() if disk.state == DiskState.HANGING}
    drives = settings.RS3GW_MINIO_DRIVES
    return [drive for drive in drives if f"{drive}/{minio_drives.OWN_FOLDER}" not in hanging]


_volume: Expiring[Volume] = Expiring(lambda: open_volume(answering()), VOLUME_SECONDS)
volume = _volume.get
