"""Warns if the disks of a restored node have a newer index than the backup that it came from."""

from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime

from django.conf import settings

from rs3gw.backup.core.region_format import HeadName
from rs3gw.backup.disk_layout import HEADS, ended_serial, files_on, recovery_command
from rs3gw.backup_status import index_copies
from rs3gw.common import clock
from rs3gw.storage.disks import disk_list


def note_restore(created_at: str) -> None:
    """`created_at` is that of the backup; "" if it has no index."""
    restored = datetime.fromisoformat(created_at).timestamp() if created_at else 0
    serial = _newest_serial()
    index_copies.save(replace(index_copies.load(), newer_serial=serial if serial > restored else 0))


def warnings() -> Iterator[str]:
    serial = index_copies.load().newer_serial
    if serial and serial == _newest_serial():
        yield (
            f"Warning: the disks have a newer index, from {clock.from_ms(1000 * serial):%F %T} "
            "UTC. Confirming the node gives it up, with all changes since the restored backup. To "
            f"use it instead, stop the node, move the contents of {settings.RS3GW_DATA_DIR} away, "
            f"and run `{recovery_command(_disks())}`. See docs/guide/recover-from-disks.md."
        )


def _newest_serial() -> int:
    names = HeadName.among([file.name for disk in _disks() for file in files_on(disk, HEADS)])
    serial = max((int(name.made_at.timestamp()) for name in names), default=0)
    return serial if serial > ended_serial(_disks()) else 0


def _disks() -> list[str]:
    return [disk.path for disk in disk_list.all_disks() if disk.path and disk.is_working]
