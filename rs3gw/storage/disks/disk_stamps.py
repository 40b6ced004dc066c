"""Notices when somebody has put back an old copy of a disk or of this node's database.

The database is called the *index*, because it lists the objects. A node with an old index would
take the files of newer objects for garbage, and delete them. To detect that, each disk has a
*stamp*: a small file with a *generation* number. After a disk's files have changed, the disk gets a
stamp with a higher generation, which is normally the present Unix time.

Background work keeps the stamps current, in two calls:

1. `compare` checks each disk's stamp against the generation that the index expects.
2. `renew_changed` writes a new stamp on each disk whose *fingerprint* has changed. The fingerprint
   is a string that changes when the disk gains or loses a file.

If the index expects 100, `compare` can find these stamps:

- 100 (`Age.SAME`): All is well.
- 90 (`Age.OLDER`): The disk is an old copy. It is scanned again, to learn which files it has.
- 110 (`Age.NEWER`): The index is an old copy. The disk is scanned again, and the files that the
  index does not know are protected from deletion. The stamp is also reported to the start's rules,
  which may make the node unconfirmed.

The node's data directory can have files of objects too, and so has a stamp. The two calls for it
are `compare_data_directory` and `renew_data_directory`. A `Folder` is a disk or the data directory.
"""

import json
import logging
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import asdict, replace
from functools import partial
from pathlib import Path

from django.db import connection

from rs3gw.common import (
    clock,
    copy_signs,
    database,
    json_codec,
    node_confirmation,
    unchanged_files,
)
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.copy_signs import NewerDisk, Signs
from rs3gw.common.named_locks import NamedLock
from rs3gw.common.private_file import write_durably
from rs3gw.common.slots import Slot
from rs3gw.storage import commit
from rs3gw.storage.core.disk_states import Disk
from rs3gw.storage.core.generations import Age, Expected, Stamp
from rs3gw.storage.disks import blind_periods, body_locations, disk_list, disk_totals
from rs3gw.storage.disks.body_folders import Folder, Wait, data_folder, disk_folder
from rs3gw.storage.errors import DiskError
from rs3gw.storage.models import DiskStamp

logger = logging.getLogger(__name__)
FILE_NAME = "stamp.json"
# The key of the `DiskStamp` row for all disks without a row of their own; see `note_restore`.
ANY_DISK = "any"
# The shortest time in seconds between two stamps on a disk that keeps changing.
PAUSE_SECONDS = 5
# The longest wait in seconds for the lock under which stamps are compared and written.
LOCK_SECONDS_MAX = 60.0
_SELECT_EXPECTED = "SELECT disk, written, issued, noticed, contents FROM storage_diskstamp"
# Returns whether this node's region (its cluster) has any other node. A `Slot` is a function whose
# implementation is connected at the start, in `rs3gw.wiring`.
has_other_members: Slot[[], bool] = Slot()


class Expectations(dict[str, Expected]):
    """The generations that the index expects, by the disk's ID, with a default for other disks.

    A stamp and the index cannot be written atomically, so each `Expected` is a range. A stamp
    matches if `written <= generation <= max(issued, noticed)`. The fields of an `Expected` are:

    - `written`: the last generation that is known to be on the disk.
    - `issued`: the last generation that this index has begun to write to the disk.
    - `noticed`: a generation that this index did not write, but has adopted; normally 0.
    - `contents`: the disk's fingerprint at the time of its last stamp.
    """

    def __missing__(self, disk_id: str) -> Expected:
        return self.get(ANY_DISK, Expected())


def expectations() -> Expectations:
    """Read from the index which generation each disk should have."""
    return Expectations(
        {
            disk_id: Expected(written, issued, noticed, contents)
            for disk_id, written, issued, noticed, contents in database.fetch_all(
                _SELECT_EXPECTED, ()
            )
        }
    )


# `cached_while_quiet` caches a function's result until the database changes.
_cached_expectations = cached_while_quiet(expectations)


def read_file(root: Path) -> Stamp:
    """Return the stamp in a disk's folder; a missing or damaged stamp gives generation 0."""
    try:
        return json_codec.decode(Stamp, json.loads(unchanged_files.read_bytes(root / FILE_NAME)))
    except OSError, ValueError:
        return Stamp()


def _read_stamp(folder: Folder) -> Stamp:
    """Return a folder's stamp; raise `OSError` if the folder's disk is not mounted."""
    stamp = read_file(Path(folder.root))
    # Check this after the read, because a disk that is gone by then seems to have generation 0.
    folder.require_mounted()
    return stamp


