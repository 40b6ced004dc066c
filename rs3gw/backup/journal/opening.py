"""Turns the journal of database changes on and off, and resumes it after a node has started.

A node with too few peers must be able to recover a lost database by itself. So it keeps a backup of
the database on some of its object disks. Beside each backup it writes the *journal*, a log of the
rows that have changed since. A change reaches the journal in two steps:

1. A database trigger inserts a *note* that names the changed row. The note's ID is the change's
   *position*, a number that only grows.
2. The module `writing` turns notes into *records*, and appends those to the journal's files
   (*segments*) on each *holder*. A holder is a disk that currently gets the journal.

The node's processes share a `JournalState`. It has the holders, the position up to which the
journal is written, and a phase, which this module sets:

- UNKNOWN: The node has just started. `writing` calls `resume`, which compares the disks with the
  database, and then sets ON or OFF.
- ON: Changes are appended to the journal. The backup task ensures this with `begin_if_off` before
  it makes a backup.
- OFF: No journal is written. `turn_off` and `give_up_backups` set this phase when the backups stop,
  when the database's schema changes, and when the node is unconfirmed.

An *unconfirmed* node may be a restored or copied one. It deletes and sends nothing until it is
confirmed.
"""

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from functools import partial

from django.db import OperationalError

from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.core.journal_format import Chains, Record
from rs3gw.backup.journal import journal_keys, notes, segments
from rs3gw.backup.journal.segments import SEGMENT_BYTES, OnDisk, Segment
from rs3gw.backup_status import index_copies, journal_state
from rs3gw.backup_status.journal_state import Holder, JournalState, Phase
from rs3gw.common import clock, copy_signs, node_confirmation
from rs3gw.common.copy_signs import Signs
from rs3gw.storage.core.disk_states import Disk
from rs3gw.storage.disks import disk_list
from rs3gw.storage.disks.body_folders import disk_folder

# More changes than a node can make in a second. It is also more changes than ever wait to be
# journaled, so `position_after` uses the same number as a safety gap.
POSITIONS_PER_SECOND = 2**24


def position_after(highest: int) -> int:
    """Return a position far above `highest`, which no earlier database of this node has reached.

    `highest` is the highest position that the caller has found, but a missing disk may have higher
    ones. So the result is also at least the Unix time multiplied by `POSITIONS_PER_SECOND`.
    """
    return max(highest + POSITIONS_PER_SECOND, int(clock.now()) * POSITIONS_PER_SECOND)


def begin_if_off() -> None:
    """Turn the journal on at a fresh position, unless it is on or the node is unconfirmed.

    The new journal continues no earlier one, and has no holders yet. A disk becomes a holder with
    its next backup.

    Raises:
        BackupError: The database is too busy to install the triggers.
    """
    if journal_state.shared().phase == Phase.ON or not node_confirmation.is_confirmed():
        return
    # The phase may still be UNKNOWN. OFF keeps `writing` from resuming the old journal meanwhile.
    _set_phase(Phase.OFF)
    try:
        # `is_serving` says that requests may be writing, so each table is locked for its trigger.
        notes.install_triggers(is_serving=True)
    except OperationalError as error:
        raise BackupError("The database is busy. The backup is made again.") from error
    journals = _read_journals(disk_list.all_disks()).values()
    highest = max([notes.last_position(), *map(OnDisk.last_position, journals)])
    position = position_after(highest)
    # Delete all notes, and make the next change get a position above `position`.
    notes.set_positions(position)
    _set_phase(Phase.ON, position)


def turn_off() -> None:
    """Turn the journal off and remove its triggers, unless the database has no such trigger.

    Changes then leave no more notes, so the database stays at its last position.
    """
    if notes.has_any_trigger():
        _set_phase(Phase.OFF)
        notes.remove_triggers()


def give_up_backups() -> None:
    """Forget the backups on the disks, and turn the journal off. No file on the disks is deleted.

    Call this if the database may not be the one that those backups and their journal belong to,
    or if the backups will not be kept current. The triggers stay; call `turn_off` to remove them.
    If no backup is recorded, nothing changes.
    """
    # `index_copies` is the node's record of its backups. `copies` has them by the ID of their disk.
    backup_state = index_copies.load()
    if backup_state.copies:
        index_copies.save(replace(backup_state, copies={}))
        _set_phase(Phase.OFF)


def resume_at_next_use() -> None:
    """Make the next write of the journal call `resume` first."""
    _set_phase(Phase.UNKNOWN)


def _set_phase(phase: Phase, position: int = 0) -> None:
    """Lock the shared state, and reset it to this phase and position, without holders."""
    state = journal_state.shared()
    with state.locked():
        state.reset(phase, position)


