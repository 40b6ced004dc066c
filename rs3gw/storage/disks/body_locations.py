"""The table of this node's files. `recorded_size` gives its answer, and `confirm` the disk's.

A row has the name of a file: a hash, or that of a piece. Functions for one file take either.

Two rules keep a row from naming a disk without the file, whatever runs at the same time. Both
hold under `lock`: a row is pointed at a disk only after the file is durable there, and a spare copy
is deleted only while the row names another disk.
"""

import contextlib
import errno
from collections.abc import Collection, Iterator, Sequence
from functools import partial

from django.conf import settings
from django.db import DatabaseError, connection
from django.db.models import CharField, Expression, F, Q, Value
from django.db.models.functions import Concat

from rs3gw.common import database, node_confirmation, path_checks
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.named_locks import NamedLock
from rs3gw.storage import commit
from rs3gw.storage.core import pieces
from rs3gw.storage.core.disk_states import Disk, DiskState
from rs3gw.storage.core.pieces import Piece
from rs3gw.storage.disks import disk_list, disk_totals, file_marks, s3_bodies
from rs3gw.storage.disks.body_folders import (
    DATA_DIRECTORY_ID,
    Folder,
    Wait,
    data_folder,
    disk_folder,
    working_folders,
)
from rs3gw.storage.disks.body_references import is_referenced
from rs3gw.storage.disks.disk_totals import DiskContents as DiskContents
from rs3gw.storage.errors import StorageError
from rs3gw.storage.models import BodyLocation

LOCK_NAME = "bodies.lock"
LOCK_SECONDS_MAX = 10.0
BATCH_ROWS = 200
ENDPOINT_ID = "s3"
_SELECT = "SELECT disk, size_bytes FROM storage_bodylocation WHERE sha256 = %s"
_UPSERT = (
    "INSERT INTO storage_bodylocation AS l (sha256, disk, size_bytes) VALUES (%s, %s, %s) "
    "ON CONFLICT (sha256) DO UPDATE SET disk = excluded.disk, size_bytes = excluded.size_bytes"
)
_INSERT_IF_NEW = f"{_UPSERT} WHERE l.disk = excluded.disk AND l.size_bytes <> excluded.size_bytes"
_DELETE = "DELETE FROM storage_bodylocation WHERE sha256 = %s AND disk = %s"
_IN_RANGE = (
    "SELECT sha256, size_bytes FROM storage_bodylocation "
    "WHERE disk = %s AND sha256 BETWEEN %s AND %s"
)
_DISKS = "SELECT sha256, disk FROM storage_bodylocation WHERE sha256 IN"
_OF_BODY = f"storage_bodylocation WHERE {pieces.sql_is_file_of('column1')}"
_FILES = {
    "sqlite": f"SELECT sha256, disk FROM {{keys}} wanted CROSS JOIN {_OF_BODY}",  # noqa: S608
    # Without a limit, it expects a ninth of the table for each key.
    "postgresql": "SELECT sha256, disk FROM {keys} wanted CROSS JOIN LATERAL "  # noqa: S608
    f"(SELECT sha256, disk FROM {_OF_BODY} ORDER BY sha256 LIMIT 40) files",
}
_UNFILLED = "SELECT disk, prefixes FROM storage_locationfill WHERE prefixes <> ''"
# The hash of a body and its size in bytes.
Body = tuple[str, int]


def is_file_of(body_hash: Expression | F) -> Q:
    """Return the filter for the rows of all files of the body whose hash this expression gives."""
    end = Concat(body_hash, Value(pieces.AFTER_ALL_SUFFIXES), output_field=CharField())
    return Q(sha256__range=(body_hash, end))


def row_of(sha256: str) -> tuple[str, int]:
    """Return the ID of the disk that a body is recorded for, and its size; "" without a row."""
    return database.fetch_one(_SELECT, (sha256,)) or ("", 0)


def working_ids() -> list[str]:
    """Return the IDs of the places whose rows count as copies."""
    ids = [folder.id for folder in working_folders()]
    return ids if settings.RS3GW_BODY_ENDPOINT is None else [*ids, ENDPOINT_ID]