def _read_stamps(disks: Iterable[Disk], wait: Wait) -> dict[Disk, Stamp]:
    """Return the stamp of each disk, leaving out disks that are gone or do not answer."""
    stamps = {}
    for disk in disks:
        folder = disk_folder(disk)
        # `run` makes the call in a thread of the disk; `wait` limits the wait for a slow disk.
        with suppress(OSError):
            stamps[disk] = folder.run(partial(_read_stamp, folder), wait=wait)
    return stamps


def _listable_disks() -> list[Disk]:
    """Return the disks whose files can be listed now."""
    return [disk for disk in disk_list.all_disks() if disk.can_be_listed]


def compare(wait: Wait = Wait.BRIEFLY) -> list[Disk]:
    """Compare each disk's stamp with the index, and react to mismatches.

    A disk that is not mounted or does not answer is not judged, and is left for a later call. A
    missing or damaged stamp counts as generation 0, so a disk that has had a stamp is then older.

    Returns:
        The disks whose stamps could be read, whether or not they matched.
    """
    stamps = _read_stamps(_listable_disks(), wait)
    # Without any stamp to compare, the index need not be read.
    expected = _cached_expectations() if stamps else Expectations()
    disk_ages = (expected[disk.id].age_of(stamp.generation) for disk, stamp in stamps.items())
    if any(age is not Age.SAME for age in disk_ages):
        # Another thread may just be writing a stamp. So read again under the lock before reacting.
        with _stamp_lock():
            stamps = _read_stamps(stamps.keys(), wait)
            _handle_mismatches(stamps)
    return list(stamps)


def ages(*, leave_out: Collection[str]) -> dict[str, tuple[Age, Stamp]]:
    """Return whether each disk is older than the index, newer, or a match; change nothing.

    Args:
        leave_out: The paths of disks that must not be read.

    Returns:
        The result of the comparison and the stamp, by each disk's path.
    """
    disks = (disk for disk in _listable_disks() if disk.path not in leave_out)
    stamps = _read_stamps(disks, Wait.BRIEFLY)
    expected = expectations()
    return {
        disk.path: (expected[disk.id].age_of(stamp.generation), stamp)
        for disk, stamp in stamps.items()
    }


def has_newer_disk() -> bool:
    """Return whether any disk is newer than the index."""
    expected = expectations()
    stamps = _read_stamps(_listable_disks(), Wait.FULLY)
    return any(
        expected[disk.id].age_of(stamp.generation) is Age.NEWER for disk, stamp in stamps.items()
    )


def _handle_mismatches(stamps: Mapping[Disk, Stamp]) -> None:
    """Schedule a scan of each disk whose stamp does not match, and protect the newer disks' files.

    In the end the index adopts the stamps, so that each mismatch is handled only once.
    """
    expected = expectations()
    disk_ages = {disk: expected[disk.id].age_of(stamp.generation) for disk, stamp in stamps.items()}
    newer = [
        NewerDisk(disk.path, stamps[disk].generation, stamps[disk].is_alone)
        for disk, age in disk_ages.items()
        if age is Age.NEWER
    ]
    if newer:
        copy_signs.report(Signs(newer_disks=newer))
    for disk, age in disk_ages.items():
        if age is Age.SAME:
            continue
        _log_mismatch(disk.path, age)
        if age is Age.NEWER:
            # Protect the files that the index does not know from being deleted as garbage.
            blind_periods.record_used_disk(disk.id)
        # Treat the disk as if it had just returned from an absence, which starts a new scan.
        disk_list.update_disk(disk.id, is_indexed=False, returned_ms=clock.now_ms())
        _adopt_stamp(disk.id, stamps[disk])


def accept(disk: Disk) -> None:
    """Make the index adopt a disk's stamp, because a person has deliberately added the disk."""
    with _stamp_lock():
        # There is one stamp, or none if the disk does not answer.
        for stamp in _read_stamps([disk], Wait.FULLY).values():
            _adopt_stamp(disk.id, stamp)


def _adopt_stamp(folder_id: str, stamp: Stamp) -> None:
    """Record a folder's present stamp in the index, so that the stamp counts as a match."""
    previous = expectations()[folder_id]
    noticed = max(previous.noticed, stamp.generation)
    # `issued` stays, so that a backup on the disk can still be recognized as newer than the index.
    # `contents` is left empty, which makes the folder due for a new stamp.
    _save_expected(
        {folder_id: Expected(written=stamp.generation, issued=previous.issued, noticed=noticed)}
    )


