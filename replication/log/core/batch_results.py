"""Plans a lane's batches, and classifies their results.

Every event that was sent is then delivered, to be retried, or parked; none is lost. The lane's
position moves past all of them, so an event that failed never blocks the others.
"""

import random
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from replication.core.events import ReplicationEvent
from replication.core.failure_causes import Cause, parse_refusal
from replication.log.core.batch_encoding import ItemResult
from replication.log.core.batch_size_and_backoff import ATTEMPTS_MAX, back_off_seconds

DELIVERED_CODES = frozenset({"applied", "duplicate", "superseded", "stale_bucket"})
# A part of a body has arrived. The next turn goes on, and this counts as no failure.
UNFINISHED_CODE = "unfinished"
LANE_BACK_OFF_CAP_SECONDS = 2.0
BUSY_SECONDS_MIN = 0.2
BUSY_SECONDS_MAX = 30.0


@dataclass(frozen=True, slots=True)
class SentEvent:
    """An event of a batch: its place in the log and its dot."""

    position: int
    actor: int
    seq: int


@dataclass(frozen=True, slots=True)
class RetryPlan:
    """An event to send again at `next_at` (seconds since 1970)."""

    position: int
    attempts: int
    next_at: float
    reason: str


@dataclass(frozen=True, slots=True)
class ParkPlan:
    """An event to park until an operator acts."""

    position: int
    reason: str
    ahead_ms: int | None = None


@dataclass(frozen=True, slots=True)
class BatchOutcome:
    """The outcome of a batch."""

    cursor: int
    acked: tuple[int, ...]
    retry: tuple[RetryPlan, ...]
    parked: tuple[ParkPlan, ...]


def retries_per_batch(events_max: int) -> int:
    """Return how many retries may share a batch with new events."""
    return max(1, events_max // 5)


def new_events_per_batch(events_max: int, retries: int) -> int:
    return max(1, events_max - retries)


def plan_batch(
    events: Iterable[ReplicationEvent], *, small_bytes_max: int, total_bytes_max: int
) -> int:
    """Return how many of the next events of the log go into a lane's batch.

    Args:
        small_bytes_max: Larger bodies do not count, because streams send them.
        total_bytes_max: Most bytes of small bodies; the first event always fits.
    """
    count = total_bytes = 0
    for event in events:
        size_bytes = event.body_size_bytes
        total_bytes += size_bytes if size_bytes <= small_bytes_max else 0
        if count and total_bytes > total_bytes_max:
            break
        count += 1
    return count


def plan_transfer(
    sizes_bytes: Sequence[int], *, inline_max_bytes: int, total_max_bytes: int
) -> int:
    """Return how many of the next events a stream or a copy job sends at once; at least one.

    Small bodies share a request up to `total_max_bytes`. A large body gets a request of its own, so
    that the next events do not wait for it.

    Args:
        sizes_bytes: Body sizes of the next events, in log order.
        inline_max_bytes: Size of the largest body that shares a request with others.
        total_max_bytes: Most bytes of small bodies in one request.
    """
    total_bytes = 0
    for count, size_bytes in enumerate(sizes_bytes):
        is_large = size_bytes > inline_max_bytes
        if count and (is_large or total_bytes + size_bytes > total_max_bytes):
            return count
        if is_large:
            return count + 1
        total_bytes += size_bytes
    return len(sizes_bytes)


def classify_results(
    batch: Sequence[SentEvent],
    results: Sequence[ItemResult],
    *,
    cursor: int,
    attempts: Mapping[int, int],
    now: float,
    rng: random.Random,
) -> BatchOutcome:
    """Return the outcome of each event of a batch.

    Args:
        results: The destination's answers; an event without one is retried.
        cursor: Position of the last event that the batch covers.
        attempts: Number of failed attempts so far, by position.
    """
    by_dot = {(result.actor, result.seq): result for result in results}
    acked: list[int] = []
    retry: list[RetryPlan] = []
    parked: list[ParkPlan] = []
    for sent in batch:
        result = by_dot.get((sent.actor, sent.seq))
        if result is not None and result.code in DELIVERED_CODES:
            acked.append(sent.position)
            continue
        if result is not None and result.code == UNFINISHED_CODE:
            tried = attempts.get(sent.position, 0)
            progress = f"{UNFINISHED_CODE} {result.reason}"
            retry.append(RetryPlan(sent.position, tried, now, progress))
            continue
        reason = "no answer" if result is None else f"{result.code} {result.reason}".strip()
        count = attempts.get(sent.position, 0) + 1
        # An upgrade may be weeks away. After it, the event is delivered without anybody's help.
        waits_for_upgrade = parse_refusal(reason)[0] is Cause.NEEDS_UPGRADE
        is_refused = result is not None and result.code == "parked"
        if not waits_for_upgrade and (is_refused or count >= ATTEMPTS_MAX):
            parked.append(ParkPlan(sent.position, reason, result.ahead_ms if result else None))
        else:
            next_at = now + back_off_seconds(count, rng)
            retry.append(RetryPlan(sent.position, count, next_at, reason))
    return BatchOutcome(cursor, tuple(acked), tuple(retry), tuple(parked))


def lane_back_off(attempt: int, rng: random.Random) -> float:
    """Return the backoff of a lane whose destination has failed `attempt` times in a row.

    The time is short: if failures go on, the link's circuit breaker opens and decides how long.
    """
    return back_off_seconds(attempt, rng, cap=LANE_BACK_OFF_CAP_SECONDS)


def busy_wait_seconds(asked_seconds: float, rng: random.Random) -> float:
    """Return the delay for a busy destination: its Retry-After plus jitter."""
    asked = min(BUSY_SECONDS_MAX, max(BUSY_SECONDS_MIN, asked_seconds))
    return asked * (1 + rng.random() / 2)