def folder_of(disk_id: str) -> Folder | None:
    """Return the folder with this ID; None for the endpoint, and for a disk that was removed."""
    if disk_id == DATA_DIRECTORY_ID:
        return data_folder()
    disk = disk_list.find(disk_id)
    return None if disk is None else disk_folder(disk)


def is_whole(disk_id: str = "") -> bool:
    """Return whether the table knows all files of this disk, or else of all disks that work."""
    unfilled = _unfilled_ids()
    return not unfilled or unfilled.isdisjoint([disk_id] if disk_id else working_ids())


def _unfilled_ids(prefix: str = "") -> set[str]:
    ids = {disk_id for disk_id, left in _unfilled_prefixes() if prefix in left}
    return ids.union(disk.id for disk in disk_list.all_disks() if not disk.is_indexed)


@cached_while_quiet
def _unfilled_prefixes() -> list[database.Row]:
    return database.fetch_all(_UNFILLED, ())


def recorded_size(sha256: str) -> int | None:
    """Return a file's size by the table; None if it is not here, or its disk has failed.

    Only where the table is not filled yet, it asks the disk.
    """
    disk_id, size_bytes = row_of(sha256)
    if disk_id == DATA_DIRECTORY_ID or (disk_id and disk_id in working_ids()):
        return size_bytes
    if (unfilled := _unfilled_ids(sha256[:2])) and not unfilled.isdisjoint(working_ids()):
        with contextlib.suppress(OSError):
            return confirm(sha256, searches=False)
    return None


def confirm(sha256: str, *, searches: bool = True) -> int | None:
    """Ask the disk or the endpoint for a file's size, and correct the table.

    A file on a failed disk is no copy, but keeps its row. The same holds for one in the trash,
    unless something refers to it: then it is brought back.

    Args:
        searches: Without the file, also ask the disks on which a whole table does not expect it.
            That costs a seek on each.

    Raises:
        OSError: A disk that may have it does not answer.
        BodyStoreDown: The endpoint does not respond.
    """
    row, asked = row_of(sha256), {""}
    # The body may move to another disk meanwhile.
    while row[0] not in asked:
        asked.add(row[0])
        if (size_bytes := _confirm_on(row[0], sha256, row, Wait.IF_FEW)) is not None:
            return size_bytes
        row = row_of(sha256)
    disks = disk_list.all_disks()
    likely = {DATA_DIRECTORY_ID, ENDPOINT_ID, *(_unfilled_ids(sha256[:2]) if disks else ())}
    others = {disk.id for disk in disks if searches and disk.state != DiskState.SLOW}
    failure = None
    for disk_id in filter(((likely | others) - asked).__contains__, working_ids()):
        try:
            if (size_bytes := _confirm_on(disk_id, sha256, row, Wait.BRIEFLY)) is not None:
                return size_bytes
        except OSError as error:
            failure = error if disk_id in likely else failure
    if failure is not None:
        raise failure
    return None


def _confirm_on(disk_id: str, sha256: str, row: tuple[str, int], wait: Wait) -> int | None:
    if disk_id == ENDPOINT_ID:
        return _confirm_at_endpoint(sha256, row)
    folder = folder_of(disk_id)
    if folder is None or not folder.is_working:
        return None
    status = folder.stat(folder.file_name(sha256), wait)
    if status is None and (row[0] == disk_id or folder.disk is None):
        if folder.stat(folder.trash_name(sha256), wait) and is_referenced(sha256):
            restore_from_trash(folder, sha256)
            status = folder.stat(folder.file_name(sha256), wait)
        elif row[0] == disk_id:
            with if_possible():
                forget_if_gone(folder, sha256)
    if status is not None and row != (disk_id, status.st_size):
        with if_possible():
            record_if_present(folder, sha256)
    return None if status is None else status.st_size


def _confirm_at_endpoint(sha256: str, row: tuple[str, int]) -> int | None:
    if settings.RS3GW_BODY_ENDPOINT is None or pieces.piece_of(sha256) != pieces.WHOLE:
        return None
    size_bytes = s3_bodies.size_of(sha256)
    if size_bytes is None and row[0] == ENDPOINT_ID:
        with if_possible():
            forget(ENDPOINT_ID, [sha256])
        # A write that has found the old row has added none.
        row, size_bytes = ("", 0), s3_bodies.size_of(sha256)
    if size_bytes is not None and row != (ENDPOINT_ID, size_bytes):
        with if_possible():
            record(ENDPOINT_ID, sha256, size_bytes)
    return size_bytes


