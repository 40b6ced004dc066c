"""Finds the nodes that share a machine, a drive or a file system, as those of the demo do."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from functools import lru_cache

from cluster.core.drive_labels import NodeHardware
from replication.repair.core.repair_outlook import format_nodes

Nodes = frozenset[str]


@dataclass(frozen=True, slots=True, kw_only=True)
class Sharing:
    """What the nodes of a region have in common. Each group has at least two nodes.

    Attributes:
        drive_groups: Nodes that keep objects on a common drive, or that a third node joins so.
        index_groups: The same for the drives of their data directories.
        file_systems: For each node, the nodes that use each of its file systems, itself included.
        shared_disk_count: The disks of the nodes in `drive_groups`, each counted once.
        assumed: Nodes whose release does not name its drives.
    """

    drive_groups: tuple[Nodes, ...] = ()
    index_groups: tuple[Nodes, ...] = ()
    machine_groups: tuple[Nodes, ...] = ()
    file_systems: Mapping[str, Mapping[str, Nodes]] = field(default_factory=dict)
    shared_disk_count: int = 0
    assumed: Nodes = frozenset()

    def share_of(self, node_id: str, among: Collection[str], file_system: str = "") -> float:
        """Return a node's part of a file system that it divides evenly with some other nodes.

        Without a known file system, return the average over those of the node.
        """
        own = self.file_systems.get(node_id, {})
        groups = [own[file_system]] if file_system in own else own.values()
        shares = [1 / len({node_id, *users.intersection(among)}) for users in groups]
        return sum(shares) / len(shares) if shares else 1.0

    def neighbours_of(self, node_id: str) -> Nodes:
        """Return the other nodes that draw on the same free space."""
        return frozenset[str]().union(*self.file_systems.get(node_id, {}).values()) - {node_id}


@lru_cache(maxsize=8)
def find_sharing(nodes: tuple[tuple[str, NodeHardware], ...], assumed: Nodes) -> Sharing:
    """Return which machines and drives nodes share, given the name and the hardware of each."""
    users: dict[tuple[str, str], set[str]] = defaultdict(set)
    index_users: dict[tuple[str, str], set[str]] = defaultdict(set)
    machines: dict[str, set[str]] = defaultdict(set)
    for name, hardware in nodes:
        machines[hardware.machine].add(name)
        for part in hardware.data_directory.parts:
            index_users[hardware.machine, part].add(name)
        for part in (part for disk in hardware.disks for part in disk.parts):
            users[hardware.machine, part].add(name)
    file_systems = {
        name: {
            one: frozenset(users[hardware.machine, one])
            for disk in hardware.disks
            for one in disk.file_systems
        }
        for name, hardware in nodes
    }
    drive_groups = _with_several(users.values())
    shared_disks = [
        {f"{hardware.machine} {part}" for part in disk.parts}
        for name, hardware in nodes
        for disk in hardware.disks
        if any(name in group for group in drive_groups)
    ]
    return Sharing(
        drive_groups=drive_groups,
        shared_disk_count=len(_joined(shared_disks)),
        index_groups=_with_several(index_users.values()),
        machine_groups=_with_several(machines.values()),
        file_systems=file_systems,
        assumed=assumed,
    )


def remarks(sharing: Sharing) -> Iterator[str]:
    """Yield a sentence for each group of nodes that fail together."""
    for group in sharing.drive_groups:
        yield (
            f"The nodes {format_nodes(group)} share their disk space on one machine: a drive that "
            "fails there fails for all that use it, so it counts as one disk."
        )
    for group in (one for one in sharing.machine_groups if one not in sharing.drive_groups):
        also = "it stops, or if the drive of their data directories fails"
        when = also if group in sharing.index_groups else "it stops"
        yield f"The nodes {format_nodes(group)} run on one machine, and all fail if {when}."


def unknown(sharing: Sharing) -> str:
    """Say whose drives are not known; "" if all nodes name theirs."""
    if not sharing.assumed:
        return ""
    return (
        f"The drives of {format_nodes(sharing.assumed)} are unknown until an upgrade there. Nodes "
        "with the same host and size are assumed to share theirs."
    )


def _with_several(groups: Collection[Collection[str]]) -> tuple[Nodes, ...]:
    return _joined([group for group in groups if len(group) > 1])


def _joined(groups: Collection[Collection[str]]) -> tuple[frozenset[str], ...]:
    """Join the groups that overlap."""
    found: list[frozenset[str]] = []
    for group in map(frozenset, groups):
        overlapping = [one for one in found if one & group]
        found = [one for one in found if not one & group] + [group.union(*overlapping)]
    return tuple(sorted(found, key=sorted))
