"""Records the outcome of sent events: rows and log lines, and the size of the next batch.

The sender and the receiver of a batch write a log line each, with its events and the requests that
made them. Events that were not delivered get lines of their own with the reason.
"""

import logging
import random
import threading
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

from django.conf import settings

from cluster import transport as cluster_transport
from replication.core import failures
from replication.core.events import ReplicationEvent
from replication.log import lanes, links, rates
from replication.log.core import lanes as core
from replication.log.core.circuit_breaker import Outcome, Permission
from replication.log.core.envelope import ItemResult, names_of
from replication.log.core.lanes import UNFINISHED_CODE, Settlement
from replication.log.core.pacing import RampLimits, Window, after_batch, after_busy, recovering
from replication.log.links import LinkKey
from replication.log.outbox import LogEntry
from replication.log.senders import Parcel, Route, Sender
from replication.models import Delivery, DeliveryState, Lane
from rs3gw.common import access_log, clock, log_lines, spans
from rs3gw.common.log_lines import fields
from rs3gw.common.request_ids import request_of

_RNG = random.SystemRandom()
_FULL = Window()
# Links whose batches are not full now.
_windows: dict[LinkKey, Window] = {}
_lock = threading.Lock()
logger = logging.getLogger(__name__)
# Keeps lines below the limit of log collectors.
EVENTS_PER_LINE = 100


def _limits() -> RampLimits:
    return RampLimits(interval_seconds=settings.RS3GW_RECOVERY_INTERVAL_SECONDS)


def window(link: LinkKey) -> Window:
    """Return the share of a full batch that a destination gets now."""
    return _windows.get(link, _FULL)


def begin_trial(link: LinkKey) -> None:
    """Send as little as possible until the destination has shown that it works again."""
    with _lock:
        _windows[link] = Window(share=_limits().floor_share, moved_at=clock.monotonic())


def begin_small(link: LinkKey) -> None:
    """Begin with small batches after a failure has ended."""
    with _lock:
        _windows[link] = recovering(now=clock.monotonic(), limits=_limits())


def _widen(link: LinkKey, took_seconds: float) -> None:
    with _lock:
        grown = after_batch(
            window(link), took_seconds=took_seconds, now=clock.monotonic(), limits=_limits()
        )
        _windows[link] = grown
        if grown.is_full:
            del _windows[link]


def _narrow(link: LinkKey) -> None:
    with _lock:
        _windows[link] = after_busy(window(link), now=clock.monotonic(), limits=_limits())


def forget_windows() -> None:
    """For tests."""
    with _lock:
        _windows.clear()


