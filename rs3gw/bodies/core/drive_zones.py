"""Puts nodes that store objects on one drive into one zone, so that copies go to other drives."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from cluster.core.drive_labels import NodeHardware
from cluster.core.placement import Member
from rs3gw.bodies.core.body_placement import DRIVE_ZONE, NodeView


def with_drive_zones(
    nodes: Sequence[NodeView], hardware: Mapping[str, NodeHardware | None], before: Iterable[Member]
) -> tuple[NodeView, ...]:
    """Return the nodes, with a common zone for those that have none and share a drive.

    Args:
        before: The members of the stored map. A zone lasts while one of its nodes is down, because
            drives can only be compared between nodes that have run since the machine's last boot.
    """
    free = {node.node_id: node for node in nodes if not node.zone}
    users = defaultdict[tuple[str, str], set[str]](set)
    for name in free:
        own = hardware.get(name)
        for key in {(own.machine, p) for disk in own.disks for p in disk.parts} if own else ():
            users[key].add(name)
    former = defaultdict[str, set[str]](set)
    for member in before:
        if member.zone.startswith(DRIVE_ZONE) and member.node_id in free:
            former[member.zone].add(member.node_id)
    lasting = (names for names in former.values() if any(free[n].failed_since for n in names))

    groups = {name: {name} for name in free}
    for names in (*users.values(), *lasting):
        joined = set[str]().union(*(groups[name] for name in names))
        groups |= dict.fromkeys(joined, joined)
    storing = {node.node_id for node in nodes if node.weight}
    # A zone of all nodes would keep nothing apart.
    zones = {
        name: f"{DRIVE_ZONE}{min(group)}"
        for name, group in groups.items()
        if len(group & storing) > 1 and storing - group
    }
    return tuple(replace(node, zone=zones.get(node.node_id, node.zone)) for node in nodes)
