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
    """Return one combined status for each target that any node knows, sorted by name."""
    by_name: dict[str, dict[str, TargetStatus]] = {}
    for node_id, targets in by_node.items():
        for target in targets:
            by_name.setdefault(target.name, {})[node_id] = target
    return [_combine_target(by_name[name]) for name in sorted(by_name)]


def _combine_target(by_node: Mapping[str, TargetStatus]) -> RegionTarget:
    """Combine the statuses of one target, which are given by the node's name.

    State and error are those of the worst node. Figures of the queue, of which each node has a
    copy, take the maximum. Figures that each node counts for itself are added up.
    """

    def rank(node_id: str) -> tuple[int, bool]:
        return _WORST_FIRST.index(by_node[node_id].state), not by_node[node_id].error

    node_id = min(by_node, key=rank)
    worst = by_node[node_id]
    copies = by_node.values()
    status = replace(
        worst,
        waiting=max(copy.waiting for copy in copies),
        lag_seconds=max(copy.lag_seconds for copy in copies),
        delivered=max(copy.delivered for copy in copies),
        # Each node drops the same events from its copy of a full queue.
        dropped=max(copy.dropped for copy in copies),
        recovered=sum(copy.recovered for copy in copies),
        sent_early=sum(copy.sent_early for copy in copies),
    )
    return RegionTarget(status, node_id if worst.error else "")
