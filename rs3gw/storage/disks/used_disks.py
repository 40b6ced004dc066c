"""Takes over a disk that already has files: this node's own former disk, or a dead node's disk.

A disk is a folder for object files. A disk that has been used has a *marker*: a small file with the
disk's ID, the name of its node, and a proof of its region (a region is one cluster of nodes).

When an operator adds a folder that has a marker, `disk_changes` calls `take`, which does this:

1. It checks that this node may have the disk (`_reason_to_refuse`).
2. If the disk was another node's, it gives the disk a new ID (`_adopt`). The object files are in a
   subfolder named after the ID, so that subfolder is renamed. If the other node comes back, it does
   not recognise the disk, and two nodes never delete files from the same folder.
3. It protects the files from garbage collection. This node's database of objects, the *index*, may
   not know them, and they may be the only copies of objects.
"""

from dataclasses import replace
from enum import Enum, auto
from functools import partial
from itertools import product
from pathlib import Path

from rs3gw.common import clock, identity, path_checks
from rs3gw.common.private_file import sync_directory
from rs3gw.common.slots import Slot
from rs3gw.storage.core import pieces
from rs3gw.storage.core.disk_states import Disk, DiskUse, Marker, why_foreign, why_refused
from rs3gw.storage.disks import (
    blind_periods,
    body_references,
    disk_list,
    disk_probes,
    disk_stamps,
    disk_totals,
)
from rs3gw.storage.disks.body_folders import DIRECTORIES, PREFIXES, disk_folder
from rs3gw.storage.errors import DiskError

# How many files of a disk are compared with the index, if its marker has no proof.
SAMPLE_FILES = 5000


class Owner(Enum):
    """The state of the node that a disk's marker names.

    `DEAD` means that the node has failed, has left or was removed. `UNKNOWN` means that this region
    knows no node of that name.
    """

    RUNNING = auto()
    DEAD = auto()
    UNKNOWN = auto()


# A `Slot` is a callback. `rs3gw.wiring` connects each to code that this package may not import.
# `owner_named(name)` returns the state of the node with that name.
owner_named: Slot[[str], Owner] = Slot()
# `why_for_recovery(path)` returns "" if the disk may simply be added. It returns a refusal for the
# operator if the disk has a backup from which the index should be recovered instead.
why_for_recovery: Slot[[str], str] = Slot()


def take(path: str, marker: Marker) -> Disk:
    """Take over the used disk at `path` with all its files, and return this node's new `Disk`.

    The caller adds the disk to the node's list of disks. The disk's files are scanned afterwards.

    Raises:
        DiskError: This node may not take the disk, or cannot write to it.
    """
    try:
        if reason := _reason_to_refuse(path, marker):
            raise DiskError(f"{path} cannot be used. {reason}")
        is_guessed = not _is_proven(marker)
        disk = replace(_adopt(path, marker), is_origin_guessed=is_guessed)
    except OSError as error:
        raise DiskError(f"{path} cannot be used: {disk_probes.why_not_written(error)}") from None
    # A "blind period" is a time in which files were written that the index may not know. Garbage
    # collection spares such files. For this disk, the period is all the time until now.
    blind_periods.record_used_disk(disk.id)
    # Each disk has a generation number, its "stamp", by which the node notices that the disk is
    # newer or older than the index. The operator has added this disk on purpose, so accept its
    # stamp without an alarm.
    disk_stamps.accept(disk)
    # `is_indexed` stays False until the disk's files have been scanned. `taken_ms` is the
    # time of the takeover.
    return replace(disk, use=DiskUse.IN_USE, is_indexed=False, taken_ms=clock.now_ms())


