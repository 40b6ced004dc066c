"""Which files the index of a backup needs, and which it knows to be garbage."""

import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from itertools import chain, islice

from django.conf import settings
from django.db.models import Exists, OuterRef

from cluster import selectors as cluster
from rs3gw.backup.core.backup_format import Writer
from rs3gw.bodies import body_reads, body_search
from rs3gw.common import database
from rs3gw.storage import commit, rows
from rs3gw.storage.core import body_name_set
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.disks import (
    blind_periods,
    body_locations,
    body_references,
    disk_list,
    unknown_files,
    unused_bodies,
)
from rs3gw.storage.disks.body_folders import Folder, data_folder, disk_folder, working_folders
from rs3gw.storage.disks.unknown_files import FOLDERS
from rs3gw.storage.models import InlineBody, KeptBody, ObjectVersion, PartReference, UploadPart

# Rows of a backup that belong to no table.
GARBAGE = "backup.garbage"
GARBAGE_FILES_MAX = 1_000_000
BATCH_ROWS = 500
TIME_ERROR_SECONDS = 0.002

PAGE_ROWS = 500
_PAGE = (
    f"SELECT {rows.ENTRY_COLUMNS} FROM storage_objectversion "  # noqa: S608  (our own columns)
    "WHERE id < %s AND state = 'live' ORDER BY id DESC LIMIT %s"
)


def needed_files() -> bytes:
    """Return the bodies outside the database as a `body_name_set`; call it inside a snapshot."""
    is_inline = Exists(InlineBody.objects.filter(sha256=OuterRef("sha256")))
    queries = (
        model._base_manager.filter(~is_inline).order_by().values_list("sha256", flat=True)
        for model in (ObjectVersion, PartReference, UploadPart, KeptBody)
    )
    return body_name_set.pack(chain.from_iterable(query.iterator() for query in queries))


def count_in_data_directory(needed: bytes) -> int:
    return sum(body_name_set.contains(needed, name) for name in _names_in(data_folder()))


def _names_in(folder: Folder) -> Iterator[str]:
    is_whole = body_locations.is_whole(folder.id)
    return body_locations.names_on(folder.id) if is_whole else folder.body_names()


def garbage_records(writer: Writer, needed: bytes, *, before: float) -> Iterator[bytes]:
    """Yield the files that wait for the collector, so that a restore does not call them unknown."""
    rows = map(json.dumps, islice(_garbage(needed, before), GARBAGE_FILES_MAX))
    while batch := list(islice(rows, BATCH_ROWS)):
        yield writer.rows(GARBAGE, ("name", "written_at"), batch)


def _garbage(needed: bytes, before: float) -> Iterator[tuple[str, float]]:
    unsearched = blind_periods.open_periods()
    for folder in working_folders():
        period = unsearched.get(folder.id)
        with suppress(OSError):
            for name in _names_in(folder):
                if body_name_set.contains(needed, name) or unused_bodies.must_stay(
                    name, heeds_backups=False
                ):
                    continue
                status = folder.stat(folder.file_path(name))
                if status is None or status.st_mtime >= before:
                    continue
                if period is None or not period.covers(status.st_mtime, before, 0.0):
                    yield name, status.st_mtime


def forget_garbage(written_at: Mapping[str, float]) -> None:
    """Take a backup's garbage off the unknown files, unless it was written again since."""
    names, unknown = iter(written_at), unknown_files.waiting().filter(store=FOLDERS)
    while batch := list(islice(names, BATCH_ROWS)):
        same = [
            row.pk
            for row in unknown.filter(name__in=batch)
            if abs(row.written_at.timestamp() - written_at[row.name]) < TIME_ERROR_SECONDS
        ]
        if same:
            commit.run(unknown.filter(pk__in=same).delete)


def recover_from_trash() -> None:
    """Move files back from the disks' trash, if the restored index refers to them again."""
    disks = (disk for disk in disk_list.all_disks() if disk.can_be_listed)
    for folder in (data_folder(), *map(disk_folder, disks)):
        with suppress(OSError):
            for name in filter(body_references.is_referenced, folder.list_names("trash")):
                if folder.is_working:
                    body_locations.restore_from_trash(folder, name)
                elif status := folder.stat(folder.trash_name(name)):
                    # On a read-only disk, the file is read where it is.
                    body_locations.record_found(folder.id, [(name, status.st_size)])


def entries_without_files() -> Iterator[Entry]:
    """Yield the versions that a node alone cannot read; a member has only its share anyway."""
    if cluster.has_other_members() or settings.RS3GW_BODY_ENDPOINT is not None:
        return
    for page in pages_of_entries():
        for entry in page:
            large = (name for name, size in entry.bodies() if not body_reads.is_inline(size))
            if not entry.headers.tier and not all(map(can_read_alone, large)):
                yield entry


def can_read_alone(sha256: str) -> bool:
    """Return whether this node can read a body without peers: whole, or from enough pieces."""
    if body_reads.has_body(sha256):
        return True
    files = body_locations.search_pieces(sha256).items()
    folders = {piece.file_name(sha256): body_locations.folder_of(disk) for piece, disk in files}
    names = (name for name, folder in folders.items() if folder and folder.is_readable)
    return sha256 in body_search.readable_from(names)


def pages_of_entries() -> Iterator[list[Entry]]:
    before = 2**62
    while page := rows.intact_entries(database.fetch_all(_PAGE, (before, PAGE_ROWS))):
        yield page
        before = page[-1].row_id or 0
