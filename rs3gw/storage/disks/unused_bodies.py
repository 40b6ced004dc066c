"""Deletes bodies that nothing refers to.

Versions, their parts, parts of uploads and `KeptBody` rows refer to bodies. The collector moves an
unused body to the trash once it is older than the grace period. One grace period later it deletes
the body, or restores it if it is in use again. The grace period covers the time between a body's
arrival and the commit of its row. It never deletes `unknown_files`.
"""

import fcntl
import os
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from datetime import timedelta
from functools import partial
from pathlib import Path

from django.conf import settings

from rs3gw.common import clock, database
from rs3gw.storage import rows
from rs3gw.storage.core.disk_states import DiskState
from rs3gw.storage.disks import (
    backup_holds,
    blobs,
    body_locations,
    disk_reserve,
    s3_bodies,
    unknown_files,
)
from rs3gw.storage.disks.blind_periods import BODY_STORE
from rs3gw.storage.disks.body_folders import PREFIXES, Folder, Wait, data_folder, working_folders
from rs3gw.storage.disks.body_locations import names_with_prefix, restore_from_trash
from rs3gw.storage.disks.body_references import is_referenced as is_referenced
from rs3gw.storage.disks.unknown_files import FOLDERS
from rs3gw.storage.errors import BodyStoreDown, DiskUnavailable
from rs3gw.storage.models import InlineBody

BATCH_ROWS = 500
# As long as a write waits for its commit. On a full disk, a body is deleted after twice this time.
FULL_DISK_GRACE_SECONDS = 60.0
FULL_DISK_RESERVES = 4
LOCK_NAME = "collector.lock"
_DELETE_INLINE = (
    "DELETE FROM storage_inlinebody WHERE sha256 = %s AND touched_at < %s "
    "AND NOT EXISTS (SELECT 1 FROM storage_objectversion v "
    "WHERE v.sha256 = %s AND NOT (v.sha256 = '')) "
    "AND NOT EXISTS (SELECT 1 FROM storage_partreference p WHERE p.sha256 = %s) "
    "AND NOT EXISTS (SELECT 1 FROM storage_uploadpart u WHERE u.sha256 = %s) "
    "AND NOT EXISTS (SELECT 1 FROM storage_keptbody k WHERE k.sha256 = %s)"
)


def collect(*, now: float, grace_seconds: float) -> int:
    """Run one sweep and return the number of deleted bodies; 0 during `pause_collection`."""
    with try_collector_lock() as has_lock:
        if not has_lock:
            return 0
        cutoff = now - grace_seconds
        deleted = 0
        for store in (FOLDERS, BODY_STORE):
            unknown_files.forget_known(store, is_referenced)
        for folder in working_folders():
            with _skip_if_disk_fails(folder):
                deleted += _collect_files(folder, cutoff)
                _delete_abandoned_uploads(folder, cutoff)
        deleted += _collect_inline(now=now, grace_seconds=grace_seconds)
        # If the endpoint is down, that is logged, and the next sweep tries again.
        with suppress(BodyStoreDown):
            unknown_files.search_body_store(is_referenced)
            deleted += s3_bodies.sweep(
                now=now, grace_seconds=grace_seconds, is_needed=_is_needed_at_endpoint
            )
        return deleted


def search_unknown_files() -> None:
    """Search the folders now, instead of at the next sweep."""
    for folder in working_folders():
        with _skip_if_disk_fails(folder):
            unknown_files.search_folder(folder, is_referenced)


def must_stay(sha256: str, *, heeds_backups: bool = True) -> bool:
    """Return whether the file of a body is needed, also by a backup, or waits for a person."""
    if is_referenced(sha256) or unknown_files.is_kept(FOLDERS, sha256):
        return True
    return heeds_backups and backup_holds.is_held(sha256)


def collect_if_disk_full(*, now: float) -> int:
    """Sweep the files of nearly full disks with a short grace period."""
    folders = [folder for folder in working_folders() if _is_nearly_full(folder)]
    if not folders:
        return 0
    grace_seconds = min(FULL_DISK_GRACE_SECONDS, settings.RS3GW_BLOB_GRACE_SECONDS)
    with try_collector_lock(heeds_region=False) as has_lock:
        deleted = 0
        for folder in folders if has_lock else ():
            with _skip_if_disk_fails(folder):
                deleted += _collect_files(folder, now - grace_seconds)
            if folder.disk is None:
                deleted += _collect_inline(now=now, grace_seconds=2 * grace_seconds)
        return deleted


def _is_nearly_full(folder: Folder) -> bool:
    if folder.disk is None:
        has_inodes = disk_reserve.has_free_inodes(settings.RS3GW_DATA_DIR, FULL_DISK_RESERVES)
        return not (has_inodes and disk_reserve.has_free_space(FULL_DISK_RESERVES))
    reserve_bytes = disk_reserve.reserve_bytes(folder.disk.total_bytes)
    is_full = folder.disk.state == DiskState.FULL
    return is_full or folder.disk.free_bytes < FULL_DISK_RESERVES * reserve_bytes


def _skip_if_disk_fails(folder: Folder) -> AbstractContextManager[None]:
    """One failing disk must not keep the others from being swept; its probe reports it."""
    return nullcontext() if folder.disk is None else suppress(OSError)


