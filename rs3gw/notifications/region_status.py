"""Combines what each node knows of a target into one status for the region.

Every node has a copy of a target's queue, but only the node that sends to the target sees errors.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from rs3gw.notifications.status import TargetStatus

_WORST_FIRST = ("failing", "late", "paused", "ok")


@dataclass(frozen=True, slots=True)
class RegionTarget:
    """A target and its queue in the region. `failing_node` has the error; "" if there is none."""

    status: TargetStatus
    failing_node: str


def combine(by_node: Mapping[str, Sequence[TargetStatus]]) -> list[RegionTarget]:
    """Return each target that any node knows, by name, in the worst state that it has on one."""
    by_name: dict[str, dict[str, TargetStatus]] = {}
    for node_id, targets in by_node.items():
        for target in targets:
            by_name.setdefault(target.name, {})[node_id] = target
    return [_combine_target(by_name[name]) for name in sorted(by_name)]


def _combine_target(by_node: Mapping[str, TargetStatus]) -> RegionTarget:
    node_id, worst = min(
        by_node.items(), key=lambda one: (_WORST_FIRST.index(one[1].state), not one[1].error)
    )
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
