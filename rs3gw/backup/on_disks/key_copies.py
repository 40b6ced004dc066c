"""Copies the node's secret key to its disks, so that the backups there stay readable after a loss.

A node can keep backups of its database on its *disks*, the folders in which it stores objects.
These backups are encrypted with a key that is derived from the node's secret key.

A node that has generated its secret key stores it in the *data directory*, next to the database. If
the data directory is itself one of the disks, one disk failure would destroy both the database and
the key to its backups. Only such a node copies its secret key to each disk that gets a backup. The
key file has the same name as in a data directory, because a recovery may make that disk the new
data directory.

`copy_upkeep` calls `renew` before it writes a backup to a disk, and `remove` for each disk that is
not to keep a backup.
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
    """Bring the key file on a disk up to date: write the secret key, or remove a needless copy.

    The key is written only if the node has generated it and its data directory is one of its disks.
    `should_copy_key_to_disks` tests these two conditions, and does not look for existing copies.
    """

    def write(folder: Path) -> None:
        if generated_key.read(folder) != settings.SECRET_KEY:
            write_durably(folder / generated_key.FILE_NAME, f"{settings.SECRET_KEY}\n")

    should_copy_key = index_copies.should_copy_key_to_disks()
    if should_copy_key:
        _change_key_file(disk, write)
    else:
        remove(disk)


def remove(disk: Disk) -> None:
    """Delete the key file from a disk, if the file has a current or former key of this node.

    The file stays if the disk is or was a data directory, because there it may be the original.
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
