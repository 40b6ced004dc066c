"""Keeps the files that the newest backup of the index refers to.

Such a backup has no files of its own. Without a hold, an object that is overwritten after it would
be lost twice: the old file to the collector, and the new entry with the index.
"""

import mmap
import os
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path

from django.conf import settings

from rs3gw.common.slots import Slot
from rs3gw.storage.core import body_name_set, pieces
from rs3gw.storage.disks import body_locations, waiting_deletes

# The last round of a region's backup may ask any member for a body that was deleted meanwhile.
holds_all_bodies: Slot[[], bool] = Slot()


def hold(holder: str, packed_names: bytes) -> None:
    """Replace what a holder keeps by a `body_name_set`."""
    _folder().mkdir(exist_ok=True)
    temporary = _folder() / f"{holder}.new"
    with temporary.open("wb") as file:
        file.write(packed_names)
        file.flush()
        os.fsync(file.fileno())
    temporary.replace(_folder() / holder)
    _wake_deletes()


def holders() -> set[str]:
    """Return the names of the holders that keep any files."""
    return {path.stem for path in _files()}


def release_except(kept: Collection[str]) -> None:
    """Release the files of all holders except those in `kept`, so that deletes can proceed."""
    for path in _files():
        if path.stem not in kept:
            path.unlink(missing_ok=True)
            _wake_deletes()


def _wake_deletes() -> None:
    with body_locations.if_possible():
        waiting_deletes.wake(
            body_locations.working_ids(),
            min(settings.RS3GW_BLOB_GRACE_SECONDS, waiting_deletes.GRACE_SECONDS_MAX),
            waiting_deletes.HELD_SECONDS,
        )


def is_held(sha256: str) -> bool:
    for path in _files():
        # An empty file cannot be mapped.
        with (
            suppress(FileNotFoundError, ValueError),
            path.open("rb") as file,
            mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as packed,
        ):
            if body_name_set.contains(packed, pieces.hash_of(sha256)):
                return True
    return False


def _files() -> list[Path]:
    try:
        return list(_folder().iterdir())
    except FileNotFoundError:
        return []


def _folder() -> Path:
    return Path(settings.RS3GW_DATA_DIR) / "backup-holds"
