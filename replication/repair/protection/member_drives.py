"""Announces this node's hardware to the cluster, and works out which hardware the nodes share.

Several nodes of a cluster (its *members*) may run on one machine and use the same drives. Their
copies of an object then fail together, and their free space exists only once. The reports on what
may fail and on the room left call `current` to take that into account.

Each node publishes a *label* by gossip: a short text, built by `own_label`, with hashed names for
the node's machine, file systems and drives. `current` compares the labels of all members.

A *disk* is a folder in which a node stores objects, and a *drive* is the hardware beneath it. A
`Hardware` has the names of the file systems and drives beneath one folder. A `NodeHardware` is a
parsed label: the machine's name, and the `Hardware` of each disk and of the *data directory*, where
the node has its database.
"""

import socket
from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import lru_cache

from django.conf import settings

from cluster import selectors as cluster
from cluster.core import drive_labels
from cluster.core.drive_labels import Hardware, NodeHardware
from cluster.core.node import LABEL_DRIVES, Liveness, NodeInfo
from replication.repair.core.drive_sharing import Sharing, find_sharing
from rs3gw.common import clock, process_state
from rs3gw.storage.core.disk_states import Disk, DiskUse, by_drive
from rs3gw.storage.disks import disk_list
from rs3gw.storage.disks.shared_space import Space, space_at


def current() -> Sharing:
    """Return which machines and drives the members share, without a request or a disk read.

    A member that is down may get the hardware of its *twin*, because its label may be out of date.
    A member whose label has not arrived is assumed to share nothing, and is listed in `assumed`.
    """
    own_hardware = _own_hardware()
    members = (cluster.self_info(), *cluster.peers())
    announced = {
        node.node_id: own_hardware if node.is_self else _announced_hardware(node)
        for node in members
    }
    assumed = frozenset(node_id for node_id, hardware in announced.items() if hardware is None)
    known = {node_id: hardware for node_id, hardware in announced.items() if hardware is not None}
    # Guess the hardware of the members that have no label or are down. Each guess goes into
    # `known`, where later guesses may use it. The fixed order gives all nodes the same result.
    for node in sorted(members, key=lambda member: member.node_id):
        if node.node_id in assumed:
            known[node.node_id] = _unshared_hardware(node)
        elif node.liveness == Liveness.FAILED:
            known[node.node_id] = _hardware_while_down(node, members, known)
    return find_sharing(tuple(sorted(known.items())), assumed)


def own_label() -> str:
    """Return the text of the label in which this node announces its hardware."""
    return drive_labels.to_label(_unshortened_hardware())


def _own_hardware() -> NodeHardware | None:
    """Return this node's hardware as the other nodes read it from its label.

    A label has a limited length, and leaves out the disks and drives that do not fit. Using the
    label instead of the full facts lets this node come to the same result as the others.
    The result is never None in practice, because `own_label` builds a valid label.
    """
    return drive_labels.parse(own_label())


def _announced_hardware(node: NodeInfo) -> NodeHardware | None:
    """Return the hardware in a member's label; None if the member has no valid label."""
    return drive_labels.parse(node.metadata.get(LABEL_DRIVES, ""))


def _hardware_while_down(
    node: NodeInfo, members: Sequence[NodeInfo], known: dict[str, NodeHardware]
) -> NodeHardware:
    """Return the best guess at the hardware of a node that is down.

    A machine's name is a hash of its boot ID. After a reboot, the running nodes on a machine
    announce a new name, while the label of a node that is still down has the old name.

    So the node's last label is trusted if a running node announces the same machine. Otherwise the
    result is the hardware of a running twin, or the last label if there is no such twin.
    """
    announced = known[node.node_id]
    running = [
        other for other in members if other.liveness != Liveness.FAILED and other.node_id in known
    ]
    if any(known[other.node_id].machine == announced.machine for other in running):
        return announced
    return _hardware_of_twin(node, running, known) or announced


def _hardware_of_twin(
    node: NodeInfo, members: Sequence[NodeInfo], known: dict[str, NodeHardware]
) -> NodeHardware | None:
    """Return the known hardware of a node's *twin*; None if the node has no twin.

    A twin is a member with the same host address and the same total size of disks. Such nodes are
    assumed to share their drives. `members` must not include the node itself.
    """
    if not node.size_bytes:
        # The node reports no size. That must not match another node that reports none either.
        return None
    for other in sorted(members, key=lambda member: member.node_id):
        is_alike = _host_of(other) == _host_of(node) and other.size_bytes == node.size_bytes
        if is_alike and other.node_id in known:
            return known[other.node_id]
    return None


def _unshared_hardware(node: NodeInfo) -> NodeHardware:
    """Return made-up hardware that shares nothing, for a node without a label."""
    # Any name will do for the file system, because no other node has this made-up machine.
    disk = Hardware(frozenset({"assumed"}))
    return NodeHardware(f"machine of {node.node_id}", disk, (disk,))


def _host_of(node: NodeInfo) -> str:
    """Return the host of a node's address, without the port."""
    return node.address.rpartition(":")[0]


def _unshortened_hardware() -> NodeHardware:
    """Return this node's hardware in full, before it is cut to the length of a label."""
    machine, data_directory = _machine_and_data_directory(str(settings.RS3GW_DATA_DIR))
    if settings.RS3GW_BODY_STORE == "s3":
        # The objects are at an S3 endpoint, so the node has no disks for them.
        return NodeHardware(machine, data_directory, ())
    disks = disk_list.all_disks()
    if not disks:
        # A node without listed disks keeps its objects in its data directory.
        return NodeHardware(machine, data_directory, (data_directory,))
    # A drained disk has been emptied, and stores no objects any more.
    working = [disk for disk in disks if disk.is_working and disk.use != DiskUse.DRAINED]
    # `by_drive` groups the disks that fail together, and each group is announced as one disk.
    disk_hardware = tuple(_hardware_of(group) for group in by_drive(working))
    return NodeHardware(machine, data_directory, disk_hardware)


# `resettable` registers the cache, so that a reset of the process's state clears it too.
@process_state.resettable
@lru_cache(maxsize=8)
def _machine_and_data_directory(path: str) -> tuple[str, Hardware]:
    """Return the name of this machine, and the hardware beneath the data directory.

    The result is cached, because neither changes while the node runs. The hardware is empty if the
    directory cannot be examined.
    """
    machine = drive_labels.machine_name(clock.boot_id() or socket.gethostname())
    with suppress(OSError):
        return machine, _hardware_of([space_at(path)])
    return machine, Hardware(frozenset())


def _hardware_of(folders: Iterable[Disk | Space]) -> Hardware:
    """Return the short names of the file systems and of the drives beneath some folders."""
    file_systems, drives = set[str](), set[str]()
    for folder in folders:
        # `device` is the operating system's number for the folder's file system.
        file_systems.add(drive_labels.file_system_name(folder.device))
        drives.update(drive_labels.drive_name(drive.key) for drive in folder.drives)
    return Hardware(frozenset(file_systems), frozenset(drives))