def resume(state: JournalState) -> None:
    """Find out from the disks where the journal ends, and set the shared state to continue there.

    For example, the disks A and B have backups at position 100. After a crash, A has the records up
    to 150, B has those up to 140, and the database has notes up to 160. The journal continues at
    150. B gets the records that it lacks from A, and both become holders. The next write of the
    journal then appends the changes from 151 to 160.

    A disk that cannot be given all records since its backup keeps its files, but gets no records
    until its next backup. So the journal can be on without a single holder.

    The caller must hold the lock of `state`.
    """
    # The backups by disk ID. A backup's `position` is the position from which the journal goes on.
    backups = index_copies.load().copies
    if not backups or not notes.has_triggers():
        # There is no backup to continue, or a missing trigger has let changes pass without a note.
        state.reset(Phase.OFF)
        return

    # Step 1: Find the position at which the journal continues.
    journals = _read_journals(disk for disk in disk_list.all_disks() if disk.id in backups)
    backup_positions = [backup.position for backup in backups.values()]
    end_on_disks = max([*backup_positions, *map(OnDisk.last_position, journals.values())])
    if end_on_disks > notes.last_position():
        # The disks have changes beyond the database's newest note.
        stop_at_older_database(state)
        return
    # Normally, continue at the newest note up to `end_on_disks`. There may be no such note (0):
    # notes are deleted once they are journaled, and the disks that got them may now be missing.
    # Then continue at the database's newest note. No disk has reached it, so none becomes a holder.
    position = notes.last_position(highest=end_on_disks) or notes.last_position()

    # Step 2: Make a holder of each disk that has, or can be given, all records up to `position`.
    records_of_all_disks = [record for journal in journals.values() for record in journal.records]
    holders = {}
    for disk, journal in journals.items():
        if journal.may_lack_end:
            # The journal has gone on without this disk, or a file there cannot be read. Either way
            # the disk may lack the newest records, and does not become a holder.
            continue
        backup_position = backups[disk.id].position
        # Link the records into gapless sequences that start at this disk's backup.
        chains = Chains(backup_position, records_of_all_disks)
        is_complete = _copy_missing_records(disk, journal, chains, position)
        if is_complete:
            # `cut` is an arbitrary marker text. Whenever it changes, each process begins a new
            # segment on this disk.
            holders[disk.id] = Holder(since=backup_position, cut=f"start {clock.now_ms()}")
    # A position of 0 means that the database has no note at all, so there is nothing to continue.
    state.reset(Phase.ON if position else Phase.OFF, position)
    state.set_holders(holders)


def _copy_missing_records(disk: Disk, journal: OnDisk, chains: Chains, position: int) -> bool:
    """Copy to a disk the records that only other disks have, as after a crash between two appends.

    If more than one segment's worth of records is missing, nothing is copied.

    Args:
        journal: What the disk has of the journal.
        chains: The records of all disks, linked into gapless sequences that start at this disk's
            backup. `chains.reaches(position)` says whether such a sequence ends at `position`.
        position: The position at which the journal will continue.

    Returns:
        Whether the disk now has all records from its backup up to `position`.
    """
    if not chains.reaches(position):
        return False
    # A span is the range of positions that a record covers.
    spans = {record.span for record in journal.records}
    missing = [record for record in chains.records_up_to(position) if record.span not in spans]
    if sum(record.size_bytes for record in missing) > SEGMENT_BYTES:
        return False
    if missing:
        # `run` calls the function, and raises `OSError` if the disk is slow or hangs. `size_bytes`
        # tells it how much may be written.
        try:
            disk_folder(disk).run(
                partial(_append_to_new_segment, missing, disk), size_bytes=SEGMENT_BYTES
            )
        except OSError:
            return False
    return True


def _append_to_new_segment(records: Iterable[Record], disk: Disk) -> None:
    """Read these records from their files, and append them to a new segment on `disk`."""
    segment = Segment(disk_folder(disk), journal_keys.current().id)
    segment.append(b"".join(map(segments.read_record, records)))


def _read_journals(disks: Iterable[Disk]) -> dict[Disk, OnDisk]:
    """Read the journal from each working disk. A disk whose read fails is silently left out.

    Only the segments that were written with the journal's current encryption key are read.
    """
    journals = {}
    for disk in disks:
        if disk.is_working:
            with suppress(OSError):
                journals[disk] = segments.read_disk(disk.path, [journal_keys.current().id])
    return journals


def stop_at_older_database(state: JournalState) -> None:
    """Turn the journal off, and report that the database is out of date.

    Call this when the journal on the disks has changes that the database lacks. The journal's files
    stay as they are, for a recovery. The caller must hold the lock of `state`.
    """
    state.reset(Phase.OFF)
    copy_signs.report(Signs(is_journal_ahead=True))
