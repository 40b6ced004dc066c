"""Keeps the node's key beside each copy of its index, if the node has nothing but its disks.

The file has the name that it has in a data directory, because that folder may become one.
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
    def write(folder: Path) -> None:
        if generated_key.read(folder) != settings.SECRET_KEY:
            write_durably(folder / generated_key.FILE_NAME, f"{settings.SECRET_KEY}\n")

    if index_copies.is_key_on_disks():
        _change(disk, write)
    else:
        remove(disk)


def remove(disk: Disk) -> None:
    def delete(folder: Path) -> None:
        is_data_dir = (folder / identity.FILE_NAME).exists()
        if not is_data_dir and generated_key.read(folder) in secretbox.node_secrets():
            (folder / generated_key.FILE_NAME).unlink()

    _change(disk, delete)


def _change(disk: Disk, change: Callable[[Path], None]) -> None:
    def run() -> None:
        disk_folder(disk).require_mounted()
        change(Path(disk.path))

    try:
        disk_folder(disk).run(run)
    except (OSError, UnicodeDecodeError) as error:
        raise BackupError(f"The key on {disk.path} cannot be changed: {error}") from None
