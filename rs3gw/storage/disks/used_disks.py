"""Takes over a disk that already has files: this node's own former disk, or a dead node's disk.

A disk is a folder for object files. A disk that has been used has a *marker*: a small file with the
disk's ID, the name of its node (`node_id`) and the ID of its cluster, which is also called a
*region*. `disk_changes` calls `take` when an operator adds a folder that has a marker.

The object files are in a subfolder that is named after the disk's ID. The disk of another node gets
a new ID, and its subfolder is renamed. If that node comes back, it does not recognise the disk, so
two nodes never delete files from the same folder.

The node's database of objects, the *index*, may not know the files on a disk that is taken over.
They may be the only copies of objects, so `take` protects them from garbage collection.
"""

from dataclasses import replace
from enum import Enum, auto
from functools import partial
from itertools import product
from pathlib import Path

from rs3gw.common import clock, identity
from rs3gw.common.private_file import sync_directory
from rs3gw.common.slots import Slot
from rs3gw.storage.core import pieces
from rs3gw.storage.core.disk_states import Disk, DiskUse, Marker, why_refused
from rs3gw.storage.disks import blind_periods, body_references, disk_list, disk_probes, disk_stamps
from rs3gw.storage.disks.body_folders import DIRECTORIES, PREFIXES, disk_folder
from rs3gw.storage.errors import DiskError

# How many files of a disk are compared with the index, if its marker names no cluster. If the
# index knows none of them, the disk counts as that of another region.
SAMPLE_FILES = 5000


class Owner(Enum):
    """The state of the node that a disk's marker names.

    `DEAD` means that the node has failed, has left or was removed. `UNKNOWN` means that this region
    knows no node of that name.
    """

    RUNNING = auto()
    DEAD = auto()
    UNKNOWN = auto()


# A `Slot` is a callback that `rs3gw.wiring` connects to a function of a higher layer, which this
# package may not import.
# `owner_named(name)` returns the state of the node with that name.
owner_named: Slot[[str], Owner] = Slot()
# `why_for_recovery(path)` returns a refusal for the operator if the disk has a backup from which
# the index should be recovered instead; "" if the disk may simply be added.
why_for_recovery: Slot[[str], str] = Slot()


def take(path: str, marker: Marker) -> Disk:
    """Make a folder with a marker a disk of this node, and return the disk. All its files stay.

    The caller adds the disk to the node's list. Its files are then scanned, and those that the
    index does not know are protected from garbage collection.

    Raises:
        DiskError: This node may not take the disk, or cannot write to it.
    """
    try:
        if reason := _why_not_taken(path, marker):
            raise DiskError(f"{path} cannot be used. {reason}")
        disk = _make_own(path, marker)
    except OSError as error:
        raise DiskError(f"{path} cannot be used: {disk_probes.why_not_written(error)}") from None
    # Record that the disk has files of which the index may know nothing, so that they are kept.
    blind_periods.record_used_disk(disk.id)
    # Each disk has a generation number, its "stamp", by which the node notices that the disk is
    # newer or older than the index. The operator has added this disk on purpose, so accept its
    # stamp without an alarm.
    disk_stamps.accept(disk)
    # `is_indexed` stays False until the disk's files have been scanned.
    return replace(disk, use=DiskUse.IN_USE, is_indexed=False, taken_ms=clock.now_ms())


def _why_not_taken(path: str, marker: Marker) -> str:
    """Return why this node must not take the disk, as a message for the operator; "" if it may."""
    own_node_id, owner_name = identity.load().node_id, marker.node_id
    path_by_disk_id = {disk.id: disk.path for disk in disk_list.all_disks() if disk.path}
    if marker.disk_id in path_by_disk_id:
        # The node has a disk with this ID already, so the folder is that disk again, or a copy of
        # it. `why_refused` always refuses such a folder, and names the path of the existing disk.
        return why_refused(marker, path_by_disk_id, own_node_id)
    if owner_name == own_node_id:
        if disk_stamps.has_other_members():
            return ""
        # A node without other nodes keeps backups of its index on its disks. So this former disk
        # may have the only backup of an index that is newer than the present one.
        return why_for_recovery(path)
    owner = owner_named(owner_name)
    if owner is Owner.UNKNOWN or not is_from_this_region(path, marker):
        return (
            f"It belongs to the node {owner_name} of another region or installation, as far as "
            "this node can tell. It may have the only copies of objects, and was left as it is. "
            "Give it back to that node, or mount another disk here."
        )
    if owner is Owner.RUNNING:
        return (
            f"It belongs to the node {owner_name}, which has not failed. Put it back there. "
            f"If {owner_name} has just died, try again when `rs3gw nodes` shows it as failed."
        )
    return ""


def is_from_this_region(path: str, marker: Marker) -> bool:
    """Return whether a disk was written by a node of this region.

    The node's name in the marker is no proof, because nodes of two regions may have the same name.
    The cluster ID in the marker decides. If the marker has none, the disk is from this region if
    the index knows one of a sample of its files, or if the disk is empty.

    Raises:
        OSError: The disk cannot be read.
    """
    if marker.cluster_id:
        return marker.cluster_id == disk_probes.cluster_id()
    # Releases up to 0.4.0 wrote markers without a cluster ID.
    folder = disk_folder(Disk(id=marker.disk_id, path=path))
    unknown_count = 0
    # Files are named by the hash of their object's bytes, and sorted into subfolders by the hash's
    # first two digits (`PREFIXES`). Whole copies and pieces of objects have separate `DIRECTORIES`.
    # One hash that the index knows is proof enough.
    for prefix, directory in product(PREFIXES, DIRECTORIES):
        names = list(filter(pieces.is_file_name, folder.list_names(f"{directory}/{prefix}")))
        if not names:
            continue
        hashes_in_index = body_references.with_prefix(prefix)
        if any(pieces.hash_of(name) in hashes_in_index for name in names):
            return True
        unknown_count += len(names)
        if unknown_count >= SAMPLE_FILES:
            break
    is_empty = unknown_count == 0
    return is_empty


def _make_own(path: str, marker: Marker) -> Disk:
    """Return the disk for a marked folder. Another node's disk gets a new ID and a new marker."""
    own_node_id = identity.load().node_id
    is_own = marker.node_id == own_node_id
    disk = Disk(id=marker.disk_id, path=path) if is_own else disk_probes.new_disk(path)
    # A faulty disk may hang, so each file operation runs in the disk's own thread, with a timeout.
    run_with_timeout = disk_folder(disk).run
    # Changing the ID takes two steps: store the new marker, and then rename the subfolder. An
    # earlier attempt may have crashed between them, so finish its rename first.
    run_with_timeout(partial(_rename_folder, path, marker))
    if not is_own:
        new_marker = Marker(
            own_node_id, disk.id, disk_probes.cluster_id(), former_id=marker.disk_id
        )
        run_with_timeout(partial(disk_probes.store_marker, path, new_marker))
        run_with_timeout(partial(_rename_folder, path, new_marker))
    return disk


def _rename_folder(path: str, marker: Marker) -> None:
    """Rename the subfolder of a disk from its former ID to the ID in its marker, if needed."""
    # `former_id` is "" if the disk has never changed its ID. Both IDs were read from the disk and
    # become parts of paths, so they must not contain "/" or "..".
    if marker.former_id.isalnum() and marker.disk_id.isalnum():
        former = Path(disk_folder(Disk(id=marker.former_id, path=path)).root)
        if former.is_dir():
            former.rename(disk_folder(Disk(id=marker.disk_id, path=path)).root)
            sync_directory(Path(path))
