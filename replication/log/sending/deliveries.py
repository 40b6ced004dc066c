"""Records the outcome of sent events: rows and log lines, and the size of the next batch.

The sender and the receiver of a batch write a log line each, with its events and the requests that
made them. Events that were not delivered get lines of their own with the reason.
"""

import logging
import random
import threading
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any

from django.conf import settings

from cluster import transport as cluster_transport
from replication.core import failure_causes
from replication.core.events import ReplicationEvent
from replication.log.core import batch_results, batch_size_and_backoff, clock_skew
from replication.log.core.batch_encoding import ItemResult, format_dot_ranges
from replication.log.core.batch_results import UNFINISHED_CODE, BatchOutcome
from replication.log.core.batch_size_and_backoff import RampLimits, Window
from replication.log.core.circuit_breaker import Outcome, Permission
from replication.log.event_log import LogEntry
from replication.log.senders import OutgoingEvent, Retries, Route, Sender
from replication.log.sending import lanes, link_breakers
from replication.log.sending.link_breakers import LinkKey
from replication.log.status import lane_counters
from replication.models import Delivery, DeliveryState, DestinationKind, Lane
from rs3gw.common import clock, hlc, process_state
from rs3gw.common.logs import log_format, request_log, spans
from rs3gw.common.logs.log_format import fields
from rs3gw.common.logs.request_ids import request_id_of_event

_RNG = random.SystemRandom()
_FULL = Window()
# Links whose batches are not full now.
_windows: dict[LinkKey, Window] = process_state.resettable({})
_lock = threading.Lock()
logger = logging.getLogger(__name__)
# Keeps lines below the limit of log collectors.
EVENTS_PER_LINE = 100


def _ramp_limits() -> RampLimits:
    return RampLimits(interval_seconds=settings.RS3GW_RECOVERY_INTERVAL_SECONDS)


def window(link: LinkKey) -> Window:
    """Return the share of a full batch that a destination gets now."""
    return _windows.get(link, _FULL)


def shrink_window_for_probe(link: LinkKey) -> None:
    """Send as little as possible until the destination has shown that it works again."""
    with _lock:
        _windows[link] = Window(share=_ramp_limits().floor_share, moved_at=clock.monotonic())


def connect(link: LinkKey, route: Route) -> Sender | None:
    """Open a connection to a destination; return None while its link is open or being probed.

    Raises:
        PeerError: The destination does not answer.
    """
    permission = link_breakers.send_permission(link)
    if permission is Permission.WAIT:
        return None
    sender = route.connect()
    if permission is Permission.PROBE:
        shrink_window_for_probe(link)
        sender.ping()
    return sender


def record_success(link: LinkKey, took_seconds: float = 0.0) -> None:
    """Record that a destination accepted a batch, and how long that took."""
    if link in _windows:
        with _lock:
            _windows[link] = batch_size_and_backoff.window_after_batch(
                window(link),
                took_seconds=took_seconds,
                now=clock.monotonic(),
                limits=_ramp_limits(),
            )
            if _windows[link].is_full:
                del _windows[link]
    if link_breakers.record_outcome(link, Outcome.OK):
        with _lock:
            _windows[link] = batch_size_and_backoff.recovery_window(
                now=clock.monotonic(), limits=_ramp_limits()
            )
        lanes.wake_lanes(link.destination, kind=link.kind)


def record_failure(link: LinkKey, error: cluster_transport.PeerError) -> float | None:
    """Record a failed request; return the Retry-After seconds of a busy destination."""
    outcome = link_breakers.classify_error(error)
    link_breakers.record_outcome(link, outcome, error.message)
    if isinstance(error, cluster_transport.PeerRefused) and outcome is Outcome.BUSY:
        with _lock:
            _windows[link] = batch_size_and_backoff.window_after_busy(
                window(link), now=clock.monotonic(), limits=_ramp_limits()
            )
        return batch_results.busy_wait_seconds(error.retry_after_seconds, _RNG)
    return None


def record_results(
    lane: Lane,
    parcels: Sequence[OutgoingEvent],
    results: Sequence[ItemResult],
    retries: Retries,
    started: float,
) -> tuple[set[int], float]:
    """Record the results of a batch that began at `started`, by `clock.monotonic`.

    Returns:
        The log positions of the delivered events, and the age of the oldest event in seconds.
    """
    now = clock.now()
    entries, sent, ages = {}, [], {}
    for parcel in parcels:
        position, event = parcel.entry.position, parcel.entry.event
        # An object that is older than its rule has waited only since the rule selects it.
        since_ms = max(event.created_at_ms, parcel.rule.selects_since_ms if parcel.rule else 0)
        entries[position] = parcel.entry
        # Accounts and other settings may be far older than the agreement to share them.
        if parcel.rule or lane.destination_kind != DestinationKind.REGION:
            ages[position] = max(0.0, now - since_ms / 1000)
        sent.append(batch_results.SentEvent(position, event.actor, event.seq))
    attempts = {parcel.entry.position: row.attempts for row, parcel in retries}
    outcome = batch_results.classify_results(
        sent, results, cursor=lane.cursor, attempts=attempts, now=now, rng=_RNG
    )
    lane_counters.record_delivery_ages(lane.pk, [ages[one] for one in outcome.acked if one in ages])
    if outcome.retry or outcome.parked:
        _save_failures(lane, entries, outcome)
    log_sent(lane, entries, outcome, started)
    return set(outcome.acked), max([0.0, *ages.values()])


