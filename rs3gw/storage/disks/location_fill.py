"""Fills the table of files in the background, by listing the disks where it may be incomplete.

The table says which disk has each file of this node. All directories are listed after an upgrade or
a restore, and on a disk that came with files, was away, or has an unexpected *stamp* (a number on
the disk that shows whether the disk is as old as the database). After any other start, only the
directories that have changed later than the database are listed, which are few even after a crash.

The remaining work is stored in the database too, so it is always as old as the table.
"""

import logging
import math
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import NamedTuple

from django.conf import settings
from django.db import connection

from rs3gw.common import clock, database, stopping
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.named_locks import NamedLock
from rs3gw.storage import commit
from rs3gw.storage.core.disk_states import Disk
from rs3gw.storage.disks import (
    blind_periods,
    body_locations,
    disk_comparison,
    disk_list,
    disk_stamps,
    disk_totals,
    s3_bodies,
)
from rs3gw.storage.disks.body_folders import DATA_DIRECTORY_ID, PREFIXES, Wait
from rs3gw.storage.disks.body_locations import ENDPOINT_ID
from rs3gw.storage.errors import BodyStoreDown
from rs3gw.storage.models import LocationFill

logger = logging.getLogger(__name__)
# The row of this name says that the fill of a new table was planned.
FIRST_FILL = "planned"
TURN_SECONDS = 25.0
SAVE_SECONDS = 2.0
# After so much work on a disk, it is left to clients for as long.
WORK_SECONDS = 1.0
_FILLS = (
    "SELECT disk, prefixes, digits, blind_until, returned_ms FROM storage_locationfill "
    "ORDER BY disk"
)


class _Fill(NamedTuple):
    disk: str
    prefixes: str
    digits: str
    blind_until: float
    returned_ms: int


@cached_while_quiet
def _all_fills() -> list[_Fill]:
    return [_Fill(*row) for row in database.fetch_all(_FILLS, ())]


def plan_after_gap(class_uids: Iterable[str] = ()) -> None:
    """Plan the listing of all directories that may have changed without the database knowing.

    Call this when the node starts, before it changes anything.
    """
    with body_locations.if_possible():
        disk_stamps.compare()
    earlier = _unplanned_ids()
    changed = blind_periods.open_period(class_uids) | dict.fromkeys(earlier, PREFIXES)
    disk_totals.has_noted_start.set()
    # A node must start on a full disk. The fill then plans by the blind periods.
    with body_locations.if_possible():
        if not LocationFill.objects.filter(disk=FIRST_FILL).exists():
            _plan_first_fill()
            _plan(FIRST_FILL, ())
        for disk_id in changed.keys() & _all_ids():
            _plan(disk_id, changed[disk_id])
        _compare_data_directory()


def _compare_data_directory() -> None:
    """Schedule a scan of all files in the data directory if its stamp differs from the index."""
    disk_stamps.compare_data_directory(partial(_plan, DATA_DIRECTORY_ID, PREFIXES))


def _all_ids() -> list[str]:
    ids = [disk.id for disk in disk_list.all_disks() if disk.has_marker]
    endpoint = [] if settings.RS3GW_BODY_ENDPOINT is None else [ENDPOINT_ID]
    return [*ids, *endpoint, DATA_DIRECTORY_ID]


def _plan_first_fill() -> None:
    for disk_id in _all_ids():
        folder = body_locations.folder_of(disk_id)
        if body_locations.bodies_on(disk_id, limit=1) or disk_totals.has_rows(disk_id):
            _plan(disk_id, PREFIXES, disk_totals.DIGITS)
        else:
            _plan(
                disk_id, blind_periods.changed_prefixes(folder, -math.inf) if folder else PREFIXES
            )


def _unplanned_ids() -> list[str]:
    """Return the disks with a blind period that this database has not heard of."""
    planned = {fill.disk: fill.blind_until for fill in _all_fills()}
    periods = blind_periods.open_periods()
    return [one for one in _all_ids() if one in periods and periods[one].until != planned.get(one)]


def _plan(disk_id: str, prefixes: Sequence[str], digits: str = "") -> None:
    """Add directories of a disk to those that still have to be listed."""
    period, disk = blind_periods.open_periods().get(disk_id), disk_list.find(disk_id)

    def add(fill: LocationFill) -> None:
        fill.prefixes = " ".join(dict.fromkeys([*fill.prefixes.split(), *prefixes]))
        fill.returned_ms = disk.returned_ms if disk and prefixes == PREFIXES else fill.returned_ms
        fill.digits = digits or fill.digits
        fill.blind_until = period.until if period else fill.blind_until

    _update(disk_id, add)


def _update(disk_id: str, change: Callable[[LocationFill], None]) -> None:
    def write() -> None:
        fill, _ = LocationFill.objects.select_for_update().get_or_create(disk=disk_id)
        change(fill)
        fill.save()

    commit.run(write)


def skip_empty_endpoint() -> None:
    """An empty store needs no search, which could take a new node's first files for unknown."""
    is_empty = next(s3_bodies.iter_body_names(), None) is None
    if is_empty and not body_locations.bodies_on(ENDPOINT_ID, limit=1):
        with body_locations.if_possible():
            commit.run(partial(LocationFill.objects.filter(disk=ENDPOINT_ID).update, prefixes=""))
            _close_periods()