def age_of_data_directory() -> Age:
    """Return whether the data directory is older than the index, newer, or a match.

    This function must change no file, because the read-only command `rs3gw check` uses it. So it
    avoids the cache, whose own connection changes the database's files when it closes.
    """
    return _age_of(data_folder(), expectations())


def _age_of(folder: Folder, expected: Expectations) -> Age:
    """Read a folder's stamp, and return how the folder compares with the index."""
    return expected[folder.id].age_of(_read_stamp(folder).generation)


def compare_data_directory(read_again: Callable[[], None]) -> None:
    """Notice that the data directory or the index was replaced by a copy from another time.

    The only reaction is a new scan of the directory. Its files that the index does not know are
    already protected from deletion, because `blind_periods` records, outside the database, the
    periods whose writes the index may have missed.

    Args:
        read_again: Schedules a scan of the directory's files, and is called after a mismatch.
            The index adopts the stamp only afterwards, so a crash cannot lose the scan.
    """
    folder = data_folder()
    if _age_of(folder, _cached_expectations()) is Age.SAME:
        return
    # Another process may just be writing a stamp. So compare again under the lock before reacting.
    with _stamp_lock():
        if (age := age_of_data_directory()) is not Age.SAME:
            _log_mismatch(folder.root, age)
            read_again()
            _adopt_stamp(folder.id, _read_stamp(folder))


def _log_mismatch(path: str, age: Age) -> None:
    """Log that a folder is older or newer than the index."""
    logger.warning("%s is %s than the index, and is read again", path, age.name.lower())


def note_restore(*, restored: int, found: int) -> None:
    """Record that the index was restored from a backup, so that no disk counts as newer.

    After a deliberate restore, the disks are rightly ahead of the index. A restored index has no
    `DiskStamp` rows, so this saves one row for `ANY_DISK`, which accepts all present stamps.

    For example, a backup from the time 100 is restored, while the disks have stamps up to 130 and
    backups of the index up to 120. Then `restored` is 100, `found` is 120, and the row accepts the
    generations 0 to 130.

    Args:
        restored: The Unix time or the generation of the backup that was restored.
        found: The generation of the newest backup that the node keeps on its disks (see `renew`).
    """
    stamps = _read_stamps(_listable_disks(), Wait.FULLY).values()
    noticed = max([found, *(stamp.generation for stamp in stamps)])
    _save_expected({ANY_DISK: Expected(issued=restored, noticed=noticed)})


def renew_changed(disks: Iterable[Disk]) -> None:
    """Write new stamps on the given disks whose files have changed.

    The other disks are not touched, so that they can stay asleep.
    """
    due = [disk for disk in disks if disk.is_working and _needs_stamp_now(disk.id)]
    if due:
        _compare_and_stamp_disks(due, above=0, wait=Wait.BRIEFLY)


def renew_data_directory() -> bool:
    """Write a new stamp into the data directory if it has gained or lost files of objects.

    A stamp is written at most once in `PAUSE_SECONDS`. None is written if the node is unconfirmed,
    or if the directory has never had such files.

    Returns:
        Whether a change still waits for its stamp, so that the caller should call again soon.
    """
    folder = data_folder()
    may_be_stamped = _has_had_object_files(folder.id) and node_confirmation.is_confirmed()
    if not may_be_stamped:
        return False
    if _needs_stamp_now(folder.id):
        with _stamp_lock():
            _stamp_folders([folder], above=0, wait=Wait.FULLY)
    return _has_changed(folder.id)


# Returns whether the folder with a given ID has ever had files of objects.
_has_had_object_files = cached_while_quiet(disk_totals.has_rows)


def _needs_stamp_now(folder_id: str) -> bool:
    """Return whether a folder has changed, and its last stamp is at least `PAUSE_SECONDS` old."""
    # A generation is normally the Unix time of its stamp, so it tells when that was written.
    seconds_since_stamp = clock.now() - _cached_expectations()[folder_id].issued
    # The result is negative if the clock was set back, and that must not hold up the next stamp.
    is_recent = 0 <= seconds_since_stamp < PAUSE_SECONDS
    return not is_recent and _has_changed(folder_id)


def _has_changed(folder_id: str) -> bool:
    """Return whether a folder's fingerprint has changed since its last stamp."""
    return _cached_expectations()[folder_id].contents != _fingerprint(folder_id)


