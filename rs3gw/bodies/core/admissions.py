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

    A node with the weight 0 takes no new bodies. `node.disks` has the size of each disk, negated if
    the disk has failed; failed disks count towards the node's size too.
    """
    by_size = sorted(nodes, key=lambda node: (-sum(map(abs, node.disks)), node.node_id))
    return [node.node_id for node in by_size if node.weight > 0 and not node.is_leaving]


def factor_in_force(admitted: Admitted | None, factor: int) -> int:
    """Return the replication factor that applies: the lower of the admitted and the configured.

    A factor of 0 means "a copy on every node", and so counts as the highest factor.
    """
    if admitted is None:
        return factor
    limited_factors = [one for one in (admitted.factor, factor) if one != 0]
    return min(limited_factors, default=0)


def waiting_nodes(
    admitted: Admitted | None, nodes: Sequence[NodeView], goal: Goal, factor: int
) -> tuple[str, ...]:
    """Return the new nodes that get no bodies yet, because they would raise the number of copies.

    New nodes that leave the number of copies as it is do not wait.

    Args:
        admitted: What the region has admitted so far. With None, no node waits.
        goal: How many disks and nodes may fail without a loss of data.
    """
    if admitted is None:
        return ()
    # The admitted nodes come first, and then the new nodes, the largest first.
    names = sorted(storing(nodes), key=lambda name: name not in admitted.nodes)
    # This many nodes never wait: as many as were admitted, so that a new node can replace one that
    # has left, and at least as many as the goal needs to survive its node failures.
    places = max(len(admitted.nodes), (goal.nodes or 0) + 1)
    is_demand_unchanged = _demand(goal, len(names), factor) == _demand(goal, places, factor)
    return () if is_demand_unchanged else tuple(sorted(names[places:]))


def _demand(goal: Goal, node_count: int, factor: int) -> tuple[int, int]:
    """Return what a goal demands of a region with `node_count` nodes.

    Returns:
        How many nodes may fail, and how many nodes get a copy of a body that is not erasure-coded.
    """
    disks, nodes = goal.failures(node_count, factor)
    return nodes, min(disks + 1, node_count)
