"""Finds the files that the index has never known, and keeps them until a person releases them.

They may be the only copies of objects whose entries were lost. A place is searched for them
before anything is deleted there. A file with a mark (`file_marks`) is not unknown: its process died
before it had told anybody of the file, so no index has counted on it.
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

# The store of the files in all folders: they may move from one disk to another.
FOLDERS = "folders"
BATCH_ROWS = 200
# The time of a file that cannot be read. Every period covers it.
UNDATED = math.inf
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


def search(place: str, unused: Iterable[Found]) -> None:
    """Like `note`, for all unused files of a place; that ends its blind period."""
    if period := blind_periods.open_periods().get(place):
        note(place, unused)
        blind_periods.close(place, period)


def note(place: str, unused: Iterable[Found]) -> None:
    """Keep the unused files from a place's blind period; without one, `unused` is not read."""
    period = blind_periods.open_periods().get(place)
    if period is None:
        return
    store = _store_of(place)
    error_seconds = 0.0 if store == FOLDERS else ENDPOINT_ERROR_SECONDS
    rows = (
        _row(store, found, period)
        for found in unused
        if period.covers(found[2], clock.now(), error_seconds) and len(found[0]) <= NAME_CHARS_MAX
        # A new or restored index has missed all of the past, so it trusts no mark.
        if not (period.since and _is_marked(place, found))
    )
    _keep(rows)


def note_uncommitted(place: str, unrecorded: Sequence[Found]) -> None:
    """Keep the unused files that were waiting for their commits when a blind period began."""
    beginnings = blind_periods.beginnings() if unrecorded else []
    known_until = blind_periods.known_until() if unrecorded else 0.0
    rows = [
        _row(_store_of(place), found, Period(since, since))
        for found in unrecorded
        if found[2] > known_until
        for since in beginnings
        if 0 <= since - found[2] <= commit.COMMIT_TIMEOUT_SECONDS and not is_referenced(found[0])
        if not _is_marked(place, found)
    ]
    if rows:
        _keep(iter(rows))


def _is_marked(place: str, found: Found) -> bool:
    return _store_of(place) == FOLDERS and file_marks.mark_for(place, found[0]).exists()


def _store_of(place: str) -> str:
    return place if place == BODY_STORE or place.startswith(CLASS_PREFIX) else FOLDERS


def _keep(rows: Iterator[UnknownFile]) -> None:
    while batch := list(itertools.islice(rows, BATCH_ROWS)):
        commit.run(partial(UnknownFile.objects.bulk_create, batch, ignore_conflicts=True))
    database.wait_for_sync()


def _row(store: str, found: Found, period: Period) -> UnknownFile:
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
    """Take the files off the list whose objects have returned, as from another node."""
    rows, after = UnknownFile.objects.filter(store=store).order_by("name"), ""
    while names := list(rows.filter(name__gt=after).values_list("name", flat=True)[:BATCH_ROWS]):
        if known := list(filter(is_known, names)):
            commit.run(rows.filter(name__in=known).delete)
        after = names[-1]


def forget(names: Sequence[str]) -> None:
    """Make ordinary files of a batch in the folders. Call `wake_deletes` after the last batch."""
    if names:
        commit.run(UnknownFile.objects.filter(store=FOLDERS, name__in=names).delete)


def forget_referenced() -> None:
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
    """Let the collector delete the listed files."""
    # A storage class keeps the copies of unseen versions, unless a row says that they may go.
    in_classes = waiting().filter(store__startswith=CLASS_PREFIX)
    short_transactions.update_in_batches(in_classes, is_released=True)
    short_transactions.delete_in_batches(waiting())
    wake_deletes()


def wake_deletes() -> None:
    waiting_deletes.wake(body_locations.working_ids(), 0.0, waiting_deletes.UNKNOWN_SECONDS)
