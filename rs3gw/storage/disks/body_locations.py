"""Records which disk has a body. A body without a row is in the data directory, or not here.

Two rules keep a row from naming a disk without the file, whatever runs at the same time. Both
hold under `lock`: a row is pointed at a disk only after the file is durable there, and a spare copy
is deleted only while the row names another disk.
"""

import contextlib
import errno
import hashlib
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

from django.db.models import Count, Sum

from rs3gw.common import database, node_confirmation
from rs3gw.common.named_locks import NamedLock
from rs3gw.storage import commit
from rs3gw.storage.core.disk_states import Disk
from rs3gw.storage.disks import disk_list
from rs3gw.storage.disks.body_folders import PREFIXES, Folder, Wait, data_folder, disk_folder
from rs3gw.storage.models import BodyLocation

LOCK_NAME = "bodies.lock"
LOCK_SECONDS_MAX = 10.0
BATCH_ROWS = 200
_SELECT = "SELECT disk FROM storage_bodylocation WHERE sha256 = %s"
_INSERT = "INSERT INTO storage_bodylocation (sha256, disk, size_bytes) VALUES (%s, %s, %s) "
_UPSERT = (
    f"{_INSERT}ON CONFLICT (sha256) DO UPDATE "
    "SET disk = excluded.disk, size_bytes = excluded.size_bytes"
)
_INSERT_IF_NEW = f"{_INSERT}ON CONFLICT (sha256) DO NOTHING"
_DELETE = "DELETE FROM storage_bodylocation WHERE sha256 = %s AND disk = %s"
# The hash of a body and its size in bytes.
Body = tuple[str, int]


@dataclass(frozen=True, slots=True)
class DiskContents:
    bodies: int
    size_bytes: int


def locate(sha256: str) -> Folder:
    """Return the folder that has a body, if this node has it; its disk may have failed."""
    disks = disk_list.all_disks()
    if not disks:
        return data_folder()
    [disk_id] = database.fetch_one(_SELECT, (sha256,)) or [""]
    for disk in disks:
        if disk.id == disk_id:
            return disk_folder(disk)
    return search_unindexed(sha256) or data_folder()


def search_unindexed(sha256: str) -> Folder | None:
    """Ask the disks whose files are not all recorded yet for a body."""
    for disk in disk_list.all_disks():
        if not disk.is_indexed and disk.is_readable:
            folder = disk_folder(disk)
            with contextlib.suppress(OSError):
                if folder.run(folder.file_path(sha256).exists, wait=Wait.BRIEFLY):
                    return folder
    return None


class BodyLock(NamedLock):
    """The lock on one body in one folder, among all threads and processes.

    Raises:
        OSError: Another one has kept it for `wait_seconds`.
    """

    def __init__(self, folder: Folder, sha256: str, wait_seconds: float = LOCK_SECONDS_MAX) -> None:
        super().__init__(LOCK_NAME, f"{folder.id}{sha256}")
        if not self.acquire(wait_seconds):
            raise BodyLocked

    def __enter__(self) -> None:
        return None

    def __exit__(self, *_: object) -> None:
        self.release()


class BodyLocked(OSError):
    def __init__(self) -> None:
        super().__init__(errno.EBUSY, "another process is busy with this body")


def record(folder: Folder, sha256: str, size_bytes: int) -> Folder:
    """Record that a folder has a body, and return the one that had it. Hold the `BodyLock`."""
    before = locate(sha256)
    if folder.disk is None:
        commit.run(partial(database.execute, _DELETE, (sha256, before.id)))
    else:
        commit.run(partial(database.execute, _UPSERT, (sha256, folder.id, size_bytes)))
    return before


def record_first(folder: Folder, sha256: str, size_bytes: int) -> None:
    """Record a body that had no row when its file arrived; runs in the caller's transaction.

    It needs no lock. The file counts as a spare copy only once another row exists, and that stays.
    """
    database.execute(_INSERT_IF_NEW, (sha256, folder.id, size_bytes))


