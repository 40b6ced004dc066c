"""Deletes bodies that nothing refers to, when the queue names them.

An unused file goes to the trash once it is older than the grace period, which covers the time
between a body's arrival and the commit of its row. One grace period later it is deleted, or
restored if it is in use again. So whoever has seen a file in its place has that long to refer to
it. `unknown_files` are never deleted.
"""

import logging
import math
import os
import shutil
from collections.abc import Sequence
from contextlib import suppress
from functools import partial

from django.conf import settings

from rs3gw.common import clock, database, process_state, stopping
from rs3gw.common.slots import Slot
from rs3gw.storage import commit, rows
from rs3gw.storage.core import pieces
from rs3gw.storage.core.disk_states import DiskState
from rs3gw.storage.disks import (
    backup_holds,
    blind_periods,
    blobs,
    body_locations,
    disk_reserve,
    disk_totals,
    s3_bodies,
    unknown_files,
)
from rs3gw.storage.disks.body_folders import Folder, data_folder
from rs3gw.storage.disks.body_locations import ENDPOINT_ID, restore_from_trash
from rs3gw.storage.disks.body_references import REFERENCES, is_referenced
from rs3gw.storage.disks.collector_lock import lock_path, try_collector_lock
from rs3gw.storage.disks.disk_threads import DiskTimeout
from rs3gw.storage.disks.unknown_files import FOLDERS
from rs3gw.storage.disks.waiting_deletes import GRACE_SECONDS_MAX, HELD_SECONDS, UNKNOWN_SECONDS
from rs3gw.storage.errors import BodyStoreDown

logger = logging.getLogger(__name__)
# As long as a write waits for its commit. On a full disk, a body is deleted after twice this time.
FULL_DISK_GRACE_SECONDS = 60.0
FULL_DISK_RESERVES = 4
# A disk keeps the short grace period for so long, or only the first deletes would make room soon.
FULL_DISK_MEMORY_SECONDS = 300.0
RETRY_SECONDS = 60.0
TURN_SECONDS = 2.0
# The seconds until a body is looked at again; None if it is gone, or in use again.
Delay = float | None
_SMALL = "SELECT sha256, touched_at FROM storage_inlinebody WHERE sha256 IN"
_DELETE_SMALL = (
    "DELETE FROM storage_inlinebody WHERE sha256 = %s AND touched_at <= %s "  # noqa: S608
    f"AND NOT EXISTS ({REFERENCES.format(test='= %s')})"
)
# Whether a node that is down may know of an object for a body with this hash, time and size.
absent_writer_may_need: Slot[[str, float, int], bool] = Slot()
# Returns by how much the newest time in the database is ahead of the clock. If that is more than 0,
# the clock may be behind.
stored_times_ahead_ms: Slot[[], int] = Slot()
_full_at: dict[str, float] = process_state.resettable({})


def delete_due(
    disk_id: str, names: Sequence[str], *, now: float, grace_seconds: float
) -> dict[str, Delay]:
    """Take up to a few hundred unused bodies of a disk a step further.

    Small bodies belong to the data directory. The result lacks those for which time ran out.
    """
    folder = body_locations.folder_of(disk_id)
    has_room = folder is None or not is_nearly_full(folder)
    grace_seconds = grace_seconds if folder is None else grace_on(folder, grace_seconds)
    cutoff, retry_seconds = now - grace_seconds, min(RETRY_SECONDS, max(1.0, grace_seconds))
    with try_collector_lock(heeds_region=has_room) as may_delete:
        if not may_delete:
            if has_room and backup_holds.holds_all_bodies():
                # Such a backup may take hours while deletes pile up, so they are retried rarely.
                retry_seconds = max(retry_seconds, min(grace_seconds, 3600.0))
            return dict.fromkeys(names, retry_seconds)
        # A recovery must not bring back an object whose body is deleted now.
        database.wait_for_sync()
        disks = body_locations.disks_of(names)
        small = [name for name in names if name not in disks]
        delays = _delete_small(small, cutoff, HELD_SECONDS if has_room else retry_seconds)
        delays |= {name: None for name, other_id in disks.items() if other_id != disk_id}
        here = [name for name in names if name not in delays]
        delays |= _delete_large(disk_id, here, cutoff, has_room=has_room)
    # The time of a file may be in the future.
    longest = min(max(1.0, grace_seconds), GRACE_SECONDS_MAX)
    return {
        name: delay
        if delay is None or delay in {HELD_SECONDS, UNKNOWN_SECONDS}
        else min(delay, longest)
        for name, delay in delays.items()
    }


def _wait_for_age(written_at: float, cutoff: float) -> float:
    """Return how long a write may still come to use a body that arrived at this time."""
    return max(0.0, written_at - cutoff)


