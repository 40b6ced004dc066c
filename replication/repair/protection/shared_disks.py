"""Finds the nodes that keep their objects on the same disks, as those of the demo do."""

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import replace

from replication.bodies.core.piece_plans import PiecePlan
from replication.repair.core.repair_outlook import format_nodes
from rs3gw.common.slots import Slot

# The same text for members that use the same file systems. It may ask them, and wait briefly.
file_systems: Slot[[], Mapping[str, str]] = Slot()


def groups() -> list[frozenset[str]]:
    nodes = defaultdict(set)
    for node_id, name in sorted(file_systems().items()):
        nodes[name].add(node_id)
    return [frozenset(group) for group in nodes.values() if len(group) > 1]


def warning() -> str:
    """Say which nodes share their disks; "" if none do."""
    return " ".join(
        f"The nodes {format_nodes(group)} share their disk space on one machine: if a disk fails "
        "there, it fails for all of them."
        for group in groups()
    )


def with_fair_shares(plan: PiecePlan) -> PiecePlan:
    """Return the plan with the size of each disk divided among the nodes that use it."""
    users = {node_id: len(group) for group in groups() for node_id in group}
    machines = (
        replace(one, disks=tuple(size // users.get(one.node_id, 1) for size in one.disks))
        for one in plan.machines
    )
    return replace(plan, machines=tuple(machines))
