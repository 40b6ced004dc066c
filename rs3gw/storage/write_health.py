"""Whether this node can store writes.

The kernel is asked first. After a write has failed, the worker makes test writes until one
succeeds, so a healthy idle node writes nothing. Failures that a test write does not meet are
counted in `rs3gw.common.write_failures`.
"""

import errno
import hashlib
import math
import secrets
from functools import partial
from pathlib import Path
from typing import NamedTuple

from django.conf import settings
from django.db import DataError
from django.db import Error as DatabaseError

from rs3gw.common import clock, disk_check, live_columns, write_failures
from rs3gw.storage import commit, rows
from rs3gw.storage.disks import blobs, collector_lock, disk_reserve, disk_totals, incoming_files
from rs3gw.storage.disks.body_folders import Folder
from rs3gw.storage.errors import BodyStoreDown, NotSynced, RegionFull, StorageFull

REASON_CHARS_MAX = 200
# A worker that has stopped does not withdraw its last result.
RESULT_KEPT_SECONDS = 120.0
_RESULT = "test write"
_FILE_ERRORS = (errno.EIO, errno.EROFS, errno.ENOSPC, errno.EDQUOT, errno.EACCES, errno.EMFILE)
_TEST_BYTES = b"rs3gw tests whether it can write."
_TEST_SHA256 = hashlib.sha256(_TEST_BYTES).hexdigest()


class Problem(NamedTuple):
    """Why writes fail. `is_broken` if deletes fail too, and not for lack of room."""

    reason: str
    is_broken: bool = False


def problem() -> Problem | None:
    """Return why writes keep failing, if they do. It uses neither disk nor database."""
    if part := write_failures.hanging_part():
        return Problem(part.describe(), is_broken=True)
    try:
        require_writable_data_directory()
    except OSError as error:
        return Problem(describe(error), is_broken=True)
    if not disk_reserve.has_free_inodes(settings.RS3GW_DATA_DIR):
        return Problem("The file system of the data directory has no inodes left.")
    tested_at, found = _last_test()
    if found and clock.monotonic() - tested_at < RESULT_KEPT_SECONDS:
        return found
    reason = write_failures.lasting_reason()
    return Problem(reason) if reason else None


def require_writable_data_directory() -> None:
    disk_check.require_writable(settings.RS3GW_DATA_DIR)
    disk_check.require_not_halted(collector_lock.lock_path())


def try_write_if_suspected() -> None:
    now, (tested_at, former) = clock.monotonic(), _last_test()
    if former or write_failures.is_suspected(since=tested_at):
        found = _try_write()
        live_columns.keep_value(_RESULT, (now, found))
        if former and not found:
            write_failures.forget_failures()


def _last_test() -> tuple[float, Problem | None]:
    tested_at, found = live_columns.find_value(_RESULT) or (-math.inf, None)
    return tested_at, Problem(*found) if found else None


def write_row(*, is_patient: bool = False) -> None:
    """Commit a test row. It is always the same, and nothing refers to it."""
    commit.run(lambda: rows.upsert_inline(_TEST_SHA256, _TEST_BYTES), is_patient=is_patient)


def write_and_read_back(data: bytes) -> bool:
    """Write a row and a body like this one; return whether both read back as they were written.

    Raises:
        StorageError: The disk or the endpoint is full or fails.
    """
    # No object can have this body, so it is safe to delete.
    unique = secrets.token_bytes(16) + data
    write_row()
    if rows.read_inline(_TEST_SHA256) != _TEST_BYTES:
        return False
    body = blobs.stage([unique])
    folder, temporary = body.folder, body.temporary
    if folder is None or temporary is None:
        return True
    if settings.RS3GW_BODY_STORE == "s3":
        body.install()
        stored = blobs.open_local(body.sha256_hex)
        return stored is not None and b"".join(stored.read(0, stored.size_bytes)) == unique
    return _read_in_place(folder, temporary, body.sha256_hex) == unique


def _read_in_place(folder: Folder, temporary: Path, sha256: str) -> bytes:
    """Move a file into place, read it and delete it. With a row, every member would count it."""
    path = folder.file_path(sha256)
    try:
        blobs.move_into_place(folder, temporary, sha256)
        data = folder.run(path.read_bytes)
        folder.run(partial(path.unlink, missing_ok=True))
    except OSError as error:
        folder.run_later(temporary.unlink)
        folder.run_later(path.unlink)
        raise StorageFull.because("The body cannot be stored", error) from error
    commit.run(partial(disk_totals.note_change, folder.id))
    return data


def _try_write() -> Problem | None:
    try:
        write_row()
    except (DatabaseError, OSError, NotSynced) as error:
        return Problem(describe(error), is_broken=disk_reserve.has_free_space())
    try:
        blobs.stage([bytes(1)])
        if not passes_bodies_on():
            blobs.stage([bytes(settings.RS3GW_INLINE_BODY_MAX_BYTES + 1)]).discard()
    except StorageFull as error:
        return Problem(describe(error))
    return None


def passes_bodies_on() -> bool:
    """Return whether this node is full, and takes writes all the same."""
    return (
        incoming_files.is_full(disk_reserve.FULL_BYTES)
        and disk_reserve.others_have_room()
        and disk_reserve.has_database_space(int(clock.monotonic() * 10))
    )


def is_fault_of_node(error: Exception) -> bool:
    """Return whether a write has failed because of this node's storage, and not its request."""
    if isinstance(error, RegionFull):
        return False
    if isinstance(error, StorageFull):
        # A client may announce a body for which no disk has room.
        return getattr(error.__cause__, "errno", None) != errno.EFBIG
    if isinstance(error, OSError):
        return error.errno in _FILE_ERRORS
    is_ours = isinstance(error, DatabaseError | NotSynced | BodyStoreDown)
    return is_ours and not isinstance(error, DataError)


def describe(error: Exception) -> str:
    # Further lines of a database's error may quote a row.
    text = str(getattr(error, "strerror", None) or error).partition("\n")[0][:REASON_CHARS_MAX]
    prefix = "The database reports: " if isinstance(error, DatabaseError) else ""
    return f"{prefix}{text.rstrip('.')}."
