"""Tidies what the queue does not know of. It reads only directories of recent changes."""

from contextlib import suppress
from functools import partial

from django.conf import settings

from rs3gw.common import stopping
from rs3gw.storage.core import pieces
from rs3gw.storage.core.disk_states import DiskState
from rs3gw.storage.disks import (
    abandoned_files,
    body_locations,
    s3_bodies,
    unknown_files,
    unused_bodies,
    waiting_deletes,
)
from rs3gw.storage.disks.body_folders import Folder, working_folders
from rs3gw.storage.disks.body_locations import BATCH_ROWS, ENDPOINT_ID
from rs3gw.storage.disks.body_references import is_referenced
from rs3gw.storage.disks.collector_lock import try_collector_lock
from rs3gw.storage.errors import BodyStoreDown


def tidy(*, now: float, grace_seconds: float) -> None:
    """See to temporary files, the trash, and bodies that have moved back from the endpoint."""
    cutoff = now - grace_seconds
    unknown_files.forget_referenced()
    for folder in sorted(working_folders(), key=_is_slow):
        # Its probe reports a disk that fails.
        with suppress(OSError):
            abandoned_files.delete(folder, partial_before=cutoff, others_before=cutoff)
            _tidy_trash(folder, cutoff)
    # If the endpoint is down, that is logged, and the next run tries again.
    with suppress(BodyStoreDown):
        marked = s3_bodies.tidy(now=now, grace_seconds=grace_seconds)
        for name in marked:
            if stopping.is_stopping():
                return
            if body_locations.row_of(name)[0] != ENDPOINT_ID or is_referenced(name):
                with suppress(OSError), try_collector_lock() as may_delete:
                    if may_delete:
                        unused_bodies.delete_at_endpoint(name, cutoff)


def make_room(*, now: float) -> None:
    """Shorten the grace period on nearly full disks."""
    for folder in filter(unused_bodies.is_nearly_full, working_folders()):
        grace_seconds = unused_bodies.grace_on(folder, settings.RS3GW_BLOB_GRACE_SECONDS)
        waiting_deletes.wake([folder.id], grace_seconds, waiting_deletes.HELD_SECONDS)
        with suppress(OSError):
            abandoned_files.delete(
                folder, partial_before=now - 2 * grace_seconds, others_before=0.0
            )


def _is_slow(folder: Folder) -> bool:
    return folder.disk is not None and folder.disk.state == DiskState.SLOW


def _tidy_trash(folder: Folder, cutoff: float) -> None:
    """Bring back what is in use again. Up to 0.3.0, nodes left files there without a row."""
    names = list(filter(pieces.is_file_name, folder.list_names("trash")))
    for start in range(0, len(names), BATCH_ROWS):
        if stopping.is_stopping():
            return
        batch = names[start : start + BATCH_ROWS]
        disks, unrecorded = body_locations.disks_of(batch), []
        for name in batch:
            if disks.get(name, folder.id) != folder.id:
                with suppress(OSError, BodyStoreDown):
                    _delete_second_file(folder, name, cutoff)
                continue
            if name not in disks and (status := folder.stat(folder.trash_name(name))):
                unrecorded.append((name, status.st_size))
            if is_referenced(name):
                body_locations.restore_from_trash(folder, name)
        body_locations.record_found(folder.id, unrecorded)


def _delete_second_file(folder: Folder, sha256: str, cutoff: float) -> None:
    """The body was written again, to another disk."""
    status = folder.stat(folder.trash_name(sha256))
    if body_locations.confirm(sha256, searches=False) is None and is_referenced(sha256):
        body_locations.restore_from_trash(folder, sha256)
        body_locations.record_if_present(folder, sha256)
    elif status and status.st_ctime < cutoff:
        folder.run(partial(folder.trash_path(sha256).unlink, missing_ok=True))
