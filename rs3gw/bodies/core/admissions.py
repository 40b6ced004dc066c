"""Holds back new nodes and a higher replication factor until the region has room for them.

The replication factor is the number of nodes that keep a copy of each body (the stored bytes of an
object). A higher factor calls for more copies of every body. So can a further node: a second node,
for example, gets a copy of everything. Such a change takes effect only after the region has checked
that the copies fit, and has stored the change as `Admitted`. A node that is too small therefore
leaves the region as it was.

The region is the cluster of nodes. `body_holders` uses these pure functions when it computes the
placement map, which says which nodes keep which bodies.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from rs3gw.bodies.core.body_placement import NodeView
from rs3gw.bodies.core.schemes import Goal


@dataclass(frozen=True, slots=True)
class Admitted:
    """The names of the nodes, and the replication factor, for which the region has found room."""

    nodes: tuple[str, ...]
    factor: int


def storing(nodes: Sequence[NodeView]) -> list[str]:
    """Return the names of the nodes that offer to store bodies, the largest node first.

    A node that is leaving the region, or has the weight 0, takes no new bodies and is left out.
    """
    largest_first = sorted(nodes, key=lambda node: (-_size_of_all_disks(node), node.node_id))
    return [node.node_id for node in largest_first if node.weight > 0 and not node.is_leaving]


def _size_of_all_disks(node: NodeView) -> int:
    """Return the total size of a node's disks, including those that have failed."""
    # `node.disks` has the size of each disk, negated if the disk has failed.
    return sum(abs(size) for size in node.disks)


def factor_in_force(admitted: Admitted | None, factor: int) -> int:
    """Return the replication factor that applies: the lower of the admitted and the configured.

    A factor of 0 means "a copy on every node", and so counts as the highest factor.

    Args:
        admitted: What the region has admitted so far. With None, the configured factor applies.
        factor: The configured replication factor.
    """
    if admitted is None:
        return factor
    limited_factors = [candidate for candidate in (admitted.factor, factor) if candidate != 0]
    return min(limited_factors, default=0)


def waiting_nodes(
    admitted: Admitted | None, nodes: Sequence[NodeView], goal: Goal, factor: int
) -> tuple[str, ...]:
    """Return the new nodes that get no bodies yet, because they would raise the number of copies.

    New nodes that leave the number of copies as it is do not wait.

    Args:
        admitted: What the region has admitted so far. With None, no node waits.
        goal: How many disks and nodes may fail without a loss of data. If `goal.nodes` is None,
            the number of nodes follows from the replication factor.
        factor: The replication factor; 0 means a copy on every node.
    """
    if admitted is None:
        return ()
    # The admitted nodes come first, and then the new nodes, the largest first.
    names = sorted(storing(nodes), key=lambda name: name not in admitted.nodes)
    # To survive the node failures that the goal names, one further node must remain.
    needed_by_goal = (goal.nodes or 0) + 1
    # The first `exempt_count` names never wait. They are at least as many as were admitted, so that
    # a new node can replace one that has left.
    exempt_count = max(len(admitted.nodes), needed_by_goal)
    if _demand(goal, len(names), factor) == _demand(goal, exempt_count, factor):
        return ()
    return tuple(sorted(names[exempt_count:]))


def _demand(goal: Goal, node_count: int, factor: int) -> tuple[int, int]:
    """Return what a goal demands of a region with `node_count` nodes.

    Returns:
        How many nodes may fail, and how many nodes get a copy of a body that is kept as whole
        copies (and not as the pieces of an erasure code).
    """
    disk_failures, node_failures = goal.failures(node_count, factor)
    # One copy must remain after the disk failures, and the copies are spread over the nodes.
    nodes_with_copy = min(disk_failures + 1, node_count)
    return node_failures, nodes_with_copy
