"""Combines the nodes' statuses of each notification target into one status, for the admin's pages.

A target is a webhook or a message queue that gets an event for each change in a bucket. Every node
of the region (the cluster) has a replica of the target's queue of unsent events, but only the node
that sends to the target sees errors. So the status on any single node may hide a problem.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from rs3gw.notifications.status import TargetStatus

# The states of a target, from the worst to the best. "failing" means that sending gives an error,
# "late" that the oldest event has waited too long, and "paused" that the target is disabled.
_WORST_FIRST = ("failing", "late", "paused", "ok")


@dataclass(frozen=True, slots=True)
class RegionTarget:
    """A target's combined status. `failing_node` names the node with the error; "" if none."""

    status: TargetStatus
    failing_node: str


def combine(by_node: Mapping[str, Sequence[TargetStatus]]) -> list[RegionTarget]:
    """Return one combined status for each target that any node knows, sorted by name.

    `by_node` maps each node's ID to the statuses that the node reports, one for each target.
    """
    by_name: dict[str, dict[str, TargetStatus]] = {}
    for node_id, targets in by_node.items():
        for target in targets:
            by_name.setdefault(target.name, {})[node_id] = target
    return [_combine_target(by_name[name]) for name in sorted(by_name)]


def _combine_target(by_node: Mapping[str, TargetStatus]) -> RegionTarget:
    """Combine the statuses of one target, which are given by node ID.

    The state and the error come from the node with the worst state. The figures of the queue
    describe the same events on every node, so their maximum is taken, as a sum would count an event
    several times. The figures that each node counts for its own work are added up.
    """

    def rank(node_id: str) -> tuple[int, bool]:
        """Sort the worst state first, and within a state the nodes that report an error."""
        status = by_node[node_id]
        return _WORST_FIRST.index(status.state), not status.error

    worst_node_id = min(by_node, key=rank)
    worst = by_node[worst_node_id]
    statuses = by_node.values()
    combined = replace(
        worst,
        waiting=max(status.waiting for status in statuses),
        lag_seconds=max(status.lag_seconds for status in statuses),
        # Each node's figure counts the deliveries of the whole region.
        delivered=max(status.delivered for status in statuses),
        # Each node drops the same events from its replica of a full queue.
        dropped=max(status.dropped for status in statuses),
        # Events that a node queued late, because the bucket's notification rule reached that node
        # only after the write.
        recovered=sum(status.recovered for status in statuses),
        # Events that a node sent although some running node could not serve the object yet.
        sent_early=sum(status.sent_early for status in statuses),
    )
    return RegionTarget(combined, failing_node=worst_node_id if worst.error else "")
