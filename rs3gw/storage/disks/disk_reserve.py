"""Keep some of the data disk free of objects: the database needs room to record a delete."""

import errno
import os
import shutil
from functools import lru_cache
from pathlib import Path

from django.conf import settings
from django.db import connection

from rs3gw.common import database, process_state, traffic_tables
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.slots import Slot
from rs3gw.storage.core import room_for_index
from rs3gw.storage.core.disk_states import Disk
from rs3gw.storage.disks import disk_list

RESERVE_BYTES = 256 * 2**20
RESERVE_FRACTION = 0.05
# For the files that a start makes.
RESERVE_INODES = 100
# With less room than this besides the reserve, a disk that refuses a body is full.
FULL_BYTES = 2 * 2**20
# Whether the other nodes of the region take the bodies for which this one has no room.
others_have_room: Slot[[], bool] = Slot()
# Whether the region has more nodes than copies. A full node then still gets all entries and small
# objects, so bodies leave it this part of its data directory.
has_stand_ins: Slot[[], bool] = Slot()
INDEX_FRACTION = 0.01
_UNUSED = "SELECT freelist_count * page_size FROM pragma_freelist_count, pragma_page_size"
_USED = (
    "SELECT (page_count - freelist_count) * page_size "
    "FROM pragma_page_count, pragma_freelist_count, pragma_page_size"
)


def disk_full_error() -> OSError:
    return OSError(errno.ENOSPC, "the disk of this node is full")


def reserve_bytes(total_bytes: int) -> float:
    return min(RESERVE_BYTES, RESERVE_FRACTION * total_bytes)


def index_room_bytes(total_bytes: int) -> int:
    """Return what bodies in the data directory leave to the database, besides the reserve."""
    more_bytes = int(INDEX_FRACTION * total_bytes) - RESERVE_BYTES
    return more_bytes if more_bytes > 0 and has_stand_ins() else 0


def has_free_space(reserves: float = 1, *, more_bytes: int = 0) -> bool:
    """Return whether the disk of the data directory has `reserves` times its reserve free."""
    disk = shutil.disk_usage(settings.RS3GW_DATA_DIR)
    return disk.free + more_bytes >= reserves * reserve_bytes(disk.total)


def has_free_inodes(directory: Path | str, reserves: float = 1) -> bool:
    """Return whether more than `reserves` times the reserve of inodes is free."""
    status = os.statvfs(directory)
    reserve = min(RESERVE_INODES, RESERVE_FRACTION * status.f_files)
    # Some file systems have no fixed number.
    return not status.f_files or status.f_favail > reserves * reserve


def require_space(directory: str, size_bytes: int = 0, kept_share: float = 0.0) -> None:
    """Raise `OSError` unless so many more bytes leave the reserve of a directory's disk free.

    Args:
        kept_share: A further part of the disk that must stay free.
    """
    disk = shutil.disk_usage(directory)
    spare_bytes = disk.free - reserve_bytes(disk.total) - _kept_for_index(directory)
    is_tight = disk.free - size_bytes < INDEX_FRACTION * disk.total
    if is_tight and directory == str(settings.RS3GW_DATA_DIR):
        spare_bytes -= index_room_bytes(disk.total)
    if spare_bytes < min(size_bytes, FULL_BYTES):
        raise disk_full_error()
    # Half of them, so that the disk counts as full before uploads are refused.
    if not has_free_inodes(directory, 0.5):
        raise OSError(errno.ENOSPC, "the disk of this node has no inodes left")
    if spare_bytes < size_bytes + kept_share * disk.total:
        raise OSError(errno.EFBIG, "no disk of this node has room for a body of this size")


def _kept_for_index(directory: str) -> int:
    """Return the room for the index on the disk whose folder for bodies this is."""
    if directory == str(settings.RS3GW_DATA_DIR):
        return 0
    disks = (disk for disk in disk_list.all_disks() if disk.kept_bytes)
    return next((one.kept_bytes for one in disks if directory.endswith(f"/disk-{one.id}")), 0)


def may_index_grow() -> bool:
    """Return False if drives keep room for the index, and that room can grow on none of them."""
    spare = [disk for disk in disk_list.all_disks() if disk.kept_bytes and disk.is_working]
    return not spare or any(map(has_room_for_index, spare))


def has_room_for_index(disk: Disk) -> bool:
    """Return whether a disk keeps room for the index, and that room can grow.

    It may grow into half of the reserve, so small objects are accepted longer than large ones.
    """
    if not disk.kept_bytes or connection.vendor != "sqlite":
        return False
    spare_bytes = room_for_index.spare_bytes(disk.free_bytes, disk.kept_bytes, index_bytes())
    return 2 * spare_bytes >= reserve_bytes(disk.total_bytes)


@cached_while_quiet
def index_bytes() -> int:
    """Return the size of an SQLite database without the pages that deleted rows have left."""
    traffic_tables.record_use()
    row = database.fetch_one(_USED, ())
    return int(row[0]) if row else 0


@process_state.resettable
@lru_cache(maxsize=1)
def has_database_space(_moment: int) -> bool:
    """Return whether small objects fit; the result is cached while `_moment` stays the same."""
    if not may_index_grow():
        return False
    if has_free_space() or connection.vendor != "sqlite":
        return True
    # SQLite's file does not shrink, but the pages of deleted objects are used again.
    row = database.fetch_one(_UNUSED, ())
    # A node that passes bodies on gets the small objects of all other nodes anyway.
    return has_free_space(0.25 if others_have_room() else 1, more_bytes=int(row[0]) if row else 0)