def _delete_small(names: Sequence[str], cutoff: float, held_seconds: float) -> dict[str, Delay]:
    delays: dict[str, Delay] = dict.fromkeys(names)
    due = []
    for name, touched_at in database.fetch_where_in(_SMALL, (), names):
        if seconds := _wait_for_age(database.to_datetime(touched_at).timestamp(), cutoff):
            delays[name] = seconds
        elif backup_holds.is_held(name):
            delays[name] = held_seconds
        else:
            due.append((name, touched_at, *(name,) * 4))
    if due:
        commit.run(partial(database.execute_many, _DELETE_SMALL, due))
    return delays


def _delete_large(
    disk_id: str, names: Sequence[str], cutoff: float, *, has_room: bool
) -> dict[str, Delay]:
    folder, ends_at = body_locations.folder_of(disk_id), clock.monotonic() + TURN_SECONDS
    if not names or disk_id not in body_locations.working_ids():
        return dict.fromkeys(names, GRACE_SECONDS_MAX)
    delays: dict[str, Delay] = {}
    try:
        for name in names:
            if unknown_files.is_kept(ENDPOINT_ID if folder is None else FOLDERS, name):
                delays[name] = UNKNOWN_SECONDS
            elif has_room and backup_holds.is_held(name):
                delays[name] = HELD_SECONDS
            elif folder is None:
                delays[name] = delete_at_endpoint(name, cutoff)
            else:
                delays[name] = _try_to_delete_file(folder, name, cutoff)
            if clock.monotonic() > ends_at or stopping.is_stopping():
                break
        done = [name for name, delay in delays.items() if delay is None]
        if folder is not None and not body_locations.forget_if_gone(folder, *done):
            # Otherwise the next start would compare the directories that have lost a file.
            commit.run(partial(disk_totals.note_change, disk_id))
    except OSError, BodyStoreDown:
        return dict.fromkeys(names, RETRY_SECONDS)
    return delays


def _try_to_delete_file(folder: Folder, sha256: str, cutoff: float) -> Delay:
    """One file that cannot be deleted must not keep the others."""
    try:
        return _delete_file(folder, sha256, cutoff)
    except DiskTimeout:
        raise
    except OSError as error:
        logger.warning(
            "the unused file %s cannot be deleted: %s", folder.file_name(sha256), error.strerror
        )
        return GRACE_SECONDS_MAX


def _delete_file(folder: Folder, sha256: str, cutoff: float) -> Delay:
    if is_referenced(sha256):
        restore_from_trash(folder, sha256)
        return None
    if status := folder.stat(folder.file_name(sha256)):
        if _is_misdated(status.st_mtime):
            # A new index has no times that could show a clock that is behind.
            if _is_unknown(folder, sha256, status):
                return UNKNOWN_SECONDS
            return _reset_age(folder, folder.file_name(sha256))
        arrival_cutoff = _arrival_cutoff(folder, cutoff)
        if status.st_mtime <= arrival_cutoff and absent_writer_may_need(
            pieces.hash_of(sha256), status.st_mtime, status.st_size
        ):
            return GRACE_SECONDS_MAX
        seconds = _wait_for_age(status.st_mtime, arrival_cutoff)
        return seconds or _trash(folder, sha256, status, cutoff)
    trashed = folder.stat(folder.trash_name(sha256))
    if trashed and _is_misdated(trashed.st_ctime):
        return _reset_age(folder, folder.trash_name(sha256))
    if trashed and trashed.st_ctime > cutoff:
        return trashed.st_ctime - cutoff
    if trashed and not is_referenced(sha256):
        folder.run(
            partial(folder.trash_path(sha256).unlink, missing_ok=True), size_bytes=trashed.st_size
        )
    return None


def _arrival_cutoff(folder: Folder, cutoff: float) -> float:
    """Return the latest time at which a file may have arrived, if it is to go to the trash now.

    That is normally `cutoff`. But a recovered index may have taken the last room of its disk. Files
    from before a recovery wait for no commit of this node, so on a full disk they go to the trash
    at once.
    """
    if folder.disk is None or folder.disk.state != DiskState.FULL:
        return cutoff
    return max(cutoff, min(blind_periods.known_until(), clock.now()))


def _is_misdated(seconds: float) -> bool:
    """Return whether a file's time comes from a clock that was far ahead and has been corrected.

    If the database also has times in the future, the clock may be behind now, and the result is
    False.
    """
    return seconds > clock.now() + GRACE_SECONDS_MAX and not stored_times_ahead_ms()


def _reset_age(folder: Folder, path: str) -> Delay:
    """Set a file's time to now, and return when to look at the file again."""
    folder.run(partial(os.utime, path))
    return GRACE_SECONDS_MAX


