"""Decides from silence whether a peer is alive, suspect or failed.

A peer is suspect after two heartbeat intervals without a response, and failed after the timeout. If
another member can reach it, it is at most suspect (SWIM, Das et al. 2002). If this process itself
was suspended, all deadlines move by that time (Lifeguard, Dadgar et al. 2018).
"""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field

from cluster.core.node import Liveness

OVERDUE_AFTER_INTERVALS = 1.1
SUSPECT_AFTER_INTERVALS = 2
INDIRECT_ACK_INTERVALS = 1.5


@dataclass(slots=True, kw_only=True)
class FailureDetector:
    """Tracks the liveness of one node's peers; `now` is in monotonic seconds."""

    heartbeat_interval_seconds: float
    heartbeat_timeout_seconds: float
    tick_interval_seconds: float
    _last_contact: dict[str, float] = field(default_factory=dict)
    _vouched_at: dict[str, float] = field(default_factory=dict)
    _ticked_at: float | None = None

    def observe(self, node_id: str, now: float) -> None:
        self._last_contact[node_id] = max(now, self._last_contact.get(node_id, now))

    def expect(self, node_id: str, now: float) -> None:
        """Start to track a new peer as if it had just responded."""
        self._last_contact.setdefault(node_id, now)

    def record_indirect_ack(self, node_id: str, now: float) -> None:
        """Record that another member reached a peer."""
        self._vouched_at[node_id] = now

    def is_overdue(self, node_id: str, now: float) -> bool:
        """Return whether a peer has missed a heartbeat."""
        silence = now - self._last_contact.get(node_id, now)
        return silence >= OVERDUE_AFTER_INTERVALS * self.heartbeat_interval_seconds

    def is_silent(self, node_id: str, now: float) -> bool:
        """Return whether a peer is silent long enough to probe it indirectly."""
        silence = now - self._last_contact.get(node_id, now)
        return silence >= SUSPECT_AFTER_INTERVALS * self.heartbeat_interval_seconds

    def forget(self, keep: Mapping[str, object]) -> None:
        self._last_contact = {
            node_id: at for node_id, at in self._last_contact.items() if node_id in keep
        }
        self._vouched_at = {
            node_id: at for node_id, at in self._vouched_at.items() if node_id in keep
        }

    def tick(self, now: float) -> float:
        """Return the seconds for which this process was suspended since the last tick.

        Call it before recording contacts made in the meantime.
        """
        late = 0.0
        if self._ticked_at is not None:
            late = now - self._ticked_at - self.tick_interval_seconds
        self._ticked_at = now
        if late <= self.heartbeat_interval_seconds:
            return 0.0
        self._last_contact = {
            node_id: min(now, at + late) for node_id, at in self._last_contact.items()
        }
        return late

    def verdict(self, node_id: str, now: float) -> Liveness:
        silence = now - self._last_contact.get(node_id, now)
        vouched_ago = now - self._vouched_at.get(node_id, -math.inf)
        is_vouched = vouched_ago <= INDIRECT_ACK_INTERVALS * self.heartbeat_interval_seconds
        if silence >= self.heartbeat_timeout_seconds and not is_vouched:
            return Liveness.FAILED
        return Liveness.SUSPECT if self.is_silent(node_id, now) else Liveness.ALIVE
