"""Finds the nodes of a region (a cluster) that share a machine, a drive or a file system.

Several nodes can run on one machine. Copies of an object on such nodes fail together, and free
space that several nodes report exists only once. The operator's reports on how many disks may fail
and on the room left use the result of `find_sharing` to allow for that. This module does no I/O.

A "disk" is a directory in which a node stores objects, and a "drive" is a physical device beneath a
disk. A node also has a "data directory" with its database, the "index". Each node announces the
hardware beneath these directories as a `NodeHardware`. There, the `parts` of a directory are the
names of its file systems and drives. Such a name is unique only on one machine.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from functools import lru_cache

from cluster.core.drive_labels import NodeHardware
from replication.repair.core.repair_outlook import format_nodes

# A set of node IDs.
Nodes = frozenset[str]


@dataclass(frozen=True, slots=True, kw_only=True)
class Sharing:
    """The hardware that the nodes of a region share. Each group has at least two nodes.

    Attributes:
        drive_groups: Nodes that store objects on a common drive or file system. Overlapping groups
            are merged: if A shares a drive with B, and B another with C, all three form one group.
        index_groups: Nodes whose data directories are on a common drive or file system, merged in
            the same way.
        machine_groups: Nodes that run on the same machine.
        file_systems: `file_systems[node_id][name]` is the set of all nodes that store objects on
            that file system of the node, including the node itself.
        shared_disk_count: The total number of disks of all nodes in `drive_groups`. Disks on a
            common drive or file system count as one.
        assumed: Nodes that have not announced their hardware, and are assumed to share none.
    """

    drive_groups: tuple[Nodes, ...] = ()
    index_groups: tuple[Nodes, ...] = ()
    machine_groups: tuple[Nodes, ...] = ()
    file_systems: Mapping[str, Mapping[str, Nodes]] = field(default_factory=dict)
    shared_disk_count: int = 0
    assumed: Nodes = frozenset()

    def share_of(self, node_id: str, among: Collection[str], file_system: str = "") -> float:
        """Return a node's fraction of a file system that it shares evenly with other nodes.

        For example, the result is 0.5 if one other node uses the file system. It is 1.0 if no file
        system of the node is known.

        Args:
            among: Only these other nodes count as users of the file system.
            file_system: The file system's name. If it is not given or not known, the result is the
                average over all file systems of the node.
        """
        users_by_file_system = self.file_systems.get(node_id, {})
        user_groups = (
            [users_by_file_system[file_system]]
            if file_system in users_by_file_system
            else users_by_file_system.values()
        )
        shares = [1 / len({node_id, *users.intersection(among)}) for users in user_groups]
        return sum(shares) / len(shares) if shares else 1.0

    def neighbours_of(self, node_id: str) -> Nodes:
        """Return the other nodes that share a file system, and so free space, with this node."""
        user_groups = self.file_systems.get(node_id, {}).values()
        return frozenset(node for users in user_groups for node in users if node != node_id)


@lru_cache(maxsize=8)
def find_sharing(nodes: tuple[tuple[str, NodeHardware], ...], assumed: Nodes) -> Sharing:
    """Work out which machines, drives and file systems the nodes share.

    Args:
        nodes: The ID and the hardware of each node, as tuples so that the result can be cached.
        assumed: The nodes whose hardware is only a guess.
    """
    # By machine and part: the nodes that store objects on the part.
    disk_users: dict[tuple[str, str], set[str]] = defaultdict(set)
    # By machine and part: the nodes that have their data directory on the part.
    index_users: dict[tuple[str, str], set[str]] = defaultdict(set)
    nodes_by_machine: dict[str, set[str]] = defaultdict(set)
    for node_id, hardware in nodes:
        nodes_by_machine[hardware.machine].add(node_id)
        for part in hardware.data_directory.parts:
            index_users[hardware.machine, part].add(node_id)
        for disk in hardware.disks:
            for part in disk.parts:
                disk_users[hardware.machine, part].add(node_id)
    file_systems = {
        node_id: {
            file_system: frozenset(disk_users[hardware.machine, file_system])
            for disk in hardware.disks
            for file_system in disk.file_systems
        }
        for node_id, hardware in nodes
    }
    drive_groups = _sharing_groups(disk_users.values())
    # Each disk of the nodes in those groups, as the set of its parts. Disks with a common part fail
    # together, so they are merged before they are counted.
    shared_disks = [
        {f"{hardware.machine} {part}" for part in disk.parts}
        for node_id, hardware in nodes
        for disk in hardware.disks
        if any(node_id in group for group in drive_groups)
    ]
    return Sharing(
        drive_groups=drive_groups,
        shared_disk_count=len(_merge_overlapping(shared_disks)),
        index_groups=_sharing_groups(index_users.values()),
        machine_groups=_sharing_groups(nodes_by_machine.values()),
        file_systems=file_systems,
        assumed=assumed,
    )


def remarks(sharing: Sharing) -> Iterator[str]:
    """Yield a sentence for the operator about each group of nodes that fail together."""
    for group in sharing.drive_groups:
        yield (
            f"The nodes {format_nodes(group)} share their disk space on one machine: a drive that "
            "fails there fails for all that use it, so it counts as one disk."
        )
    for group in sharing.machine_groups:
        if group in sharing.drive_groups:
            # These nodes have had their sentence above.
            continue
        when = "it stops"
        if group in sharing.index_groups:
            when = "it stops, or if the drive of their data directories fails"
        yield f"The nodes {format_nodes(group)} run on one machine, and all fail if {when}."


def unknown(sharing: Sharing) -> str:
    """Return a message that names the nodes whose drives are unknown; "" if there are none."""
    if not sharing.assumed:
        return ""
    return f"The drives of {format_nodes(sharing.assumed)} are unknown until they are announced."


def _sharing_groups(groups: Collection[Collection[str]]) -> tuple[Nodes, ...]:
    """Drop the groups of a single node, and merge the remaining groups where they overlap."""
    return _merge_overlapping([group for group in groups if len(group) > 1])


def _merge_overlapping(groups: Collection[Collection[str]]) -> tuple[frozenset[str], ...]:
    """Merge the groups that have a member in common, and return the merged groups in order."""
    merged: list[frozenset[str]] = []
    for group in map(frozenset, groups):
        overlapping = [other for other in merged if other & group]
        separate = [other for other in merged if other.isdisjoint(group)]
        merged = [*separate, group.union(*overlapping)]
    # The groups are ordered by the sorted lists of their members.
    return tuple(sorted(merged, key=sorted))
