"""Names this node's drives for the other members, and reads from their labels what they share."""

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
from rs3gw.common.releases import Level, fallback_for
from rs3gw.storage.core.disk_states import Disk, DiskUse, by_drive
from rs3gw.storage.disks import disk_list
from rs3gw.storage.disks.shared_space import Space, space_at


def current() -> Sharing:
    """Return which machines and drives the members share, without a request or a disk read."""
    own = _own_hardware()
    members = (cluster.self_info(), *cluster.peers())
    named = {node.node_id: own if node.is_self else _announced_hardware(node) for node in members}
    assumed = frozenset(name for name, hardware in named.items() if hardware is None)
    known = {name: hardware for name, hardware in named.items() if hardware is not None}
    for node in sorted(members, key=lambda one: one.node_id):
        if node.node_id in assumed:
            known[node.node_id] = _hardware_of_twin(node, members, known) or _own_machine(node)
        elif node.liveness == Liveness.FAILED:
            known[node.node_id] = _hardware_while_down(node, members, known)
    return find_sharing(tuple(sorted(known.items())), assumed)


def own_label() -> str:
    return drive_labels.to_label(_unshortened_hardware())


def _own_hardware() -> NodeHardware | None:
    """Return what the others read in this node's label, so that all come to the same result."""
    return drive_labels.parse(own_label())


def _announced_hardware(node: NodeInfo) -> NodeHardware | None:
    return drive_labels.parse(node.metadata.get(LABEL_DRIVES, ""))


def _hardware_while_down(
    node: NodeInfo, members: Sequence[NodeInfo], known: dict[str, NodeHardware]
) -> NodeHardware:
    """Return a failed node's hardware. If its machine has restarted since, its label is stale."""
    announced = known[node.node_id]
    running = [one for one in members if one.liveness != Liveness.FAILED and one.node_id in known]
    if any(known[one.node_id].machine == announced.machine for one in running):
        return announced
    return _hardware_of_twin(node, running, known) or announced


def _hardware_of_twin(
    node: NodeInfo, members: Sequence[NodeInfo], known: dict[str, NodeHardware]
) -> NodeHardware | None:
    """Return the hardware of a member with the same host and size, which a node then shares."""
    for other in sorted(members, key=lambda one: one.node_id):
        is_alike = _host_of(other) == _host_of(node) and other.size_bytes == node.size_bytes
        if is_alike and node.size_bytes and other.node_id in known:
            return known[other.node_id]
    return None


@fallback_for(Level.V0_5_0)
def _own_machine(node: NodeInfo) -> NodeHardware:
    disk = Hardware(frozenset({"assumed"}))
    return NodeHardware(f"machine of {node.node_id}", disk, (disk,))


def _host_of(node: NodeInfo) -> str:
    return node.address.rpartition(":")[0]


def _unshortened_hardware() -> NodeHardware:
    machine, data_directory = _machine_and_data_directory(str(settings.RS3GW_DATA_DIR))
    if settings.RS3GW_BODY_STORE == "s3":
        return NodeHardware(machine, data_directory, ())
    if not (disks := disk_list.all_disks()):
        return NodeHardware(machine, data_directory, (data_directory,))
    working = [disk for disk in disks if disk.is_working and disk.use != DiskUse.DRAINED]
    return NodeHardware(machine, data_directory, tuple(map(_hardware_of, by_drive(working))))


@process_state.resettable
@lru_cache(maxsize=8)
def _machine_and_data_directory(path: str) -> tuple[str, Hardware]:
    """Return the name of this machine, and the hardware beneath the data directory.

    The result is cached, because neither changes while the node runs.
    """
    machine = drive_labels.machine_name(clock.boot_id() or socket.gethostname())
    with suppress(OSError):
        return machine, _hardware_of([space_at(path)])
    return machine, Hardware(frozenset())


def _hardware_of(folders: Iterable[Disk | Space]) -> Hardware:
    file_systems, drives = set[str](), set[str]()
    for folder in folders:
        file_systems.add(drive_labels.file_system_name(folder.device))
        drives.update(drive_labels.drive_name(drive.key) for drive in folder.drives)
    return Hardware(frozenset(file_systems), frozenset(drives))