def if_possible() -> contextlib.AbstractContextManager[None]:
    """For a correction of the table: a node whose database takes no writes must still read."""
    return contextlib.suppress(OSError, DatabaseError, StorageError)


def restore_from_trash(folder: Folder, sha256: str) -> None:
    """Restore a body from the trash, unless a new copy has arrived."""
    path, trashed = folder.file_path(sha256), folder.trash_path(sha256)

    def restore() -> None:
        with contextlib.suppress(FileNotFoundError):
            if path_checks.exists(path):
                trashed.unlink()
            elif path_checks.exists(trashed):
                folder.create_in(str(path.parent), partial(trashed.replace, path))

    folder.run(restore)


def locate(sha256: str) -> Folder:
    """Return the folder that has a body, if this node has it; its disk may have failed."""
    disks = disk_list.all_disks()
    if not disks:
        return data_folder()
    disk_id = row_of(sha256)[0]
    for disk in disks:
        if disk.id == disk_id:
            return disk_folder(disk)
    if disk_id in {DATA_DIRECTORY_ID, ENDPOINT_ID}:
        return data_folder()
    return search_unindexed(sha256, _unfilled_ids(sha256[:2])) or data_folder()


def search_unindexed(sha256: str, more_ids: Collection[str] = ()) -> Folder | None:
    """Ask the disks whose files are not all recorded yet for a body."""
    for disk in disk_list.all_disks():
        if (not disk.is_indexed or disk.id in more_ids) and disk.is_readable:
            folder = disk_folder(disk)
            with contextlib.suppress(OSError):
                if folder.run(
                    partial(path_checks.exists, folder.file_name(sha256)), wait=Wait.BRIEFLY
                ):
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


def record(disk_id: str, sha256: str, size_bytes: int) -> str:
    """Record where a body is, and return where it was. For a folder, hold the `BodyLock`."""
    before = row_of(sha256)[0]
    _commit(disk_id, _UPSERT, [(sha256, disk_id, size_bytes)])
    if before == ENDPOINT_ID and disk_id != ENDPOINT_ID:
        s3_bodies.mark_unused(sha256)
    return before


def record_all(files: Sequence[tuple[str, str, int]]) -> None:
    """Record several files in one transaction, each given as its name, disk ID and size."""
    if files:
        _commit(files[0][1], _UPSERT, sorted(files))


def record_if_present(folder: Folder, sha256: str) -> None:
    with BodyLock(folder, sha256):
        if status := folder.stat(folder.file_name(sha256)):
            record(folder.id, sha256, status.st_size)


def record_first(disk_id: str, sha256: str, size_bytes: int) -> bool:
    """Record a body unless it has a row; return whether it has written one.

    It runs in the caller's transaction, and needs no lock. The file counts as a spare copy only
    once the row of another disk exists, and that stays.
    """
    return database.execute(_INSERT_IF_NEW, (sha256, disk_id, size_bytes)) > 0


def record_found(disk_id: str, bodies: Sequence[Body]) -> None:
    """Like `record_first`, in a transaction of its own."""
    _commit(disk_id, _INSERT_IF_NEW, [(name, disk_id, size_bytes) for name, size_bytes in bodies])


def _commit(disk_id: str, statement: str, rows: Sequence[Sequence[object]]) -> None:
    def change() -> None:
        database.execute_many(statement, rows)
        disk_totals.note_change(disk_id)

    if rows:
        commit.run(change)


def mark_former_copy(name: str, former_id: str, new_id: str) -> None:
    """Mark the old copy of a file whose row is about to name another disk.

    The mark shows after a crash that the copy is left over. `delete_spare_copy` removes the mark.
    """
    if former_id not in {"", new_id} and (former := folder_of(former_id)) and former.is_working:
        file_marks.mark_for(former_id, name).create()