@cached_while_quiet
def _fingerprint(folder_id: str) -> str:
    """Return a fingerprint that changes whenever a folder needs a new stamp.

    The fingerprint changes when the folder gains or loses a file. It also changes when the node
    gets its first peer or loses its last, because a stamp records that in `is_alone`.
    """
    return f"{disk_totals.change_mark(folder_id)} {has_other_members()}"


def renew(disk: Disk, *, above: int) -> int:
    """Write a new stamp on a disk, even if its files are unchanged, and return the generation.

    The node keeps backups of its index on its disks. It calls this before it writes such a backup,
    and numbers the backup with the returned generation.

    Args:
        above: The new generation is higher than this, which is the number of the last backup.

    Raises:
        DiskError: The disk cannot be written, or the node is unconfirmed, for example because this
            disk is newer than the index.
    """
    generation = _compare_and_stamp_disks([disk], above, Wait.FULLY)
    if not generation:
        raise DiskError(f"{disk.path} cannot be written. `rs3gw disks` shows its state.")
    return generation


def _compare_and_stamp_disks(disks: Sequence[Disk], above: int, wait: Wait) -> int:
    """React to any mismatch on the given disks, and then write new stamps if the node is confirmed.

    Return the new generation, which is higher than `above`; 0 if the node is unconfirmed, or if no
    disk could be written.
    """
    with _stamp_lock():
        stamps = _read_stamps(disks, wait)
        _handle_mismatches(stamps)
        if not node_confirmation.is_confirmed():
            return 0
        readable_folders = [disk_folder(disk) for disk in stamps]
        return _stamp_folders(readable_folders, above, wait)


def _stamp_folders(folders: Sequence[Folder], above: int, wait: Wait) -> int:
    """Write a stamp with the next generation number into the folders, and into the index.

    The number is the present Unix time, raised if necessary to exceed `above` and every generation
    that the index knows. Return that number, or 0 if no folder could be written.

    A folder goes from 100 to 105 in three steps. Its stamp matches after each, even after a crash:

    1. The index sets `issued` to 105, and so accepts 100 to 105.
    2. The folder gets the stamp 105.
    3. The index sets `written` to 105, and so accepts only 105.

    The caller holds the lock, and has compared the present stamps with the index.
    """
    expected = expectations()
    highest_known = max([above, *(row.highest for row in expected.values())])
    generation = max(highest_known + 1, int(clock.now()))
    fingerprints = {folder.id: _fingerprint(folder.id) for folder in folders}
    _save_expected(
        {folder.id: replace(expected[folder.id], issued=generation) for folder in folders}
    )
    stamp = Stamp(generation, is_alone=not has_other_members())
    expected_after_write = {}
    for folder in folders:
        if _write(folder, stamp, wait):
            # `noticed` goes back to 0, because the new generation is higher.
            expected_after_write[folder.id] = Expected(
                written=generation, issued=generation, contents=fingerprints[folder.id]
            )
    _save_expected(expected_after_write)
    return generation if expected_after_write else 0


def _write(folder: Folder, stamp: Stamp, wait: Wait) -> bool:
    """Write a stamp durably; on a failure, report the disk's error and return False."""

    def write() -> None:
        folder.require_mounted()
        write_durably(Path(folder.root, FILE_NAME), json.dumps(asdict(stamp)))

    try:
        folder.run(write, wait=wait)
    except OSError as error:
        folder.report_write_error(error)
        return False
    return True


def _save_expected(rows: Mapping[str, Expected]) -> None:
    """Save the expected generations of some folders in one durable transaction."""

    def write() -> None:
        if connection.vendor == "postgresql":
            # The server may be set to commit asynchronously. If it lost this commit in a crash, the
            # disk would seem newer than the index.
            database.execute("SET LOCAL synchronous_commit = on", ())
        for disk_id, row in rows.items():
            DiskStamp(disk=disk_id, **asdict(row)).save()

    if rows:
        commit.run(write)
        database.wait_for_sync()


@contextmanager
def _stamp_lock() -> Iterator[None]:
    """Hold the lock on stamps, which all processes of this node share; may raise `DiskError`."""
    lock = NamedLock(body_locations.LOCK_NAME, "stamps")
    if not lock.acquire(LOCK_SECONDS_MAX):
        raise DiskError("Another process still waits for a disk. `rs3gw disks` shows which.")
    try:
        yield
    finally:
        lock.release()
