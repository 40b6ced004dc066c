"""Describes how well a peer responds, and decides which member to ask for a body first."""

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

SMOOTHING_FACTOR = 0.3
BACK_OFF_SECONDS_MAX = 30.0


@dataclass(frozen=True, slots=True, kw_only=True)
class PeerHealth:
    """How well a peer responds.

    Attributes:
        latency_seconds: Smoothed time to the first bytes of its responses; 0 before the first.
        failures: Number of failures in a row.
        failed_at: Monotonic seconds of the last one.
        timeout_seconds: The timeout that the last one exceeded; infinite if it was no timeout.
    """

    latency_seconds: float = 0.0
    failures: int = 0
    failed_at: float = 0.0
    timeout_seconds: float = math.inf

    def after_response(self, latency_seconds: float) -> PeerHealth:
        """Record a response, even one that says that the member does not have the body."""
        old = self.latency_seconds or latency_seconds
        smoothed = (1 - SMOOTHING_FACTOR) * old + SMOOTHING_FACTOR * latency_seconds
        return replace(self, latency_seconds=smoothed, failures=0)

    def after_failure(self, now: float, timeout_seconds: float = math.inf) -> PeerHealth:
        failures = self.failures + 1
        return replace(self, failures=failures, failed_at=now, timeout_seconds=timeout_seconds)

    def is_failing(self, now: float, within_seconds: float, timeout_seconds: float = 0.0) -> bool:
        """Return whether it failed that recently, and a request with this timeout would too."""
        is_recent = self.failures > 0 and 0 <= now - self.failed_at < within_seconds
        return is_recent and timeout_seconds <= self.timeout_seconds

    def is_backing_off(self, now: float) -> bool:
        """Return whether it has just failed, so others are asked first: for 1, 2, 4 ... 30 s."""
        if not self.failures:
            return False
        back_off_seconds = min(BACK_OFF_SECONDS_MAX, 2.0 ** min(self.failures - 1, 6))
        return now - self.failed_at < back_off_seconds


def order_for_reading(
    node_ids: Iterable[str],
    *,
    preferred: Sequence[str],
    known: Mapping[str, PeerHealth],
    now: float,
) -> list[str]:
    """Return the members to read a body from, in order.

    Members that have just failed come last. Of the others, those that placement chose come first,
    and quick ones before slow ones. Latencies within a factor of two count as equal, so that the
    load is spread as placement does.
    """

    def rank(node_id: str) -> tuple[bool, bool, int, int, str]:
        health = known.get(node_id, PeerHealth())
        is_holder = node_id in preferred
        place = preferred.index(node_id) if is_holder else len(preferred)
        slowness = _latency_bucket(health.latency_seconds)
        return health.is_backing_off(now), not is_holder, slowness, place, node_id

    return sorted(node_ids, key=rank)


def _latency_bucket(latency_seconds: float) -> int:
    return max(0, round(math.log2(max(latency_seconds, 0.001) / 0.001)))
