"""Chooses the disks that get a backup of the index, keeps those backups current, and removes them.

The index is the metadata of all objects, which lives in the node's database. A node without enough
peers keeps a backup of the index on several of its object disks, each with a journal of the later
changes, so that it can recover a lost database. A background task calls `take_turn` periodically,
and `end` once the region has enough nodes.

`State` is the node's record of these backups, with one `Copy` for each disk. A catalog is a local
cache of what one disk's backup contains, with which the next backup writes only the changes.
"""

import logging
import math
from contextlib import suppress

from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.journal import journal_keys, opening, writing
from rs3gw.backup.on_disks import copy_writing, due_copies, index_changes, key_sharing
from rs3gw.backup.on_disks.due_copies import FAILURES_MAX
from rs3gw.backup_status import index_copies
from rs3gw.backup_status.index_copies import Copy, State
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.common import clock, node_confirmation
from rs3gw.common.errors import Rs3gwError
from rs3gw.storage.core.disk_states import Disk, DiskState, DiskUse
from rs3gw.storage.disks import disk_devices, disk_list, disk_reserve, disk_stamps, spare_drives
from rs3gw.storage.disks.body_folders import disk_folder

logger = logging.getLogger(__name__)
# How long one round may spend on a disk that needs its first, whole backup while other disks have
# backups to keep current. The next round continues the interrupted backup.
TURN_SECONDS = 60.0


def take_turn(count: int) -> None:
    """Choose up to `count` disks, and make the backups that are due on them.

    Once all chosen disks are up to date, the backups on other disks and those with former keys are
    erased. If no backup is due, no disk is touched.
    """
    writing.keep_notes_few()
    # The shares come first, because a backup is of no use without its key.
    key_sharing.take_turn()
    state, key_id = index_copies.load(), journal_keys.current().id
    chosen = spare_drives.keep_room(_choose(state, count))
    copies = {disk: _copy_on(disk, state) for disk in chosen}
    basis, current = index_changes.basis(len(chosen)), index_copies.current_disks(state)
    due = [
        disk
        for disk, copy in copies.items()
        if due_copies.is_due(disk, copy, is_sufficient=disk in current and copy.basis == basis)
    ]
    if key_id not in state.key_ids:
        state.key_ids.append(key_id)
        # The key has changed. Backups with the former key stay until new backups have replaced
        # them.
        state.behind_since = clock.now()
    if due or not chosen:
        state.behind_since = min(state.behind_since or math.inf, clock.now())
    index_copies.save(state)
    for disk in due:
        if due_copies.may_try(copies[disk]):
            _write(state, disk, len(chosen))
    is_waiting = any(
        copies[disk].failures or copies[disk].made_at < state.behind_since for disk in due
    )
    if chosen and not is_waiting and (state.behind_since or len(state.copies) > len(chosen)):
        _erase_others(state, chosen, key_id)
        state.behind_since = 0.0
        index_copies.save(state)


def end(state: State) -> None:
    """Turn the journal off and erase the backups, because the node no longer keeps them current.

    Each disk also gets a marker, so that a recovery ignores an old backup on a disk that is away.
    """
    for disk in _compared_disks():
        with suppress(BackupError):
            copy_writing.mark_ended(disk, state.serial)
    opening.turn_off()
    spare_drives.keep_room(())
    _erase_others(state, [], "")
    index_copies.save(State(serial=state.serial))


def _choose(state: State, count: int) -> list[Disk]:
    """Return the best `count` disks for the backups, at most one on each device.

    A backup stays on its disk as long as the disk works, unless the database is on that disk too. A
    backup also moves if only another disk has the room to recover the index.
    """
    beside_index, successor = disk_devices.beside_data_directory(), spare_drives.successor()

    def rank(disk: Disk) -> tuple[object, ...]:
        """Return a sort key by which the best disk comes first. Each item is a drawback."""
        copy = state.copies.get(disk.id)
        return (
            copy.failures // FAILURES_MAX if copy else 0,
            disk.use != DiskUse.IN_USE,
            disk in beside_index,
            disk != successor and not disk_reserve.has_room_for_index(disk),
            not (copy and copy.made_at),
            copy is None,
            disk.state != DiskState.OK,
            -disk.free_bytes,
        )

    by_device: dict[int, Disk] = {}
    for disk in sorted(_working_disks(), key=rank):
        if disk.use != DiskUse.DRAINED:
            by_device.setdefault(disk_devices.device_of(disk_folder(disk)), disk)
    return list(by_device.values())[:count]


def _copy_on(disk: Disk, state: State) -> Copy:
    """Return the state's `Copy` for a disk, and add an empty one if the disk has none.

    A disk that was away and has returned may have any backup or none, so it begins again with an
    empty `Copy` and without a catalog.
    """
    copy = state.copies.get(disk.id)
    if copy is None or copy.returned_ms != disk.returned_ms:
        copy_writing.delete_catalogs(disk.id)
        copy = state.copies[disk.id] = Copy(returned_ms=disk.returned_ms)
    return copy


def _write(state: State, disk: Disk, copy_count: int) -> None:
    """Make one backup on a disk, and record the success or the failure in `state`.

    Args:
        copy_count: The number of disks that get a backup and the journal.
    """
    copy, began_at = state.copies[disk.id], clock.now()
    mark, basis = index_changes.mark(), index_changes.basis(copy_count)
    takes_turns = not copy.made_at and any(other.made_at for other in state.copies.values())
    try:
        opening.begin_if_off()
        state.serial = disk_stamps.renew(disk, above=state.serial)
        index_copies.save(state)
        run = copy_writing.CopyRun(disk, TURN_SECONDS if takes_turns else math.inf)
        copy.position = run.write(state.serial, copy_count, is_first=not copy.mark)
        copy.made_at = began_at
        # Save the new position before the older journal is deleted. Otherwise a start after a crash
        # would look for records that are gone.
        index_copies.save(state)
        run.delete_older_journal()
    except TransferInterrupted:
        return
    except Rs3gwError as error:
        logger.warning("the index was not backed up to %s: %s", disk.path, error.message)
        copy.failures, copy.problem = copy.failures + 1, error.message
    else:
        copy.mark, copy.basis, copy.failures, copy.problem = mark, basis, 0, ""
    copy.tried_at = clock.now()
    index_copies.save(state)


def _erase_others(state: State, chosen: list[Disk], key_id: str) -> None:
    """Erase the backups on all disks that are not chosen, and those with another key than `key_id`.

    A disk that is away now is erased with the first backup after its return.
    """
    state.copies = {disk.id: state.copies[disk.id] for disk in chosen}
    index_copies.save(state)
    writing.keep_holders(set(state.copies))
    copy_writing.keep_catalogs(state.copies, key_id)
    for disk in _compared_disks():
        kept = {key_id} if disk.id in state.copies else set()
        with suppress(BackupError):
            copy_writing.erase(disk, set(state.key_ids) - kept)


def _compared_disks() -> list[Disk]:
    """Return the working disks, or no disks if any turns out to be newer than the database."""
    disks = [disk for disk in disk_stamps.compare() if disk.is_working]
    return disks if node_confirmation.is_confirmed() else []


def _working_disks() -> list[Disk]:
    return [disk for disk in disk_list.all_disks() if disk.is_working]
