"""Keeps a copy of the node's secret key on each disk that has a backup of the node's database.

A *disk* is a folder in which the node stores objects. The *data directory* is the folder with the
node's database, and with its secret key if the node has generated that key itself.

The backups are encrypted with a key derived from the secret key. If a generated key is in a data
directory that is also one of the disks, the failure of that disk would take the key together with
the database, and no backup could be read. Only a node in that situation copies its key to the other
disks.

The copy has the same file name as in a data directory, because a recovery may make that disk the
new data directory.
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

    should_copy_key = index_copies.is_key_on_disks()
    if should_copy_key:
        _change_key_file(disk, write)
    else:
        remove(disk)


def remove(disk: Disk) -> None:
    """Delete this node's key from a disk, unless the disk is or was a data directory.

    A former key of this node is deleted too, but the key of another node stays.
    """

    def delete(folder: Path) -> None:
        # Only a data directory has the file with a node's identity.
        if (folder / identity.FILE_NAME).exists():
            return
        current_and_former_keys = secretbox.node_secrets()
        if generated_key.read(folder) in current_and_former_keys:
            (folder / generated_key.FILE_NAME).unlink()

    _change_key_file(disk, delete)


def _change_key_file(disk: Disk, change: Callable[[Path], None]) -> None:
    """Call `change` with the path of a disk, in a thread that does the I/O for that disk.

    Raises:
        BackupError: The disk is not mounted, or the key file cannot be read or written.
    """

    def change_if_mounted() -> None:
        disk_folder(disk).require_mounted()
        change(Path(disk.path))

    try:
        disk_folder(disk).run(change_if_mounted)
    except (OSError, UnicodeDecodeError) as error:
        raise BackupError(f"The key on {disk.path} cannot be changed: {error}") from None
