"""Finds the files that the index has never known, and keeps them until a person releases them.

They may be the only copies of objects whose entries were lost. The collector searches a place for
them before it deletes anything there.
"""

import itertools
from collections.abc import Callable, Iterable, Iterator
from functools import partial

from django.db.models import QuerySet

from rs3gw.common import clock, database
from rs3gw.storage import commit, short_transactions
from rs3gw.storage.disks import blind_periods, body_locations, s3_bodies
from rs3gw.storage.disks.blind_periods import BODY_STORE, CLASS_PREFIX, Period
from rs3gw.storage.disks.body_folders import Folder
from rs3gw.storage.models import UnknownFile

# The store of the files in all folders: they may move from one disk to another.
FOLDERS = "folders"
BATCH_ROWS = 200
HASH_CHARS = 64
NAME_CHARS_MAX = 128
# A crash leaves the files of the writes that it interrupts, shortly after the last change.
INTERRUPTED_SECONDS = 10.0
ENDPOINT_ERROR_SECONDS = 1.5
# Name, size in bytes, and the time of writing in Unix seconds.
Found = tuple[str, int, float]
IsKnown = Callable[[str], bool]
_IS_KEPT = "SELECT 1 FROM storage_unknownfile WHERE store = %s AND name = %s"


def is_kept(store: str, name: str) -> bool:
    return database.fetch_one(_IS_KEPT, (store, name)) is not None


def waiting() -> QuerySet[UnknownFile]:
    """Return the files that wait for a person."""
    return UnknownFile.objects.filter(is_released=False)


def search_folder(folder: Folder, is_known: IsKnown) -> None:
    """Search a folder if that is due; raises `OSError` if its disk fails."""

    def unused() -> Iterator[Found]:
        for name in folder.body_names():
            if not is_known(name) and (status := folder.stat(folder.file_path(name))):
                _record_location(folder, name, status.st_size)
                yield name, status.st_size, status.st_mtime

    search(folder.id, FOLDERS, unused())


def _record_location(folder: Folder, name: str, size_bytes: int) -> None:
    """An older index lacks the row, and a drain of the disk would leave the file behind."""
    if folder.disk is not None and len(name) == HASH_CHARS:
        with body_locations.BodyLock(folder, name):
            if body_locations.locate(name).disk is None:
                body_locations.record(folder.id, name, size_bytes)


def search_body_store(is_known: IsKnown) -> None:
    """Search the S3 body store if that is due; raises `BodyStoreDown`."""
    if store := s3_bodies.endpoint():
        search(BODY_STORE, BODY_STORE, (one for one in store.listing() if not is_known(one[0])))


def skip_empty_body_store() -> None:
    """An empty store needs no search, which could take a new node's first files for unknown."""
    if next(s3_bodies.iter_body_names(), None) is None:
        search(BODY_STORE, BODY_STORE, ())


def search(place: str, store: str, unused: Iterable[Found]) -> None:
    """Keep the unused files from a place's blind period; without one, `unused` is not read."""
    period = blind_periods.open_periods().get(place)
    if period is None:
        return
    error_seconds = 0.0 if store == FOLDERS else ENDPOINT_ERROR_SECONDS
    rows = (
        _row(store, found, period)
        for found in unused
        if period.covers(found[2], clock.now(), error_seconds) and len(found[0]) <= NAME_CHARS_MAX
    )
    while batch := list(itertools.islice(rows, BATCH_ROWS)):
        commit.run(partial(UnknownFile.objects.bulk_create, batch, ignore_conflicts=True))
    database.wait_for_sync()
    blind_periods.close(place, period)


def _row(store: str, found: Found, period: Period) -> UnknownFile:
    name, size_bytes, written_at = found
    return UnknownFile(
        store=store,
        name=name,
        size_bytes=size_bytes,
        written_at=clock.from_ms(int(written_at * 1000)),
        may_be_interrupted=written_at < period.since + INTERRUPTED_SECONDS,
    )


def forget_known(store: str, is_known: IsKnown) -> None:
    """Take the files off the list whose objects have returned, as from another node."""
    rows, after = UnknownFile.objects.filter(store=store).order_by("name"), ""
    while names := list(rows.filter(name__gt=after).values_list("name", flat=True)[:BATCH_ROWS]):
        if known := list(filter(is_known, names)):
            commit.run(rows.filter(name__in=known).delete)
        after = names[-1]


def release_all() -> None:
    """Let the collector delete the listed files."""
    # A storage class keeps the copies of unseen versions, unless a row says that they may go.
    in_classes = waiting().filter(store__startswith=CLASS_PREFIX)
    short_transactions.update_in_batches(in_classes, is_released=True)
    short_transactions.delete_in_batches(waiting())
