"""Keeps some space free on each disk, and decides whether a new file or object still fits.

The database needs space even to record a delete, so a node with a completely full disk could never
recover. Up to three kinds of space are kept free of bodies (the files of objects):

- Every disk has a small *reserve* of bytes and inodes.
- The data directory, which has the database, keeps more in a large region (`index_room_bytes`).
- A disk with a backup of the index (the database) may keep the space that a recovery of the index
  would need. `spare_drives` sets that amount, `Disk.kept_bytes`.
"""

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

# The reserve of a disk is this many bytes, or `RESERVE_FRACTION` of the disk if that is less.
RESERVE_BYTES = 256 * 2**20
RESERVE_FRACTION = 0.05
# How many inodes stay free, for the files that a node creates when it starts.
RESERVE_INODES = 100
# A disk that refuses a file counts as full if it has fewer bytes than this left beyond its reserve.
# With more, the file counts as too large.
FULL_BYTES = 2 * 2**20
# Returns whether the other nodes of the region take the bodies for which this node has no room.
others_have_room: Slot[[], bool] = Slot()
# Returns whether the region has more nodes than copies. A full node then passes large objects on,
# but still gets all index entries and small objects, and so needs more space for its database.
has_stand_ins: Slot[[], bool] = Slot()
# The fraction of the data directory's disk that stays free for the database in that case.
INDEX_FRACTION = 0.01
# These two queries return the bytes of the unused pages, and of the used pages, in SQLite's file.
_UNUSED = "SELECT freelist_count * page_size FROM pragma_freelist_count, pragma_page_size"
_USED = (
    "SELECT (page_count - freelist_count) * page_size "
    "FROM pragma_page_count, pragma_freelist_count, pragma_page_size"
)


def disk_full_error() -> OSError:
    """Return the error with which a write to a full disk is refused."""
    return OSError(errno.ENOSPC, "the disk of this node is full")


def reserve_bytes(total_bytes: int) -> float:
    """Return the reserve of a disk of this size."""
    return min(RESERVE_BYTES, RESERVE_FRACTION * total_bytes)


def index_room_bytes(total_bytes: int) -> int:
    """Return how many bytes the data directory keeps for the database, beyond the reserve."""
    more_bytes = int(INDEX_FRACTION * total_bytes) - RESERVE_BYTES
    return more_bytes if more_bytes > 0 and has_stand_ins() else 0


def has_free_space(reserves: float = 1, *, more_bytes: int = 0) -> bool:
    """Return whether the data directory's disk has `reserves` times its reserve free.

    Args:
        more_bytes: Bytes that count as free in addition, such as unused pages of the database.
    """
    disk = shutil.disk_usage(settings.RS3GW_DATA_DIR)
    return disk.free + more_bytes >= reserves * reserve_bytes(disk.total)


def has_free_inodes(directory: Path | str, reserves: float = 1) -> bool:
    """Return whether more than `reserves` times the reserve of inodes is free."""
    status = os.statvfs(directory)
    reserve = min(RESERVE_INODES, RESERVE_FRACTION * status.f_files)
    # Some file systems have no fixed number.
    return not status.f_files or status.f_favail > reserves * reserve


def require_space(directory: str, size_bytes: int = 0, kept_share: float = 0.0) -> None:
    """Raise `OSError` unless a file of this size fits beside the space that its disk keeps free.

    The error is `ENOSPC` if the disk is full, and `EFBIG` if only this file is too large.

    Args:
        kept_share: A further fraction of the disk that must stay free.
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
    """Return the bytes that the disk with this directory keeps for a recovery of the index."""
    if directory == str(settings.RS3GW_DATA_DIR):
        return 0
    disks = (disk for disk in disk_list.all_disks() if disk.kept_bytes)
    return next((one.kept_bytes for one in disks if directory.endswith(f"/disk-{one.id}")), 0)


def may_index_grow() -> bool:
    """Return whether the index may grow: False if it could then be recovered on no disk.

    The answer is True if no disk keeps space for the index at all.
    """
    spare = [disk for disk in disk_list.all_disks() if disk.kept_bytes and disk.is_working]
    return not spare or any(map(has_room_for_index, spare))


def has_room_for_index(disk: Disk) -> bool:
    """Return whether a disk keeps space for a recovery of the index, and that space can grow.

    The space may grow into half of the reserve, so small objects, which are stored in the index,
    are accepted for longer than large objects.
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
    """Return whether the database has space for further small objects.

    The argument `_moment` is only a cache key: the result is reused while it stays the same.
    """
    if not may_index_grow():
        return False
    if has_free_space() or connection.vendor != "sqlite":
        return True
    # SQLite's file does not shrink, but the pages of deleted objects are used again.
    row = database.fetch_one(_UNUSED, ())
    # A node that passes bodies on gets the small objects of all other nodes anyway.
    return has_free_space(0.25 if others_have_room() else 1, more_bytes=int(row[0]) if row else 0)
