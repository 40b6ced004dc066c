"""Deletes bodies that nothing refers to.

Versions, their parts, parts of uploads and `KeptBody` rows refer to bodies. The collector moves an
unused body to the trash once it is older than the grace period. One grace period later it deletes
the body, or restores it if it is in use again. The grace period covers the time between a body's
arrival and the commit of its row.
"""

import fcntl
import os
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from datetime import timedelta
from pathlib import Path

from django.conf import settings

from rs3gw.common import clock, database
from rs3gw.storage import blobs, disk_reserve, rows, s3_bodies
from rs3gw.storage.errors import BodyStoreDown
from rs3gw.storage.models import InlineBody

BATCH_ROWS = 500
# As long as a write waits for its commit. On a full disk, a body is deleted after twice this time.
FULL_DISK_GRACE_SECONDS = 60.0
FULL_DISK_RESERVES = 4
LOCK_NAME = "collector.lock"
# SQLite uses the partial index on sha256 only if a query repeats its condition word for word.
_IS_NAMED = (
    "SELECT 1 FROM storage_objectversion WHERE sha256 = %s AND NOT (sha256 = '') "
    "UNION ALL SELECT 1 FROM storage_partreference WHERE sha256 = %s "
    "UNION ALL SELECT 1 FROM storage_uploadpart WHERE sha256 = %s "
    "UNION ALL SELECT 1 FROM storage_keptbody WHERE sha256 = %s LIMIT 1"
)
_DELETE_INLINE = (
    "DELETE FROM storage_inlinebody WHERE sha256 = %s AND touched_at < %s "
    "AND NOT EXISTS (SELECT 1 FROM storage_objectversion v "
    "WHERE v.sha256 = %s AND NOT (v.sha256 = '')) "
    "AND NOT EXISTS (SELECT 1 FROM storage_partreference p WHERE p.sha256 = %s) "
    "AND NOT EXISTS (SELECT 1 FROM storage_uploadpart u WHERE u.sha256 = %s) "
    "AND NOT EXISTS (SELECT 1 FROM storage_keptbody k WHERE k.sha256 = %s)"
)


def is_referenced(sha256: str) -> bool:
    """Return whether anything on this node needs a body."""
    if database.fetch_one(_IS_NAMED, (sha256,) * 4) is not None:
        return True
    # A loss of power must not bring back an object whose body was deleted meanwhile.
    database.wait_for_sync()
    return False


def collect(*, now: float, grace_seconds: float) -> int:
    """Run one sweep and return the number of deleted bodies; 0 during `pause_collection`."""
    with try_collector_lock() as has_lock:
        if not has_lock:
            return 0
        cutoff = now - grace_seconds
        deleted = _collect_files(cutoff)
        for path in _walk_files(blobs.incoming_directory().parent / "incoming"):
            if _is_older(path, cutoff):
                path.unlink(missing_ok=True)
        deleted += _collect_inline(now=now, grace_seconds=grace_seconds)
        # If the endpoint is down, that is logged, and the next sweep tries again.
        with suppress(BodyStoreDown):
            deleted += s3_bodies.sweep(
                now=now, grace_seconds=grace_seconds, is_needed=_is_needed_at_endpoint
            )
        return deleted


def collect_if_disk_full(*, now: float) -> int:
    """If the disk is nearly full, sweep its files with a short grace period."""
    if disk_reserve.has_free_space(FULL_DISK_RESERVES):
        return 0
    grace_seconds = min(FULL_DISK_GRACE_SECONDS, settings.RS3GW_BLOB_GRACE_SECONDS)
    with try_collector_lock() as has_lock:
        if not has_lock:
            return 0
        deleted = _collect_files(now - grace_seconds)
        return deleted + _collect_inline(now=now, grace_seconds=2 * grace_seconds)


def pause_collection() -> AbstractContextManager[bool]:
    """Keep the collector from deleting any body while the context is open."""
    return _collector_flock(fcntl.LOCK_SH)


def try_collector_lock() -> AbstractContextManager[bool]:
    """Take the lock for deleting bodies without waiting; its value is whether that worked."""
    return _collector_flock(fcntl.LOCK_EX | fcntl.LOCK_NB)


@contextmanager
def _collector_flock(flags: int) -> Iterator[bool]:
    """Take the lock that keeps sweeps and users of `pause_collection` apart."""
    path = Path(settings.RS3GW_DATA_DIR) / LOCK_NAME
    with path.open("w") as file:
        try:
            fcntl.flock(file, flags)
        except BlockingIOError:
            yield False
        else:
            yield True


def _collect_files(cutoff: float) -> int:
    deleted = _empty_trash(cutoff)
    for path in _walk_files(Path(settings.RS3GW_DATA_DIR) / "blobs"):
        if _is_older(path, cutoff) and not is_referenced(path.name):
            _move_to_trash(path, cutoff)
    return deleted


def _is_needed_at_endpoint(sha256: str) -> bool:
    """Return whether a body must stay at the endpoint: not when it has moved back to this node."""
    has_moved = settings.RS3GW_BODY_STORE == "file" and is_stored_locally(sha256)
    return not has_moved and is_referenced(sha256)


def is_stored_locally(sha256: str) -> bool:
    """Return whether a body is on the disk or in the database, not only at the endpoint."""
    return blobs.file_path(sha256).exists() or rows.read_inline(sha256) is not None


def _move_to_trash(path: Path, cutoff: float) -> None:
    target = blobs.trash_path(path.name)
    target.parent.mkdir(exist_ok=True)
    try:
        path.replace(target)
    except FileNotFoundError:
        return
    # The same bytes may have arrived again between the check and the move.
    if not _is_older(target, cutoff) or is_referenced(target.name):
        restore_from_trash(target)


def restore_from_trash(trashed: Path) -> None:
    """Restore a body from the trash, unless a new copy has arrived."""
    path = blobs.file_path(trashed.name)
    if path.exists():
        trashed.unlink(missing_ok=True)
    else:
        trashed.replace(path)


def _empty_trash(cutoff: float) -> int:
    deleted = 0
    for path in _walk_files(Path(settings.RS3GW_DATA_DIR) / "trash"):
        if is_referenced(path.name):
            restore_from_trash(path)
        elif path.stat().st_ctime < cutoff:
            path.unlink(missing_ok=True)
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
            if not is_referenced(sha256):
                database.execute(_DELETE_INLINE, (sha256, cutoff, *(sha256,) * 4))
                deleted += 1
        if len(batch) < BATCH_ROWS:
            return deleted
        last = batch[-1]


def _walk_files(directory: Path) -> Iterator[Path]:
    for root, _, names in os.walk(directory):
        for name in names:
            yield Path(root) / name


def _is_older(path: Path, cutoff: float) -> bool:
    try:
        return path.stat().st_mtime < cutoff
    except FileNotFoundError:
        return False
