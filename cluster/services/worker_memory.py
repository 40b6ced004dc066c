"""The worker's in-memory state between ticks; it is rebuilt after a restart."""

import threading
from collections.abc import Mapping
from datetime import datetime

from django.core.signals import setting_changed
from django.dispatch import receiver

from cluster import conf, selectors
from cluster.core.failure_detector import FailureDetector
from cluster.core.node import Lifecycle, Liveness, NodeInfo
from cluster.models import Node
from cluster.services import member_table
from rs3gw.common import clock, process_state
from rs3gw.common.commit_detection import Marks

_SEVERITY = {liveness: rank for rank, liveness in enumerate(Liveness)}


class WorkerMemory:
    """When each peer was last seen, in monotonic time, and the progress of this node's start."""

    def __init__(self) -> None:
        config = conf.cluster_config()
        # The JSON of each gossip section and when it was sent, by address and name.
        self.sections_sent: dict[tuple[str, str], tuple[str, float]] = {}
        # By address: the markers, the urgent progress and the time when it last had all news.
        self.agreed: dict[str, tuple[Marks, object, float]] = {}
        self.advancing = threading.RLock()
        self.copying: threading.Thread | None = None
        self.leaving: threading.Thread | None = None
        self.copy_failures = 0
        self.began_at = clock.monotonic()
        self.source: NodeInfo | None = None
        self.copied: set[str] = set()
        self.has_met_seed = self.has_tried = self.has_compared = self.has_copied = False
        self._lifecycle = ""
        self._known: dict[str, tuple[datetime, int, str]] = {}
        self._lock = threading.Lock()
        self._detector = FailureDetector(
            heartbeat_interval_seconds=config.heartbeat_interval.total_seconds(),
            heartbeat_timeout_seconds=config.heartbeat_timeout.total_seconds(),
            tick_interval_seconds=config.gossip_interval.total_seconds(),
        )

    def begin_tick(self, now: float, rows: Mapping[str, Node]) -> None:
        """Begin a tick: detect a suspension, and pick up contacts of the web process."""
        with self._lock:
            self._detector.tick(now)
            self._detector.forget(rows)
        for node_id, row in rows.items():
            if not row.is_self:
                self._pick_up_contact(node_id, row, now)

    def _pick_up_contact(self, node_id: str, row: Node, now: float) -> None:
        # A contact with a peer that has failed is stored, so there is no need to ask.
        asks_others = row.liveness != Liveness.FAILED and self.is_overdue(node_id, now)
        latest = selectors.LAST_SEEN.latest(row, asks_others=asks_others)
        seen_at = latest.get("last_seen", row.last_seen)
        age_seconds = (clock.utcnow() - seen_at).total_seconds()
        with self._lock:
            seen, known = (seen_at, row.incarnation, row.liveness), self._known.get(node_id)
            if known is None:
                self._detector.expect(node_id, now)
            elif known[1] != seen[1] or (known[2] != seen[2] and row.liveness == Liveness.ALIVE):
                self._detector.observe(node_id, now)
            elif known[0] != seen_at and (latest or row.liveness == known[2]):
                self._detector.observe(node_id, now - max(0.0, age_seconds))
            self._known[node_id] = seen

    def is_overdue(self, node_id: str, now: float) -> bool:
        with self._lock:
            return self._detector.is_overdue(node_id, now)

    def observe(self, node_id: str, now: float) -> None:
        with self._lock:
            self._detector.observe(node_id, now)

    def record_indirect_ack(self, node_id: str, now: float) -> None:
        with self._lock:
            self._detector.record_indirect_ack(node_id, now)

    def is_silent(self, node_id: str, now: float) -> bool:
        with self._lock:
            return self._detector.is_silent(node_id, now)

    def store_liveness(self, rows: Mapping[str, Node], now: float) -> None:
        """Store which peers the failure detector now regards as suspect or failed.

        This never improves a peer's state; only contact with the peer does. The caller must have
        read `rows` just now.
        """
        for node_id, row in rows.items():
            if row.is_self or row.state == Lifecycle.LEFT or not self._worse_verdict(row, now):
                continue
            # A web process may have heard the peer while this tick waited for answers.
            self._pick_up_contact(node_id, row, now)
            if verdict := self._worse_verdict(row, now):
                fields = {
                    "liveness": verdict.value,
                    **member_table.failure_count_fields(row, verdict),
                }
                member_table.update_row(row, fields, reason="is silent", only_if_silent=True)

    def _worse_verdict(self, row: Node, now: float) -> Liveness | None:
        """Return the failure detector's verdict on a peer if it is worse than the stored one."""
        with self._lock:
            verdict = self._detector.verdict(row.node_id, now)
        return verdict if _SEVERITY[verdict] > _SEVERITY[Liveness(row.liveness)] else None

    def reset_if_restarted(self, lifecycle: Lifecycle) -> None:
        """Forget the progress of joining when this node starts again."""
        if lifecycle == Lifecycle.STARTING and self._lifecycle != Lifecycle.STARTING:
            self.has_met_seed = self.has_tried = self.has_compared = self.has_copied = False
            self.source, self.copied, self.began_at = None, set(), clock.monotonic()
        self._lifecycle = lifecycle.value


_memory: WorkerMemory | None = None
_lock = threading.Lock()


def worker_memory() -> WorkerMemory:
    global _memory
    with _lock:
        if _memory is None:
            _memory = WorkerMemory()
        return _memory


@receiver(setting_changed)
@process_state.on_reset
def reset_state(**_: object) -> None:
    global _memory
    with _lock:
        _memory = None
