"""Keeps a copy of the node's secret key on each disk that has a backup of the node's database.

The backups are encrypted with a key derived from the secret key. A node that has generated its key,
and whose data directory is itself one of its disks, would lose the key together with the database.
Only such a node copies its key to the other disks.

The file has the same name as in a data directory, because a recovery may make that disk the new
data directory.
"""

from collections.abc import Callable
from pathlib import Path

from django.conf import settings

from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup_status import index_copies
from rs3gw.common import identity
from rs3gw.common.crypto import secretbox
from rs3gw.common.environment import generated_key
from rs3gw.common.private_file import write_durably
from rs3gw.storage.core.disk_states import Disk
from rs3gw.storage.disks.body_folders import disk_folder


def renew(disk: Disk) -> None:
    """Write the current key to a disk, if this node is one that copies its key to its disks.

    Any other node removes its key from the disk.
    """

    def write(folder: Path) -> None:
        if generated_key.read(folder) != settings.SECRET_KEY:
            write_durably(folder / generated_key.FILE_NAME, f"{settings.SECRET_KEY}\n")

    if index_copies.is_key_on_disks():
        _change(disk, write)
    else:
        remove(disk)


def remove(disk: Disk) -> None:
    """Delete this node's key from a disk, unless the disk is or was a data directory."""

    def delete(folder: Path) -> None:
        is_data_dir = (folder / identity.FILE_NAME).exists()
        if not is_data_dir and generated_key.read(folder) in secretbox.node_secrets():
            (folder / generated_key.FILE_NAME).unlink()

    _change(disk, delete)


def _change(disk: Disk, change: Callable[[Path], None]) -> None:
    """Call `change` with the path of a disk, in a thread that does the I/O for that disk.

    Raises:
        BackupError: The disk is not mounted, or the key file cannot be read or written.
    """

    def run() -> None:
        disk_folder(disk).require_mounted()
        change(Path(disk.path))

    try:
        disk_folder(disk).run(run)
    except (OSError, UnicodeDecodeError) as error:
        raise BackupError(f"The key on {disk.path} cannot be changed: {error}") from None
