"""Compares one directory of one disk with the table, for the scrub and for `location_fill`."""

import os
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial

from rs3gw.storage.core import pieces
from rs3gw.storage.disks import (
    blind_periods,
    blobs,
    body_locations,
    body_references,
    s3_bodies,
    unknown_files,
)
from rs3gw.storage.disks.body_folders import (
    BYTES_PER_SECOND_MIN,
    DIRECTORIES,
    LISTING_SECONDS,
    Folder,
    Wait,
)
from rs3gw.storage.disks.body_locations import ENDPOINT_ID, Body
from rs3gw.storage.disks.unknown_files import Found
from rs3gw.storage.errors import BodyStoreDown, DiskUnavailable

BATCH_FILES = 200
# The time that a call for many files may take before its disk counts as slow.
_LONG_CALL_BYTES = int(LISTING_SECONDS * BYTES_PER_SECOND_MIN)


def compare_prefix(
    disk_id: str, prefix: str, should_continue: Callable[[], bool] = lambda: True
) -> list[Body] | None:
    """Make the table agree with a disk about the hashes that begin with two digits.

    It notes unknown files, records files without a row, forgets rows without a file, and deletes
    files that another disk has too. Where all agrees, it only lists the directory.

    Args:
        should_continue: Called after each batch of corrections; it may pause.

    Returns:
        The bodies that are there, in the order of their inodes; None if it was stopped.

    Raises:
        OSError: The disk fails.
        BodyStoreDown: The endpoint does not respond.
    """
    folder = body_locations.folder_of(disk_id)
    store = s3_bodies.endpoint() if disk_id == ENDPOINT_ID else None
    if folder is None and store is None:
        return []
    recorded = body_locations.sizes_with_prefix(disk_id, prefix)
    listed = {one[0]: one for one in store.listing(prefix)} if store else {}
    all_names = _names_by_inode(folder, prefix) if folder else listed
    names = [name for name in all_names if pieces.is_file_name(name) and name.startswith(prefix)]
    unused = set()
    if disk_id in blind_periods.open_periods():
        used = body_references.with_prefix(prefix)
        unused = {name for name in names if pieces.hash_of(name) not in used}
    doubtful = [name for name in names if name not in recorded or name in unused]
    for batch in _batches(doubtful):
        found = _stat_all(folder, batch) if folder else [listed[name] for name in batch]
        # First, because a row makes the collector look at a file.
        unknown_files.note(disk_id, (one for one in found if one[0] in unused))
        new = [one for one in found if one[0] not in recorded]
        unknown_files.note_uncommitted(disk_id, new)
        record_files(disk_id, [(name, size_bytes) for name, size_bytes, _ in new])
        # Only after progress, so that many short turns reach the end.
        if new and not should_continue():
            return None
    missing = sorted(recorded.keys() - names)
    for batch in _batches(missing):
        if _forget(folder, batch) and not should_continue():
            return None
    if doubtful:
        recorded = body_locations.sizes_with_prefix(disk_id, prefix)
    return [(name, recorded[name]) for name in names if name in recorded]


def _batches(names: Sequence[str]) -> list[Sequence[str]]:
    return [names[start : start + BATCH_FILES] for start in range(0, len(names), BATCH_FILES)]


def _names_by_inode(folder: Folder, prefix: str) -> list[str]:
    """In this order, a hard disk reads the inodes with few seeks."""

    def read() -> list[str]:
        found: list[tuple[int, str]] = []
        for directory in DIRECTORIES:
            try:
                with os.scandir(f"{folder.root}/{directory}/{prefix}") as entries:
                    found += ((one.inode(), one.name) for one in entries)
            except FileNotFoundError:
                folder.require_mounted()
        return [name for _, name in sorted(found)]

    return folder.run(read, size_bytes=_LONG_CALL_BYTES)


def _stat_all(folder: Folder, names: Sequence[str]) -> list[Found]:
    def read() -> list[Found]:
        found = []
        for name in names:
            try:
                status = folder.file_path(name).stat()
            except FileNotFoundError:
                folder.require_mounted()
            except OSError as error:
                # One bad inode must not keep the table from becoming whole.
                folder.report_read_error(name, error)
                found.append((name, 0, unknown_files.UNDATED))
            else:
                found.append((name, status.st_size, status.st_mtime))
        return found

    return folder.run(read, size_bytes=_LONG_CALL_BYTES)


def record_files(disk_id: str, bodies: Sequence[Body]) -> None:
    """Add rows for files that were found on a disk. Of a file on two disks, one copy is kept."""
    if disk_id == ENDPOINT_ID:
        bodies = [body for body in bodies if not s3_bodies.is_being_deleted(body[0])]
    body_locations.record_found(disk_id, bodies)
    for name, other_id in body_locations.disks_of([name for name, _ in bodies]).items():
        if other_id != disk_id:
            # If the other disk does not answer, both files stay until the next scrub.
            with suppress(OSError, DiskUnavailable, BodyStoreDown):
                _keep_one_copy(body_locations.folder_of(disk_id), name, other_id)


def _keep_one_copy(folder: Folder | None, sha256: str, other_id: str) -> None:
    """The table prefers a file to the endpoint; `move_bodies` then sees to the settings."""
    other = body_locations.folder_of(other_id)
    if folder is None:
        body_locations.confirm(sha256, searches=False)
        s3_bodies.mark_unused(sha256)
    elif other is not None and other.is_working and _is_intact(other, sha256):
        body_locations.delete_spare_copy(folder, sha256)
    else:
        body_locations.record_if_present(folder, sha256)


def _is_intact(folder: Folder, sha256: str) -> bool:
    status = folder.stat(folder.file_name(sha256), Wait.BRIEFLY)
    if status is None or not status.st_size:
        return False
    file, _ = blobs.open_checked(sha256, None, verify_bytes=status.st_size, wait=Wait.BRIEFLY)
    if file is not None:
        file.close()
    return file is not None and file.folder.id == folder.id


def _forget(folder: Folder | None, names: Sequence[str]) -> bool:
    """Return whether any row has gone; those of files in the trash stay."""
    if folder is None:
        return None in list(map(partial(body_locations.confirm, searches=False), names))
    if folder.is_working:
        for name in filter(body_references.is_referenced, names):
            body_locations.restore_from_trash(folder, name)
    return bool(body_locations.forget_if_gone(folder, *names))