def _is_unknown(folder: Folder, sha256: str, status: os.stat_result) -> bool:
    """Return whether a file must be kept because the index may have missed its object."""
    # The fill may have yet to hear of a blind period.
    unknown_files.note(folder.id, [(sha256, status.st_size, status.st_mtime)])
    return unknown_files.is_kept(FOLDERS, sha256)


def _trash(folder: Folder, sha256: str, status: os.stat_result, cutoff: float) -> Delay:
    """Move an unused file to the trash, unless it must stay; return when to look at it again."""
    if _is_unknown(folder, sha256, status):
        return UNKNOWN_SECONDS
    trashed = move_to_trash(folder, sha256)
    if trashed is None:
        return None
    # The same bytes may have arrived again between the check and the move.
    if trashed.st_mtime > max(cutoff, status.st_mtime) or is_referenced(sha256):
        restore_from_trash(folder, sha256)
    return max(0.0, trashed.st_ctime - cutoff)


def delete_at_endpoint(sha256: str, cutoff: float) -> Delay:
    """Delete a body at the endpoint if it has not been needed there since `cutoff`."""
    if ENDPOINT_ID in blind_periods.open_periods():
        return RETRY_SECONDS
    if _is_needed_at_endpoint(sha256):
        s3_bodies.mark_used(sha256)
        return None
    is_first_look = s3_bodies.unused_since(sha256) is None
    s3_bodies.mark_unused(sha256)
    if _is_misdated(s3_bodies.unused_since(sha256) or 0.0):
        s3_bodies.reset_age(sha256)
    since = s3_bodies.unused_since(sha256) or math.inf
    if absent_writer_may_need(sha256, since, body_locations.row_of(sha256)[1]):
        return GRACE_SECONDS_MAX
    seconds = _wait_for_age(since, cutoff)
    if (
        is_first_look
        or seconds
        or not s3_bodies.delete_unused(sha256, cutoff, _is_needed_at_endpoint)
    ):
        return seconds
    body_locations.forget(ENDPOINT_ID, [sha256])
    return None


def _is_needed_at_endpoint(sha256: str) -> bool:
    """Return whether a body must stay at the endpoint: not when it has moved back to this node."""
    if unknown_files.is_kept(ENDPOINT_ID, sha256):
        return True
    if not is_referenced(sha256) and not backup_holds.is_held(sha256):
        return False
    if settings.RS3GW_BODY_STORE != "file":
        return True
    return rows.read_inline(sha256) is None and blobs.file_status(sha256) is None


def must_stay(sha256: str, *, heeds_backups: bool = True) -> bool:
    """Return whether the file of a body is needed, also by a backup, or waits for a person."""
    if is_referenced(sha256) or unknown_files.is_kept(FOLDERS, sha256):
        return True
    return heeds_backups and backup_holds.is_held(sha256)


def grace_on(folder: Folder, grace_seconds: float) -> float:
    """Return the grace period on a disk, which is short if it is nearly full."""
    if is_nearly_full(folder):
        _full_at[folder.id] = clock.monotonic()
    was_full = clock.monotonic() - _full_at.get(folder.id, -math.inf) < FULL_DISK_MEMORY_SECONDS
    return min(FULL_DISK_GRACE_SECONDS, grace_seconds) if was_full else grace_seconds


def is_nearly_full(folder: Folder) -> bool:
    if folder.disk is None:
        has_inodes = disk_reserve.has_free_inodes(settings.RS3GW_DATA_DIR, FULL_DISK_RESERVES)
        kept_bytes = disk_reserve.index_room_bytes(shutil.disk_usage(folder.root).total)
        has_space = disk_reserve.has_free_space(FULL_DISK_RESERVES, more_bytes=-kept_bytes)
        return not (has_inodes and has_space)
    reserve_bytes = disk_reserve.reserve_bytes(folder.disk.total_bytes)
    is_full = folder.disk.state == DiskState.FULL
    return is_full or folder.disk.free_bytes < FULL_DISK_RESERVES * reserve_bytes


def create_lock_file() -> None:
    """Create it at the start, so that the first run of an idle node writes nothing."""
    with suppress(OSError):
        lock_path().open("a").close()
        # Without a free inode, no trash could be made, and so no file deleted.
        data_folder().make_directory(data_folder().trash_path(""))


def move_to_trash(folder: Folder, sha256: str) -> os.stat_result | None:
    """Move a body to the trash, and return the status of the file there; None if it is gone."""
    trashed = folder.trash_path(sha256)

    def move() -> os.stat_result | None:
        folder.make_directory(trashed.parent)
        with suppress(FileNotFoundError):
            folder.file_path(sha256).replace(trashed)
            return trashed.stat()
        return None

    return folder.run(move)


def delete_from_trash(folder: Folder, sha256: str) -> None:
    folder.run(partial(folder.trash_path(sha256).unlink, missing_ok=True))
    body_locations.forget_if_gone(folder, sha256)
