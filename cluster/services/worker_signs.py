"""Finds members whose worker is down.

Their web process still answers, so they count as up. But heartbeats are sent by the worker, so
none arrive from them.
"""

from cluster import conf, selectors
from cluster.core.node import NodeState
from cluster.services import member_failures
from rs3gw.common import clock, process_state, shared_state


class Arrivals:
    """When the last heartbeat of each member arrived, in monotonic time."""

    def __init__(self) -> None:
        self._started_at = clock.monotonic()
        self._arrived_at: dict[str, float] = {}

    def record(self, node_id: str) -> None:
        self._arrived_at[node_id] = clock.monotonic()

    def ages_seconds(self, node_ids: list[str]) -> dict[str, float]:
        now = clock.monotonic()
        return {name: now - self._arrived_at.get(name, self._started_at) for name in node_ids}

    def clear(self) -> None:
        self._arrived_at.clear()


_arrivals = process_state.resettable(shared_state.in_supervisor(__name__, Arrivals()))


def record_heartbeat(node_id: str) -> None:
    _arrivals.record(node_id)


def members_without_worker() -> dict[str, float]:
    """Return the members that are up but send no heartbeats, with the seconds since their last."""
    # Only the web processes receive heartbeats.
    if not shared_state.has_supervisor():
        return {}
    active = [node.node_id for node in selectors.peers() if node.state == NodeState.ACTIVE]
    timeout_seconds = conf.cluster_config().heartbeat_timeout.total_seconds()
    return {
        name: age
        for name, age in _arrivals.ages_seconds(active).items()
        if age > timeout_seconds and name not in member_failures.hanging()
    }
