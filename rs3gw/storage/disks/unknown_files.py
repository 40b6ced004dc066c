"""Finds the files that the index has never known, and protects them from garbage collection.

The index is the node's database of objects. After it was lost or replaced by an older copy, the
disks have files that no object refers to. They look like garbage, but may be the only copies of
objects whose entries were lost. So they are put on a list (`UnknownFile`), and stay until their
objects return or a person releases them.

A *place* is a disk, the node's S3 endpoint, or a storage class. Its *blind period* is the time
whose writes the index may have missed (see `blind_periods`). Before anything is deleted in a place,
the place is searched for unused files from that period.

A file with a mark (see `file_marks`) is not unknown. Its process died before it had reported the
file to anybody, so no index has relied on it.
"""

import itertools
import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial

from django.db.models import QuerySet

from rs3gw.common import clock, database
from rs3gw.storage import commit, short_transactions
from rs3gw.storage.disks import blind_periods, body_locations, file_marks, waiting_deletes
from rs3gw.storage.disks.blind_periods import BODY_STORE, CLASS_PREFIX, Period
from rs3gw.storage.disks.body_references import is_referenced
from rs3gw.storage.models import UnknownFile

# The value of `UnknownFile.store` for the files on all disks. They share one value, because a file
# may move from one disk to another.
FOLDERS = "folders"
# How many rows of the list are read or written at a time.
BATCH_ROWS = 200
# The time of writing that is given for a file whose time cannot be read. Every period covers it.
UNDATED = math.inf
# A file with a longer name than this is not listed.
NAME_CHARS_MAX = 128
# A file that was written within this many seconds after the index's last change may be from a write
# that a crash has interrupted, and that was never acknowledged.
INTERRUPTED_SECONDS = 10.0
# By how many seconds the time that an S3 endpoint gives for a file may be wrong.
ENDPOINT_ERROR_SECONDS = 1.5
# A file that a search has found: its name, its size in bytes, and when it was written, in Unix
# seconds.
Found = tuple[str, int, float]
IsKnown = Callable[[str], bool]
_IS_KEPT = "SELECT 1 FROM storage_unknownfile WHERE store = %s AND name = %s"


def is_kept(store: str, name: str) -> bool:
    """Return whether a file is on the list of unknown files."""
    return database.fetch_one(_IS_KEPT, (store, name)) is not None


def waiting() -> QuerySet[UnknownFile]:
    """Return the listed files that no person has released yet."""
    return UnknownFile.objects.filter(is_released=False)


def search(place: str, unused: Iterable[Found]) -> None:
    """List the unknown files among all unused files of a place, and end its blind period."""
    if period := blind_periods.open_periods().get(place):
        note(place, unused)
        blind_periods.close(place, period)


def note(place: str, unused: Iterable[Found]) -> None:
    """List those of these unused files that were written during the place's blind period.

    If the place has no blind period, `unused` is not iterated.
    """
    period = blind_periods.open_periods().get(place)
    if period is None:
        return
    store = _store_of(place)
    error_seconds = 0.0 if store == FOLDERS else ENDPOINT_ERROR_SECONDS
    rows = (
        _row(store, (name, size_bytes, written_at), period)
        for name, size_bytes, written_at in unused
        if period.covers(written_at, clock.now(), error_seconds) and len(name) <= NAME_CHARS_MAX
        # A new or restored index has missed all of the past, so it trusts no mark.
        if not (period.since and _is_marked(place, name))
    )
    _keep(rows)


def note_uncommitted(place: str, unrecorded: Sequence[Found]) -> None:
    """List the unused files that were written shortly before a blind period began.

    A file is written before its object is committed, so the commit of such a file may have fallen
    into the blind period.

    Args:
        unrecorded: Files that are on the disk, but have no row in the table of files.
    """
    beginnings = blind_periods.beginnings() if unrecorded else []
    known_until = blind_periods.known_until() if unrecorded else 0.0
    rows = [
        _row(_store_of(place), (name, size_bytes, written_at), Period(since, since))
        for name, size_bytes, written_at in unrecorded
        if written_at > known_until
        for since in beginnings
        if 0 <= since - written_at <= commit.COMMIT_TIMEOUT_SECONDS and not is_referenced(name)
        if not _is_marked(place, name)
    ]
    if rows:
        _keep(iter(rows))


def _is_marked(place: str, name: str) -> bool:
    """Return whether a file on a disk has a mark, which shows that its write never finished."""
    return _store_of(place) == FOLDERS and file_marks.mark_for(place, name).exists()


def _store_of(place: str) -> str:
    """Return the value of `UnknownFile.store` for the files in a place."""
    return place if place == BODY_STORE or place.startswith(CLASS_PREFIX) else FOLDERS


def _keep(rows: Iterator[UnknownFile]) -> None:
    """Add rows to the list in batches, and wait until the database has synced them."""
    while batch := list(itertools.islice(rows, BATCH_ROWS)):
        commit.run(partial(UnknownFile.objects.bulk_create, batch, ignore_conflicts=True))
    database.wait_for_sync()


def _row(store: str, found: Found, period: Period) -> UnknownFile:
    """Build the list's row for a found file. An undated file gets the end of the blind period."""
    name, size_bytes, written_at = found
    return UnknownFile(
        store=store,
        name=name,
        size_bytes=size_bytes,
        written_at=clock.from_ms(
            int((period.until if written_at == UNDATED else written_at) * 1000)
        ),
        may_be_interrupted=written_at < period.since + INTERRUPTED_SECONDS,
    )


def forget_known(store: str, is_known: IsKnown) -> None:
    """Take the files off the list whose objects have returned, for example from another node."""
    rows, after = UnknownFile.objects.filter(store=store).order_by("name"), ""
    while names := list(rows.filter(name__gt=after).values_list("name", flat=True)[:BATCH_ROWS]):
        if known := list(filter(is_known, names)):
            commit.run(rows.filter(name__in=known).delete)
        after = names[-1]


def forget(names: Sequence[str]) -> None:
    """Take a batch of files on disks off the list, so that they can be deleted if unused.

    Call `wake_deletes` after the last batch.
    """
    if names:
        commit.run(UnknownFile.objects.filter(store=FOLDERS, name__in=names).delete)


def forget_referenced() -> None:
    """Take all files off the list that an object refers to again, except in storage classes."""
    for store in (FOLDERS, BODY_STORE):
        forget_known(store, is_referenced)


def forget_referenced_among(hashes: Sequence[str]) -> None:
    """Take the files of a batch of bodies off the list if their objects have returned."""
    listed = UnknownFile.objects.filter(store=FOLDERS)
    if listed.exists():
        names = [name for files in body_locations.file_names(hashes).values() for name in files]
        kept = [name for name in names if is_kept(FOLDERS, name)]
        forget(list(filter(is_referenced, kept)))


def release_all() -> None:
    """Release all listed files, so that the garbage collector deletes them."""
    # A storage class keeps the copies of unseen versions, unless a row says that they may go.
    in_classes = waiting().filter(store__startswith=CLASS_PREFIX)
    short_transactions.update_in_batches(in_classes, is_released=True)
    short_transactions.delete_in_batches(waiting())
    wake_deletes()


def wake_deletes() -> None:
    """Make the queued deletes due again that were postponed because their files were listed."""
    waiting_deletes.wake(body_locations.working_ids(), 0.0, waiting_deletes.UNKNOWN_SECONDS)
