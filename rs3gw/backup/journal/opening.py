"""Begins the journal, resumes it after a start, and ends it."""

import logging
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
from rs3gw.common import clock, identity, node_confirmation
from rs3gw.common.node_confirmation import Cause
from rs3gw.storage.core.disk_states import Disk
from rs3gw.storage.disks import disk_list
from rs3gw.storage.disks.body_folders import disk_folder

logger = logging.getLogger(__name__)
# More than a node changes in a second, or ever leaves out of its journal.
POSITIONS_PER_SECOND = 2**24


def position_after(highest: int) -> int:
    """Return a position that no earlier database of this node has reached, even on a lost disk."""
    return max(highest + POSITIONS_PER_SECOND, int(clock.now()) * POSITIONS_PER_SECOND)


def begin_if_off() -> None:
    """Begin a journal that continues no other. A disk joins it with its next backup."""
    if journal_state.shared().phase == Phase.ON or not node_confirmation.is_confirmed():
        return
    _set_phase(Phase.OFF)
    try:
        notes.install_triggers(is_serving=True)
    except OperationalError as error:
        raise BackupError("The database is busy. The backup is made again.") from error
    found = _read(disk_list.all_disks()).values()
    position = position_after(max([notes.last_position(), *map(OnDisk.last_position, found)]))
    notes.set_positions(position)
    _set_phase(Phase.ON, position)


def end() -> None:
    """Note no more changes. The database keeps its last position."""
    if notes.has_any_trigger():
        _set_phase(Phase.OFF)
        notes.remove_triggers()


def give_up_backups() -> None:
    """Let the journal begin anew, because the database may not be the one that the disks follow."""
    if (state := index_copies.load()).copies:
        index_copies.save(replace(state, copies={}))
        _set_phase(Phase.OFF)


def resume_at_next_use() -> None:
    _set_phase(Phase.UNKNOWN)


def _set_phase(phase: Phase, position: int = 0) -> None:
    state = journal_state.shared()
    with state.locked():
        state.reset(phase, position)


def resume(state: JournalState) -> None:
    """Go on where the disks end. The caller holds the lock of the state."""
    copies = index_copies.load().copies
    if not copies or not notes.has_triggers():
        state.reset(Phase.OFF)
        return
    found = _read(disk for disk in disk_list.all_disks() if disk.id in copies)
    backups = [copy.position for copy in copies.values()]
    newest = max([*backups, *map(OnDisk.last_position, found.values())])
    if newest > notes.last_position():
        stop_at_older_database(state)
        return
    # If the disks with the newest records are away, the notes before those may be gone.
    position = notes.last_position(newest) or notes.last_position()
    records = [record for one in found.values() for record in one.records]
    holders = {
        disk.id: Holder(since=copies[disk.id].position, cut=f"start {clock.now_ms()}")
        for disk, own in found.items()
        if not own.may_lack_end
        and _fill_gaps(disk, own, Chains(copies[disk.id].position, records), position)
    }
    state.reset(Phase.ON if position else Phase.OFF, position)
    state.set_holders(holders)


def _fill_gaps(disk: Disk, own: OnDisk, chains: Chains, position: int) -> bool:
    """Give a disk the records that only others have, as after a crash between two appends.

    Returns:
        Whether it has all records from its backup up to the position.
    """
    if not chains.reaches(position):
        return False
    spans = {record.span for record in own.records}
    missing = [record for record in chains.records_up_to(position) if record.span not in spans]
    if sum(record.size_bytes for record in missing) > SEGMENT_BYTES:
        return False
    if missing:
        try:
            disk_folder(disk).run(partial(_copy, missing, disk), size_bytes=SEGMENT_BYTES)
        except OSError:
            return False
    return True


def _copy(records: Iterable[Record], disk: Disk) -> None:
    segment = Segment(disk_folder(disk), journal_keys.current().id)
    segment.append(b"".join(map(segments.read_record, records)))


def _read(disks: Iterable[Disk]) -> dict[Disk, OnDisk]:
    """Leave out the disks that do not answer."""
    found = {}
    for disk in (one for one in disks if one.is_working):
        with suppress(OSError):
            found[disk] = segments.read_disk(disk.path, [journal_keys.current().id])
    return found


def stop_at_older_database(state: JournalState) -> None:
    """Leave the journal as it is, for a recovery. The caller holds the lock of the state."""
    state.reset(Phase.OFF)
    reason = (
        "Its database is older than the journal on its disks. Stop the node, and put the right "
        "database back, or run `rs3gw setup --recover`."
    )
    if not node_confirmation.has_unconfirmed_mark():
        node_confirmation.mark_unconfirmed(Cause.COPIED, reason, shared_actor=identity.load().actor)
    logger.error("this node deletes and sends nothing until it is confirmed. %s", reason)