def record(
    lane: Lane,
    parcels: Sequence[Parcel],
    results: Sequence[ItemResult],
    retries: Sequence[tuple[Delivery, Parcel]],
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
        entries[position], ages[position] = parcel.entry, now - event.created_at_ms / 1000
        sent.append(core.Sent(position, event.actor, event.seq))
    attempts = {parcel.entry.position: row.attempts for row, parcel in retries}
    outcome = core.settle(sent, results, cursor=lane.cursor, attempts=attempts, now=now, rng=_RNG)
    rates.arrived(lane.pk, [ages[position] for position in outcome.acked])
    if outcome.retry or outcome.parked:
        _save_failures(lane, entries, outcome)
    log_sent(lane, entries, outcome, started)
    return set(outcome.acked), max([0.0, *ages.values()])


def log_sent(
    lane: Lane, by_position: Mapping[int, LogEntry], settlement: Settlement, started: float
) -> None:
    """Log the outcome of a batch."""
    place = {"destination": lane.destination, "kind": str(lane.destination_kind)}
    delivered = [by_position[position].event for position in settlement.acked]
    _write("delivered", delivered, started, **place, lane=f"{lane.destination}/{lane.shard}")
    if settlement.parked:
        parked = [(by_position[plan.position].event, plan.reason) for plan in settlement.parked]
        _write_failures(parked, place | {"outcome": "parked"})
    if not settlement.retry:
        return
    # Only the first failure is logged; the page of events counts the attempts.
    retried = [
        (by_position[plan.position].event, plan.reason)
        for plan in settlement.retry
        if plan.attempts == 1 and not plan.reason.startswith(UNFINISHED_CODE)
    ]
    _write_failures(retried, place | {"outcome": "retry"})


def log_pushed(node_id: str, confirmed: Sequence[ReplicationEvent], started: float) -> None:
    """Log the events that a member confirmed while their writers waited for it."""
    place = {"destination": node_id, "kind": "member"}
    _write("delivered", confirmed, started, **place, lane="direct")


def log_arrived(
    events: Sequence[ReplicationEvent],
    results: Sequence[ItemResult],
    *,
    node_id: str,
    region: str,
    started: float,
) -> None:
    """Log a batch that another node sent.

    Args:
        results: Their results, and those of events that could not be read.
        started: When it was begun, by `clock.monotonic`.
    """
    _write(
        "arrived",
        events,
        started,
        sender=node_id,
        sender_region=region,
        outcomes=dict(Counter(result.code for result in results)),
    )


def _write(message: str, events: Sequence[ReplicationEvent], started: float, **known: Any) -> None:
    if not events:
        return
    if spans.exporter() is not None:
        spans.of_batch(f"changes {message}", [event.event_id for event in events], started, known)
    if not access_log.has_changes() or not logger.isEnabledFor(logging.INFO):
        return
    known["duration_ms"] = round((clock.monotonic() - started) * 1000, 2)
    for first in range(0, len(events), EVENTS_PER_LINE):
        some = events[first : first + EVENTS_PER_LINE]
        log_lines.write(logger, logging.INFO, message, _names(some) | known)


def _write_failures(failed: Sequence[tuple[ReplicationEvent, str]], known: dict[str, str]) -> None:
    """Log failures by cause: one cause may concern every object of a bucket."""
    by_cause: dict[str, list[tuple[ReplicationEvent, str]]] = {}
    for event, answer in failed:
        cause, words = failures.read(answer)
        by_cause.setdefault(cause.value, []).append((event, words))
    level = logging.WARNING if known["outcome"] == "parked" else logging.INFO
    for name, some in by_cause.items():
        first, words = some[0]
        about = {"cause": name, "reason": words, "bucket": first.bucket, "key": first.key}
        for begin in range(0, len(some), EVENTS_PER_LINE):
            events = [event for event, _ in some[begin : begin + EVENTS_PER_LINE]]
            logger.log(level, "not delivered", extra=fields(**_names(events), **known, **about))


def _names(events: Sequence[ReplicationEvent]) -> dict[str, Any]:
    return {
        "count": len(events),
        "dots": names_of([(event.actor, event.seq) for event in events]),
        "requests": list(dict.fromkeys([request_of(event.event_id) for event in events])),
    }


def connect(link: LinkKey, route: Route) -> Sender | None:
    """Open a connection to a destination; return None while its link is open or being probed.

    Raises:
        PeerError: The destination does not answer.
    """
    permission = links.permission(link)
    if permission is Permission.WAIT:
        return None
    sender = route.connect()
    if permission is Permission.PROBE:
        begin_trial(link)
        sender.ping()
    return sender


def note_success(link: LinkKey, took_seconds: float = 0.0) -> None:
    """Note that a destination took a batch, and how long that took."""
    if link in _windows:
        _widen(link, took_seconds)
    if links.record(link, Outcome.OK):
        begin_small(link)
        lanes.wake_lanes(link.destination, kind=link.kind)


def note_failure(link: LinkKey, error: cluster_transport.PeerError) -> float | None:
    """Note that a request failed; return how many seconds a busy destination asks to wait."""
    outcome = links.outcome_of(error)
    links.record(link, outcome, error.message)
    if isinstance(error, cluster_transport.PeerRefused) and outcome is Outcome.BUSY:
        _narrow(link)
        return core.busy_wait_seconds(error.retry_after_seconds, _RNG)
    return None


def _save_failures(lane: Lane, by_position: Mapping[int, LogEntry], settlement: Settlement) -> None:
    now = clock.utcnow()
    failed: list[tuple[int, dict[str, object]]] = [
        (
            plan.position,
            {
                "state": DeliveryState.RETRY,
                "attempts": plan.attempts,
                "next_attempt_at": clock.from_ms(int(plan.next_at * 1000)),
                **_cause_columns(plan.reason),
            },
        )
        for plan in settlement.retry
    ]
    failed += [
        (
            parked.position,
            {"state": DeliveryState.PARKED, "settled_at": now, **_cause_columns(parked.reason)},
        )
        for parked in settlement.parked
    ]
    for position, columns in failed:
        Delivery.objects.update_or_create(
            lane=lane,
            event_id=by_position[position].row_id,
            defaults=columns,
            create_defaults={**columns, "created_at": now},
        )


def _cause_columns(answer: str) -> dict[str, object]:
    if answer.startswith(core.UNFINISHED_CODE):
        return {"cause": "", "reason": answer.removeprefix(core.UNFINISHED_CODE).strip()}
    cause, words = failures.read(answer)
    return {"cause": cause.value, "reason": words}