def take_turn() -> bool:
    """Work on each disk for a while, beside the clients; return whether work may be left."""
    compared = disk_stamps.compare()
    disk_stamps.renew_changed(compared)
    is_stamp_owed = False
    # On a full disk, the next commit that succeeds brings another turn.
    with body_locations.if_possible():
        _compare_data_directory()
        is_stamp_owed = disk_stamps.renew_data_directory()
    return _fill_all(_ids_with(compared), TURN_SECONDS) or is_stamp_owed


def _ids_with(disks: Iterable[Disk]) -> list[str]:
    """Return the IDs of these disks, and of the places for files that are not disks."""
    return [*(disk.id for disk in disks), *(one for one in _all_ids() if not disk_list.find(one))]


def finish(*, with_endpoint: bool = False) -> None:
    """Fill the table now and at full speed, for a command that needs all of it."""
    ids = _ids_with(disk_stamps.compare(Wait.FULLY))
    _fill_all([one for one in ids if with_endpoint or one != ENDPOINT_ID], math.inf)


def _fill_all(working_ids: Sequence[str], seconds_max: float) -> bool:
    planned = {fill.disk: fill.returned_ms for fill in _all_fills() if fill.prefixes}
    unindexed = (d for d in disk_list.all_disks() if d.has_marker and not d.is_indexed)
    unplanned = {disk.id for disk in unindexed if planned.get(disk.id) != disk.returned_ms}
    for disk_id in unplanned.union(_unplanned_ids()):
        _plan(disk_id, PREFIXES)
    turns = [
        _DiskTurn(fill.disk, seconds_max, is_working=fill.disk in working_ids)
        for fill in _all_fills()
        if fill.digits or (fill.prefixes and fill.disk in working_ids)
    ]
    # Other threads do not see what the caller's transaction has written.
    if len(turns) < 2 or connection.in_atomic_block:
        for turn in turns:
            turn.run()
    else:
        with ThreadPoolExecutor(len(turns), thread_name_prefix="fill") as pool:
            try:
                list(pool.map(_DiskTurn.run_in_thread, turns))
            except KeyboardInterrupt:
                stopping.begin()
                raise
    _close_periods()
    if turns and (
        left := sum(len(f.prefixes.split()) for f in _all_fills() if f.disk in working_ids)
    ):
        logger.info("the table of files is being filled; directories left: %d", left)
    return bool(turns)


def _close_periods() -> None:
    periods = blind_periods.open_periods()
    for fill in _all_fills() if periods else ():
        period = periods.get(fill.disk)
        if period and not fill.prefixes and period.until == fill.blind_until:
            blind_periods.close(fill.disk, period)


class _DiskTurn:
    """A time slice of the fill on one disk. The rows of a failed disk are only counted."""

    def __init__(self, disk_id: str, seconds_max: float, *, is_working: bool) -> None:
        self._disk_id = disk_id
        self._is_working = is_working
        self._is_background = seconds_max < math.inf
        self._paused_at = clock.monotonic()
        self._ends_at = self._paused_at + seconds_max

    def run_in_thread(self) -> None:
        try:
            self.run()
        finally:
            connection.close()

    def run(self) -> None:
        lock = NamedLock(body_locations.LOCK_NAME, f"fill {self._disk_id}")
        if not lock.acquire(0.0 if self._is_background else 10 * TURN_SECONDS):
            return
        try:
            while self._should_continue() and self._advance():
                pass
        except (OSError, BodyStoreDown) as error:
            # Its probe reports a disk that fails.
            if self._disk_id == DATA_DIRECTORY_ID:
                raise
            logger.warning("the files of %s cannot be recorded for now: %s", self._disk_id, error)
        finally:
            lock.release()

    def _should_continue(self) -> bool:
        if self._is_background and clock.monotonic() - self._paused_at >= WORK_SECONDS:
            clock.sleep(WORK_SECONDS)
            self._paused_at = clock.monotonic()
        return clock.monotonic() < self._ends_at and not stopping.is_stopping()

    def _advance(self) -> bool:
        """Work for a moment and save the position; return False if there was nothing to do."""
        rows = LocationFill.objects.filter(disk=self._disk_id)
        fill = rows.get()
        if fill.digits:
            disk_totals.recount(fill.disk, fill.digits[0])
            commit.run(partial(rows.update, digits=fill.digits[1:]))
            return True
        left, saves_at = fill.prefixes.split(), clock.monotonic() + SAVE_SECONDS
        if not left or not self._is_working:
            return False
        while left and clock.monotonic() < saves_at and self._should_continue():
            if (
                disk_comparison.compare_prefix(fill.disk, left[0], self._should_continue)
                is not None
            ):
                del left[0]
        disk = disk_list.find(fill.disk)
        if not left and disk and disk.returned_ms == fill.returned_ms:
            disk_list.update_disk(fill.disk, is_indexed=True)
        # Another process may have started meanwhile, and planned more.
        unchanged = rows.filter(
            prefixes=fill.prefixes, blind_until=fill.blind_until, returned_ms=fill.returned_ms
        )
        commit.run(partial(unchanged.update, prefixes=" ".join(left)))
        return True