def create_lock_file() -> None:
    """Create it at the start, so that the first sweep of an idle node writes nothing."""
    with suppress(OSError), try_collector_lock(heeds_region=False):
        # Without a free inode, no trash could be made, and so no file deleted.
        data_folder().make_directory(data_folder().trash_path(""))


def lock_path() -> Path:
    return Path(settings.RS3GW_DATA_DIR) / LOCK_NAME


def pause_collection() -> AbstractContextManager[bool]:
    """Keep the collector from deleting any body while the context is open."""
    return _collector_flock(fcntl.LOCK_SH)


def try_collector_lock(*, heeds_region: bool = True) -> AbstractContextManager[bool]:
    """Take the lock for deleting bodies without waiting; its value is whether that worked."""
    if heeds_region and backup_holds.is_region_backup_running():
        return nullcontext(enter_result=False)
    return _collector_flock(fcntl.LOCK_EX | fcntl.LOCK_NB)


@contextmanager
def _collector_flock(flags: int) -> Iterator[bool]:
    """Take the lock that keeps sweeps and users of `pause_collection` apart."""
    # NFS gives a shared lock only to a reader, and an exclusive one only to a writer.
    with lock_path().open("a+") as file:
        try:
            fcntl.flock(file, flags)
        except BlockingIOError:
            yield False
        else:
            yield True


def _collect_files(folder: Folder, cutoff: float) -> int:
    deleted = _empty_trash(folder, cutoff)
    unknown_files.search_folder(folder, is_referenced)
    has_room = not _is_nearly_full(folder)
    for prefix in PREFIXES:
        recorded = names_with_prefix(folder.id, prefix)
        names = folder.list_names(f"blobs/{prefix}")
        for name in names:
            if not must_stay(name, heeds_backups=has_room):
                _trash_if_old(folder, name, cutoff)
            elif name not in recorded:
                _keep_one_copy(folder, name)
        for name in recorded.difference(names):
            body_locations.forget_if_gone(folder, name)
    return deleted


def _keep_one_copy(folder: Folder, sha256: str) -> None:
    """Delete a file that another disk has too, or else record that this folder has it."""
    if body_locations.locate(sha256).id != folder.id and _is_recorded_copy_intact(sha256):
        body_locations.delete_spare_copy(folder, sha256)
    else:
        body_locations.record_if_present(folder, sha256)


def _is_recorded_copy_intact(sha256: str) -> bool:
    status = blobs.file_status(sha256)
    with suppress(DiskUnavailable):
        if status is not None and status.st_size:
            file, _ = blobs.open_checked(sha256, None, verify_bytes=status.st_size, wait=Wait.FULLY)
            if file is not None:
                file.close()
                return True
    return False


def _delete_abandoned_uploads(folder: Folder, cutoff: float) -> None:
    for name in folder.list_names("incoming"):
        status = folder.stat(folder.incoming / name)
        if status is not None and status.st_mtime < cutoff:
            folder.run(partial((folder.incoming / name).unlink, missing_ok=True))


def _is_needed_at_endpoint(sha256: str) -> bool:
    """Return whether a body must stay at the endpoint: not when it has moved back to this node."""
    has_moved = settings.RS3GW_BODY_STORE == "file" and is_stored_locally(sha256)
    is_needed = not has_moved and (is_referenced(sha256) or backup_holds.is_held(sha256))
    return is_needed or unknown_files.is_kept(BODY_STORE, sha256)


def is_stored_locally(sha256: str) -> bool:
    """Return whether a body is on the disk or in the database, not only at the endpoint."""
    return blobs.file_status(sha256) is not None or rows.read_inline(sha256) is not None


def _trash_if_old(folder: Folder, sha256: str, cutoff: float) -> None:
    status = folder.stat(folder.file_path(sha256))
    if status is None or status.st_mtime >= cutoff:
        return
    trashed = move_to_trash(folder, sha256)
    # The same bytes may have arrived again between the check and the move.
    if trashed is not None and (trashed.st_mtime >= cutoff or is_referenced(sha256)):
        restore_from_trash(folder, sha256)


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


def _empty_trash(folder: Folder, cutoff: float) -> int:
    deleted = 0
    for name in folder.list_names("trash"):
        if is_referenced(name):
            restore_from_trash(folder, name)
        elif (status := folder.stat(folder.trash_path(name))) and status.st_ctime < cutoff:
            delete_from_trash(folder, name)
            deleted += 1
    return deleted


def _collect_inline(*, now: float, grace_seconds: float) -> int:
    cutoff = clock.from_ms(int(now * 1000)) - timedelta(seconds=grace_seconds)
    deleted, last = 0, ""
    while True:
        batch = list(
            InlineBody.objects.filter(sha256__gt=last, touched_at__lt=cutoff)
            .order_by("sha256")
            .values_list("sha256", flat=True)[:BATCH_ROWS]
        )
        for sha256 in batch:
            if not is_referenced(sha256) and not backup_holds.is_held(sha256):
                database.execute(_DELETE_INLINE, (sha256, cutoff, *(sha256,) * 4))
                deleted += 1
        if len(batch) < BATCH_ROWS:
            return deleted
        last = batch[-1]
