"""Per-lane counters of this process, buffered until they are saved in the lane's row."""

import threading
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from replication.core.link_figures import AgeHistogram
from replication.models import Lane
from rs3gw.common import clock, process_state
from rs3gw.common.token_bucket import BandwidthTracker

WRITE_INTERVAL_SECONDS = 1.0


@dataclass(frozen=True, slots=True)
class Increment:
    """A value for `lanes.update` that is added to a column."""

    amount: float


class _LaneCounters:
    def __init__(self) -> None:
        self.tracker = BandwidthTracker()
        self.sent_bytes = 0
        self.saved_bytes = 0
        self.throttled_seconds = 0.0
        self.written_at = clock.monotonic()
        self.ages = AgeHistogram()


_counts: defaultdict[int, _LaneCounters] = process_state.resettable(defaultdict(_LaneCounters))
_lock = threading.Lock()


def count_sent(lane_id: int, size_bytes: int, throttled_seconds: float = 0.0) -> None:
    with _lock:
        count = _counts[lane_id]
        count.tracker.record(size_bytes, clock.monotonic())
        count.sent_bytes += size_bytes
        count.throttled_seconds += throttled_seconds


def record_delivery_ages(lane_id: int, ages_seconds: Iterable[float]) -> None:
    """Count delivered events by their age."""
    with _lock:
        ages = _counts[lane_id].ages
        for age_seconds in ages_seconds:
            ages.add(age_seconds)


def take_age_histograms() -> dict[int, AgeHistogram]:
    """Return the ages of delivered events by lane, since the last call."""
    with _lock:
        ages = {lane_id: count.ages for lane_id, count in _counts.items()}
        for count in _counts.values():
            count.ages = AgeHistogram()
    return ages


def count_saved_bytes(lane_id: int, size_bytes: int) -> None:
    with _lock:
        _counts[lane_id].saved_bytes += size_bytes


def take_row_updates(lane: Lane) -> dict[str, Any]:
    """Return the updates for a lane's row, and reset the counters."""
    now = clock.monotonic()
    with _lock:
        count = _counts.get(lane.pk)
        if count is None:
            return {}
        count.written_at = now
        sent_bytes, count.sent_bytes = count.sent_bytes, 0
        saved_bytes, count.saved_bytes = count.saved_bytes, 0
        throttled_seconds, count.throttled_seconds = count.throttled_seconds, 0.0
        return {
            "bytes_delivered": Increment(sent_bytes),
            "bytes_saved": Increment(saved_bytes),
            "throttled_seconds": Increment(throttled_seconds),
            "rate_bytes_per_second": count.tracker.current_rate(now),
            "peak_bytes_per_second": max(lane.peak_bytes_per_second, count.tracker.peak_rate()),
        }


def is_flush_due(lane_id: int) -> bool:
    """Return whether a lane's row is older than `WRITE_INTERVAL_SECONDS`."""
    with _lock:
        count = _counts.get(lane_id)
        return count is not None and clock.monotonic() - count.written_at >= WRITE_INTERVAL_SECONDS
