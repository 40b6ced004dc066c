"""Combines the status of each notification target on all nodes into one status for the region.

A target is a webhook or a message queue that gets an event for each change in a bucket. Every node
has a copy of the target's queue of events, but only the node that sends to the target sees errors.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from rs3gw.notifications.status import TargetStatus

# The states of a target, from the worst to the best.
_WORST_FIRST = ("failing", "late", "paused", "ok")


@dataclass(frozen=True, slots=True)
class RegionTarget:
    """A target's combined status. `failing_node` names the node with the error; "" if none."""

    status: TargetStatus
    failing_node: str


def combine(by_node: Mapping[str, Sequence[TargetStatus]]) -> list[RegionTarget]:
    """Return one combined status for each target that any node knows, sorted by name.

    `by_node` has the statuses of all targets that each node reports, by the node's ID.
    """
    by_name: dict[str, dict[str, TargetStatus]] = {}
    for node_id, targets in by_node.items():
        for target in targets:
            by_name.setdefault(target.name, {})[node_id] = target
    return [_combine_target(by_name[name]) for name in sorted(by_name)]


def _combine_target(by_node: Mapping[str, TargetStatus]) -> RegionTarget:
    """Combine the statuses of one target, which are given by node ID.

    State and error are those of the worst node. Figures of the queue, of which each node has a
    copy, take the maximum. Figures that each node counts for itself are added up.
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
        delivered=max(status.delivered for status in statuses),
        # Each node drops the same events from its copy of a full queue.
        dropped=max(status.dropped for status in statuses),
        # These events were queued late, because their rule reached the node after the write.
        recovered=sum(status.recovered for status in statuses),
        # These events were sent although some running node could not serve the object yet.
        sent_early=sum(status.sent_early for status in statuses),
    )
    return RegionTarget(combined, failing_node=worst_node_id if worst.error else "")