def delete_spare_copy(folder: Folder, sha256: str) -> None:
    """Delete a body from a folder if it was recorded for another one since; does not wait."""
    # The original of a restored or copied node may use the same disks.
    if not folder.is_working or not node_confirmation.is_confirmed():
        return
    try:
        lock = BodyLock(folder, sha256, wait_seconds=0)
    except BodyLocked:
        return
    if row_of(sha256)[0] in {"", folder.id}:
        lock.release()
        return
    # A loss of power must not bring back the old row.
    database.wait_for_sync()
    mark = file_marks.mark_for(folder.id, sha256)

    def delete() -> None:
        with lock:
            folder.file_path(sha256).unlink(missing_ok=True)
            mark.remove()

    folder.run_later(delete)


def forget_if_gone(folder: Folder, *names: str) -> int:
    """Delete the rows of those bodies whose files are no longer in this folder; return how many."""
    # In this order, a file that returns from the trash just now is seen.
    paths = folder.trash_name, folder.file_name
    gone = [name for name in names if not any(folder.stat(path(name)) for path in paths)]
    forget(folder.id, gone)
    # A write that came in between has found the old row, and added none.
    back = [(name, s.st_size) for name in gone if (s := folder.stat(folder.file_name(name)))]
    record_found(folder.id, back)
    return len(gone) - len(back)


def forget(disk_id: str, names: Sequence[str]) -> None:
    _commit(disk_id, _DELETE, [(name, disk_id) for name in names])


def bodies_on(disk_id: str, after: str = "", limit: int = BATCH_ROWS) -> list[Body]:
    """Return the next bodies of a disk, in the order of their names."""
    rows = BodyLocation.objects.filter(disk=disk_id, sha256__gt=after).order_by("sha256")
    return list(rows.values_list("sha256", "size_bytes")[:limit])


def names_on(disk_id: str, after: str = "") -> Iterator[str]:
    while batch := bodies_on(disk_id, after):
        yield from (name for name, _ in batch)
        after = batch[-1][0]


def sizes_with_prefix(disk_id: str, prefix: str) -> dict[str, int]:
    span = prefix.ljust(64, "0"), prefix.ljust(64, "f")
    return {row[0]: row[1] for row in database.fetch_all(_IN_RANGE, (disk_id, *span))}


def disks_of(names: Sequence[str]) -> dict[str, str]:
    """Return the recorded disks of up to a few hundred bodies."""
    return {row[0]: row[1] for row in database.fetch_where_in(_DISKS, (), names)}


def files_of(hashes: Sequence[str]) -> dict[str, dict[Piece, str]]:
    """Return the disk of each copy and piece of up to a few hundred bodies, also a failed one."""
    found: dict[str, dict[Piece, str]] = {}
    for name, disk_id in database.fetch_for_each(_FILES[connection.vendor], hashes, ()):
        found.setdefault(pieces.hash_of(name), {})[pieces.piece_of(name)] = disk_id
    return found


def file_names(hashes: Sequence[str]) -> dict[str, dict[str, str]]:
    """Like `files_of`, by the names of the files."""
    return {
        sha256: {piece.file_name(sha256): disk_id for piece, disk_id in sorted(files.items())}
        for sha256, files in files_of(hashes).items()
    }


def search_pieces(sha256: str) -> dict[Piece, str]:
    """Like `files_of`, but it lists the directories that the table does not know yet."""
    found, unfilled = files_of([sha256]).get(sha256, {}), _unfilled_ids(sha256[:2])
    for folder in (one for one in working_folders() if one.id in unfilled):
        with contextlib.suppress(OSError):
            for name in folder.list_names(f"pieces/{sha256[:2]}"):
                if name.startswith(sha256) and pieces.is_file_name(name):
                    found[pieces.piece_of(name)] = folder.id
    return found


def all_with_prefix(prefix: str) -> list[tuple[str, Disk]]:
    """Return the bodies with this prefix and their disks, unless those were given up."""
    rows = BodyLocation.objects.filter(sha256__range=(prefix, prefix.ljust(64, "f")))
    found = list(rows.values_list("sha256", "disk"))
    disks = {disk.id: disk for disk in disk_list.all_disks() if disk.path}
    return [(name, disks[disk_id]) for name, disk_id in found if disk_id in disks]


def contents_of(disk_id: str) -> DiskContents:
    """Return the totals of a disk, which are kept; too low while the table is being filled."""
    return disk_totals.read(disk_id)