def _save_failures(
    lane: Lane, by_position: Mapping[int, LogEntry], settlement: BatchOutcome
) -> None:
    """Save the rows of a batch at once: a commit for each would hold up the events behind them."""
    now = clock.utcnow()

    def row(position: int, answer: str, **columns: object) -> Delivery:
        if answer.startswith(UNFINISHED_CODE):
            columns |= {"cause": "", "reason": answer.removeprefix(UNFINISHED_CODE).strip()}
        else:
            cause, message = failure_causes.parse_refusal(answer)
            columns |= {"cause": cause.value, "reason": message}
        return Delivery(lane=lane, event_id=by_position[position].row_id, created_at=now, **columns)

    def save(rows: list[Delivery], *columns: str) -> None:
        # After a lane has gone back, a batch may have an event both as a retry and as a new one.
        Delivery.objects.bulk_create(
            {one.event_id: one for one in rows}.values(),
            update_conflicts=True,
            unique_fields=["lane", "event"],
            update_fields=["state", "cause", "reason", *columns],
        )

    retried = [
        row(
            plan.position,
            plan.reason,
            state=DeliveryState.RETRY,
            attempts=plan.attempts,
            next_attempt_at=clock.from_ms(int(plan.next_at * 1000)),
        )
        for plan in settlement.retry
    ]
    parked = [
        row(
            plan.position,
            plan.reason,
            state=DeliveryState.PARKED,
            settled_at=now,
            next_attempt_at=_parked_until(plan, by_position[plan.position].event, now),
        )
        for plan in settlement.parked
    ]
    save(retried, "attempts", "next_attempt_at")
    save(parked, "settled_at", "next_attempt_at")


def _parked_until(
    plan: batch_results.ParkPlan, event: ReplicationEvent, now: datetime
) -> datetime | None:
    """Return when `clock_skew_retries` resends a parked event; None if an operator must act."""
    cause, _ = failure_causes.parse_refusal(plan.reason)
    if cause is not failure_causes.Cause.CLOCK_SKEW:
        return None
    seconds = clock_skew.wait_seconds(
        plan.ahead_ms,
        age_ms=-hlc.drift_ms(event.hlc, clock.now_ms()),
        skew_max_seconds=settings.RS3GW_CLOCK_SKEW_MAX_SECONDS,
    )
    return now + timedelta(seconds=seconds)


def log_sent(
    lane: Lane, by_position: Mapping[int, LogEntry], settlement: BatchOutcome, started: float
) -> None:
    """Log the outcome of a batch."""
    where = {"destination": lane.destination, "kind": str(lane.destination_kind)}
    delivered = [by_position[position].event for position in settlement.acked]
    log_batch("delivered", delivered, started, **where, lane=f"{lane.destination}/{lane.shard}")
    if not settlement.parked and not settlement.retry:
        return
    parked = [(by_position[plan.position].event, plan.reason) for plan in settlement.parked]
    _log_failures(logging.WARNING, parked, **where, outcome="parked")
    # Only the first failure is logged; the page of events counts the attempts.
    retried = [
        (by_position[plan.position].event, plan.reason)
        for plan in settlement.retry
        if plan.attempts == 1 and not plan.reason.startswith(UNFINISHED_CODE)
    ]
    _log_failures(logging.INFO, retried, **where, outcome="retry")


def log_batch(
    message: str, events: Sequence[ReplicationEvent], started: float, **details: Any
) -> None:
    """Log and trace the events of a batch that began at `started`, by `clock.monotonic`."""
    if not events:
        return
    if spans.exporter() is not None:
        spans.export_batch(
            f"changes {message}", [event.event_id for event in events], started, details
        )
    if not request_log.is_change_logging_enabled() or not logger.isEnabledFor(logging.INFO):
        return
    details["duration_ms"] = round((clock.monotonic() - started) * 1000, 2)
    for names in _event_log_fields(events):
        log_format.write(logger, logging.INFO, message, names | details)


def _log_failures(
    level: int, failed: Sequence[tuple[ReplicationEvent, str]], **details: str
) -> None:
    """Log failures by cause: one cause may concern every object of a bucket."""
    by_cause: dict[str, list[tuple[ReplicationEvent, str]]] = {}
    for event, answer in failed:
        cause, message = failure_causes.parse_refusal(answer)
        by_cause.setdefault(cause.value, []).append((event, message))
    for name, group in by_cause.items():
        first, message = group[0]
        example = {"cause": name, "reason": message, "bucket": first.bucket, "key": first.key}
        for names in _event_log_fields([event for event, _ in group]):
            logger.log(level, "not delivered", extra=fields(**names, **details, **example))


def _event_log_fields(events: Sequence[ReplicationEvent]) -> list[dict[str, Any]]:
    """Return the fields that name these events and their requests, for each log line."""
    lines = []
    for first in range(0, len(events), EVENTS_PER_LINE):
        some = events[first : first + EVENTS_PER_LINE]
        dots = format_dot_ranges([(event.actor, event.seq) for event in some])
        requests = list(dict.fromkeys([request_id_of_event(event.event_id) for event in some]))
        lines.append({"count": len(some), "dots": dots, "requests": requests})
    return lines
