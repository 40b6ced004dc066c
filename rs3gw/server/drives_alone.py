"""A node that has nothing but its drives: it protects itself, and recovers its index unasked."""

from collections.abc import Callable
from functools import partial

from django.conf import settings
from django.db import connection

from replication.repair.protection import first_goal
from rs3gw.backup import disk_layout, newer_index
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.newer_index import Database
from rs3gw.backup_status import index_copies
from rs3gw.common import identity
from rs3gw.common.environment import silent_drives


def prepare_drives(say: Callable[[str], None]) -> None:
    """Protect a new node, and take over what MinIO has on its drives, before it serves."""
    if settings.RS3GW_MINIO_DRIVES:
        from rs3gw.minio import volume_import

        volume_import.take_over(say, partial(_protect_new_node, say))
    else:
        _protect_new_node(say, None)
    if index_copies.wanted_count() and index_copies.is_key_on_disks():
        say(
            "The node's key lies on its drives, so whoever has them can read all objects and "
            "secrets. To keep it elsewhere, see docs/guide/recover-from-disks.md."
        )


def _protect_new_node(say: Callable[[str], None], disks: int | None) -> None:
    """Give a node without buckets its protection, and its drives the index."""
    if goal := first_goal.record_for_new_drives(disks):
        from rs3gw.backup.on_disks import copy_upkeep

        copy_upkeep.take_turn(index_copies.wanted_count())
        say(f"protected: any {goal.disks} of the drives may fail")


def recover_index(say: Callable[[str], None]) -> bool:
    """Recover a lost or old index, if the drives provably have all of it; return whether it did."""
    if connection.vendor != "sqlite" or settings.RS3GW_STAY_UNCONFIRMED or not _has_backups():
        return False
    from rs3gw.backup.on_disks import own_recovery, recovered_node

    is_lost = not identity.path().exists() or recovered_node.was_interrupted()
    if not is_lost and not newer_index.why_not_started():
        return False
    if not is_lost and newer_index.database_state() is Database.FOREIGN:
        return False
    try:
        own_recovery.recover(None, say, must_be_whole=True)
    except BackupError as error:
        say(f"The node does not recover its index by itself. {error.message}")
        return False
    say(f"The index is in {settings.RS3GW_DATA_DIR} now, with every change that was answered.")
    return True


def _has_backups() -> bool:
    disks = silent_drives.leave_out(settings.RS3GW_BODY_DIRS)
    return any(disk_layout.files_on(path, disk_layout.HEADS) for path in disks)