def delete_spare_copy(folder: Folder, sha256: str) -> None:
    """Delete a body from a folder if it was recorded for another one since; does not wait."""
    # The original of a restored or copied node may use the same disks.
    if not folder.is_working or not node_confirmation.is_confirmed():
        return
    try:
        lock = BodyLock(folder, sha256, wait_seconds=0)
    except BodyLocked:
        return
    if locate(sha256).id == folder.id:
        lock.release()
        return
    # A loss of power must not bring back the old row.
    database.wait_for_sync()

    def delete() -> None:
        with lock:
            folder.file_path(sha256).unlink(missing_ok=True)

    folder.run_later(delete)


def forget_if_gone(folder: Folder, sha256: str) -> None:
    """Delete the row of a body whose file was deleted from this folder."""
    if folder.disk is None:
        return
    with BodyLock(folder, sha256):
        # In this order, a file that returns from the trash just now is seen.
        paths = folder.trash_path(sha256), folder.file_path(sha256)
        if not any(map(folder.stat, paths)):
            forget(folder.id, [sha256])


def forget(disk_id: str, names: Sequence[str]) -> None:
    if names:
        commit.run(partial(database.execute_many, _DELETE, [(name, disk_id) for name in names]))


def bodies_on(disk_id: str, after: str = "", limit: int = BATCH_ROWS) -> list[Body]:
    """Return the next bodies of a disk, in the order of their names."""
    rows = BodyLocation.objects.filter(disk=disk_id, sha256__gt=after).order_by("sha256")
    return list(rows.values_list("sha256", "size_bytes")[:limit])


def names_with_prefix(disk_id: str, prefix: str) -> set[str]:
    rows = BodyLocation.objects.filter(disk=disk_id, sha256__range=(prefix, prefix.ljust(64, "f")))
    return set(rows.values_list("sha256", flat=True))


def all_with_prefix(prefix: str) -> list[tuple[str, Disk]]:
    """Return the bodies with this prefix and their disks, unless those were given up."""
    rows = BodyLocation.objects.filter(sha256__range=(prefix, prefix.ljust(64, "f")))
    found = list(rows.values_list("sha256", "disk"))
    disks = {disk.id: disk for disk in disk_list.all_disks() if disk.path}
    return [(name, disks[disk_id]) for name, disk_id in found if disk_id in disks]


def contents_of(disk_id: str) -> DiskContents:
    """Count the bodies of a disk; it reads a row for each."""
    rows = BodyLocation.objects.filter(disk=disk_id)
    totals = rows.aggregate(bodies=Count("pk"), size=Sum("size_bytes"))
    return DiskContents(totals["bodies"], int(totals["size"] or 0))


def index_new_disks() -> None:
    """Record the files of the disks that came with bodies on them."""
    for disk in disk_list.all_disks():
        if disk.is_working and not disk.is_indexed:
            with contextlib.suppress(OSError):
                for prefix in PREFIXES:
                    _index_prefix(disk_folder(disk), prefix)
                disk_list.update_disk(disk.id, is_indexed=True)


def _index_prefix(folder: Folder, prefix: str) -> None:
    known = names_with_prefix(folder.id, prefix)
    names = [name for name in folder.list_names(f"blobs/{prefix}") if name not in known]
    for start in range(0, len(names), BATCH_ROWS):
        with contextlib.ExitStack() as locks:
            rows = []
            for name in filter(_is_hash, names[start : start + BATCH_ROWS]):
                locks.enter_context(BodyLock(folder, name))
                if status := folder.stat(folder.file_path(name)):
                    rows.append((name, folder.id, status.st_size))
            commit.run(partial(database.execute_many, _INSERT_IF_NEW, rows))


def _is_hash(name: str) -> bool:
    return len(name) == len(hashlib.sha256().hexdigest())
