"""The nodes and the replication factor for which the region has found room.

A further node or a higher factor can call for more copies of every body. Neither counts before it
is admitted, so a node that is too small for those copies leaves the region as it was.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from rs3gw.bodies.core.body_placement import NodeView
from rs3gw.bodies.core.schemes import Goal


@dataclass(frozen=True, slots=True)
class Admitted:
    nodes: tuple[str, ...]
    factor: int


def storing(nodes: Sequence[NodeView]) -> list[str]:
    """Return the nodes that offer to store bodies, the largest first."""
    by_size = sorted(nodes, key=lambda node: (-sum(map(abs, node.disks)), node.node_id))
    return [node.node_id for node in by_size if node.weight > 0 and not node.is_leaving]


def factor_in_force(admitted: Admitted | None, factor: int) -> int:
    """Return the lower of the admitted and the configured factor. 0 means all nodes."""
    return min(filter(None, (admitted.factor, factor)), default=0) if admitted else factor


def waiting_nodes(
    admitted: Admitted | None, nodes: Sequence[NodeView], goal: Goal, factor: int
) -> tuple[str, ...]:
    """Return the new nodes that get no bodies yet, because each body would need more nodes."""
    if admitted is None:
        return ()
    # A new node may always take the place of a former one.
    names = sorted(storing(nodes), key=lambda name: name not in admitted.nodes)
    places = max(len(admitted.nodes), (goal.nodes or 0) + 1)
    is_same = _demand(goal, len(names), factor) == _demand(goal, places, factor)
    return () if is_same else tuple(sorted(names[places:]))


def _demand(goal: Goal, node_count: int, factor: int) -> tuple[int, int]:
    """Return how many nodes may fail, and how many get a copy of a small body."""
    disks, nodes = goal.failures(node_count, factor)
    return nodes, min(disks + 1, node_count)
