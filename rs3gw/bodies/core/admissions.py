"""Holds back new nodes and a higher replication factor until the region has room for them.

The replication factor is the number of nodes of the region (the cluster) that keep a copy of each
body (the stored bytes of an object). A higher factor calls for more copies of every body. A new
node can do that too: with a factor of 2, the second node to join gets a copy of everything. If that
node is too small, the copies do not fit.

So such a change takes effect only after other code has checked that the copies fit, and has stored
the nodes and the factor as `Admitted`. The pure functions here say what applies until then:
`factor_in_force` gives the factor, and `waiting_nodes` the nodes to leave out. `body_holders` calls
them when it computes which nodes keep which bodies.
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

    A node's weight sets its share of the bodies. A node that has the weight 0, or is leaving the
    region, takes no new bodies and is left out.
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

    Take a factor of 2 and the default goal as an example. With one admitted node, a second node
    waits, because every body would get a second copy. With two admitted nodes, a third node does
    not wait, because every body still has two copies.

    Args:
        admitted: What the region has admitted so far. With None, no node waits.
        nodes: The nodes of the region, admitted or not.
        goal: How many disks (`goal.disks`) and nodes (`goal.nodes`) may fail without a loss of
            data. If `goal.nodes` is None, that number follows from the replication factor.
        factor: The replication factor; 0 means a copy on every node.
    """
    if admitted is None:
        return ()
    # The admitted nodes come first, and then the new nodes, the largest first.
    names = sorted(storing(nodes), key=lambda name: name not in admitted.nodes)
    # To survive the failure of `goal.nodes` nodes, the region needs one node more than that.
    needed_by_goal = (goal.nodes or 0) + 1
    # The first `exempt_count` names never wait. They include the nodes that the goal needs. They
    # are also at least as many as were admitted, so that a new node can replace a node that left.
    exempt_count = max(len(admitted.nodes), needed_by_goal)
    # The further nodes do not wait either if they leave the number of copies as it is.
    if _redundancy(goal, len(names), factor) == _redundancy(goal, exempt_count, factor):
        return ()
    return tuple(sorted(names[exempt_count:]))


def _redundancy(goal: Goal, node_count: int, factor: int) -> tuple[int, int]:
    """Return the two figures that set how much redundancy a region of `node_count` nodes stores.

    Returns:
        How many nodes may fail, and how many nodes get a copy of a body that is kept as whole
        copies (and not as the pieces of an erasure code).
    """
    disk_failures, node_failures = goal.failures(node_count, factor)
    # A body needs one copy more than disks may fail. Each copy goes to another node while there
    # are enough nodes.
    nodes_with_copy = min(disk_failures + 1, node_count)
    return node_failures, nodes_with_copy