def _reason_to_refuse(path: str, marker: Marker) -> str:
    """Return why this node must not take the disk, as a message for the operator; "" if it may.

    The first case that fits the disk's marker decides:

    - The disk's ID is in this node's list already: refused.
    - The disk is not of this region, whatever the name of its node: refused.
    - The marker has this node's name: allowed, unless the index should be recovered from the disk.
    - The marker has another name: allowed only if that node is dead.
    """
    own_node_id, owner_name = identity.load().node_id, marker.node_id
    path_by_disk_id = {disk.id: disk.path for disk in disk_list.all_disks() if disk.path}
    if marker.disk_id in path_by_disk_id or not owner_name:
        return why_refused(marker, path_by_disk_id, own_node_id)
    if not is_from_this_region(path, marker):
        # The operator of a node that has lost its index needs the way to a recovery.
        is_lone_namesake = owner_name == own_node_id and not disk_stamps.has_other_members()
        return (why_for_recovery(path) if is_lone_namesake else "") or why_foreign(marker)
    if owner_name == own_node_id:
        # Only a node that is alone in its region needs the check for a backup. Such a node keeps
        # the backups of its index on its disks, so this disk may have the only backup of an index
        # that is newer than the present one.
        if disk_stamps.has_other_members():
            return ""
        return why_for_recovery(path)
    owner = owner_named(owner_name)
    if owner is Owner.UNKNOWN:
        return why_foreign(marker)
    if owner is Owner.RUNNING:
        return (
            f"It belongs to the node {owner_name}, which has not failed. Put it back there. "
            f"If {owner_name} has just died, try again when `rs3gw nodes` shows it as failed."
        )
    # The owner is a dead node of this region.
    return ""


def is_from_this_region(path: str, marker: Marker) -> bool:
    """Return whether a disk was written by a node of this region.

    Its marker decides. If that has no proof, the index must know most of the disk's files.

    Raises:
        OSError: The disk cannot be read.
    """
    if marker.proofs or _is_proven(marker):
        return _is_proven(marker)
    folder = disk_folder(Disk(id=marker.disk_id, path=path))
    if not folder.run(partial(path_checks.is_dir, folder.root)):
        return True
    known_count = unknown_count = 0
    for prefix, directory in product(PREFIXES, DIRECTORIES):
        names = list(filter(pieces.is_file_name, folder.list_names(f"{directory}/{prefix}")))
        hashes_in_index = body_references.with_prefix(prefix) if names else set()
        known = sum(pieces.hash_of(name) in hashes_in_index for name in names)
        known_count, unknown_count = known_count + known, unknown_count + len(names) - known
        if known_count + unknown_count >= SAMPLE_FILES:
            break
    if known_count + unknown_count == 0:
        # A backup of an index has the small objects, even where no object has a file.
        return not folder.list_names("index")
    # A lone node's objects may have been copied to this region, whose index then knows them all.
    stamp = folder.run(partial(disk_stamps.read_file, Path(folder.root)))
    is_of_lone_node = stamp.is_alone and disk_stamps.has_other_members()
    return known_count > unknown_count and not is_of_lone_node


def _is_proven(marker: Marker) -> bool:
    """Return whether a marker has this region's proof, or names a disk that this index has had."""
    if not marker.proofs.isdisjoint(disk_probes.own_proofs()):
        return True
    was_own = marker.disk_id in disk_stamps.expectations() or disk_totals.has_rows(marker.disk_id)
    return was_own and marker.node_id == identity.load().node_id


def _adopt(path: str, marker: Marker) -> Disk:
    """Return the `Disk` for a used folder, after giving it a new ID if it was another node's.

    Changing the ID takes two steps: store a marker with the new and the former ID, and then rename
    the subfolder.
    """
    own_node_id = identity.load().node_id
    is_own = marker.node_id == own_node_id
    disk = Disk(id=marker.disk_id, path=path) if is_own else disk_probes.new_disk(path)
    # A faulty disk may hang, so each file operation runs in the disk's own thread, with a timeout.
    run_with_timeout = disk_folder(disk).run
    # A previous takeover, by this node or another, may have crashed between the two steps. Finish
    # its rename first. Normally, this call does nothing.
    run_with_timeout(partial(_rename_subfolder_if_pending, path, marker))
    if not is_own:
        new_marker = disk_probes.with_own_proof(
            Marker(own_node_id, disk.id, former_id=marker.disk_id)
        )
        run_with_timeout(partial(disk_probes.store_marker, path, new_marker))
        run_with_timeout(partial(_rename_subfolder_if_pending, path, new_marker))
    return disk


def _rename_subfolder_if_pending(path: str, marker: Marker) -> None:
    """Rename the subfolder of a disk from its former ID to the ID in its marker, if needed."""
    # `former_id` is "" if the disk has never changed its ID. Both IDs were read from the disk and
    # become parts of paths, so they must not contain "/" or "..".
    if marker.former_id.isalnum() and marker.disk_id.isalnum():
        former = Path(disk_folder(Disk(id=marker.former_id, path=path)).root)
        if path_checks.is_dir(former):
            former.rename(disk_folder(Disk(id=marker.disk_id, path=path)).root)
            sync_directory(Path(path))
