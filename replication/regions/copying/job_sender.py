"""Sends the events of a copy job with the same senders and bandwidth limits as lanes."""

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import takewhile

from django.conf import settings

from cluster.transport import PeerClient
from replication.core.failure_causes import Cause, explain, parse_refusal, reason_text
from replication.core.rule_options import PriorityClass
from replication.core.rules import Rule
from replication.jobs.turns import Turn
from replication.log.core.batch_encoding import EVENTS_MAX, ItemResult
from replication.log.core.batch_results import DELIVERED_CODES, UNFINISHED_CODE, plan_transfer
from replication.log.entry_conversion import OBJECT_KINDS
from replication.log.senders import OutgoingEvent, Send, Sender
from replication.log.sending import link_breakers, throttling
from replication.log.sending.batches_in_flight import (
    BATCH_BYTES,
    BatchesInFlight,
    client_for_overlap,
    count_for_batch,
)
from replication.models import CopyJob, CopyKind, DestinationKind, JobState, Lane
from replication.regions.copying import remote_index, resending
from replication.regions.s3_endpoints.parallel_transfers import window_of
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.common import clock

# A change of tags may be sent as two events.
BATCH_EVENTS_MAX = EVENTS_MAX // 2
ATTEMPTS = 3
RETRY_SECONDS = 1.0
# Sending the event again would not help.
REFUSED_CODES = frozenset({"parked", "stale_bucket"})
_UNANSWERED = ("retry", reason_text(Cause.NO_ANSWER))
_WALKING_KINDS = (CopyKind.BACKFILL, CopyKind.RESYNC, CopyKind.VERIFY)


class _JobFlow(throttling.Flow):
    """Flow control of a job. It stops when the job, its region or its rule is paused."""

    job_id = 0

    def is_stopped(self) -> bool:
        halted = CopyJob.objects.filter(pk=self.job_id).exclude(state=JobState.RUNNING)
        return (
            (self._rule is not None and throttling.was_paused_since(self._rule))
            or throttling.is_region_paused(self.lane)
            or halted.exists()
        )


def send_events(
    turn: Turn[CopyJob], sender: Sender, parcels: Sequence[OutgoingEvent]
) -> dict[str, str]:
    """Send events, those of one key in order; return the results of the refused ones, by key.

    Raises:
        PeerError: The region stopped answering; sending all events again is harmless.
        TransferInterrupted: The turn ended while a bandwidth limit delayed them; also harmless.
    """
    failed: dict[str, str] = {}
    waiting = list(parcels)
    for attempt in range(1, ATTEMPTS + 1):
        if attempt > 1 and waiting:
            clock.sleep(RETRY_SECONDS)
        sending = _Attempt(turn, failed, is_last=attempt == ATTEMPTS)
        sending.send(sender, waiting)
        if sending.bucket_refusal:
            keys = (parcel.event.key for parcel in waiting)
            return dict.fromkeys(keys, sending.bucket_refusal) | failed
        waiting = sending.again
    if failed:
        key, answer = next(iter(failed.items()))
        turn.set_error(
            f"The destination refused {len(failed)} of the changes, such as {key or 'a setting'}: "
            f"{explain(*parse_refusal(answer))}"
        )
    return failed


class _Attempt:
    """One attempt to send some events. It adds the results of refused ones to `failed`, by key.

    Attributes:
        again: The events to send once more.
        bucket_refusal: The result that all events would get, if the region refuses their bucket.
    """

    def __init__(self, turn: Turn[CopyJob], failed: dict[str, str], *, is_last: bool) -> None:
        self._turn, self._failed, self._is_last = turn, failed, is_last
        self.again: list[OutgoingEvent] = []
        self.bucket_refusal = ""

    def send(self, sender: Sender, parcels: Sequence[OutgoingEvent]) -> None:
        if not parcels:
            return
        region = self._turn.job.region
        lane = _lane_to(region, parcels)
        limit = throttling.lowest_limit(lane, (one.rule for one in parcels)) if lane else math.inf
        rules = _rules_of(parcels)
        if remote_index.is_rs3gw(sender):
            divided = batches(parcels, client_for_overlap(sender), limit)
        else:
            divided = _batches_for_endpoint(region, parcels, limit)
        with BatchesInFlight(sender, link_breakers.region_key(region)) as in_flight:
            for batch in divided:
                in_flight.wait_for_room(batch, limit)
                if self.bucket_refusal:
                    return
                if lane and _is_plan_outdated(lane, rules, limit):
                    raise TransferInterrupted
                send = _wait_for_limits(
                    lane,
                    sender,
                    batch,
                    lambda: self._turn.is_over() or in_flight.has_failed,
                    self._turn.job.pk,
                )
                is_last = batch[-1] is parcels[-1]
                in_flight.start(batch, send, partial(self._record, batch), is_last=is_last)

    def _record(
        self, batch: Sequence[OutgoingEvent], sent_bytes: int, results: Sequence[ItemResult]
    ) -> None:
        turn, failed = self._turn, self._failed
        by_dot = {(result.actor, result.seq): (result.code, result.reason) for result in results}
        turn.job.sent_bytes += sent_bytes
        for parcel in batch:
            event = parcel.event
            code, reason = by_dot.get((event.actor, event.seq), _UNANSWERED)
            turn.job.sent_objects += event.kind in OBJECT_KINDS and code in DELIVERED_CODES
            if code in DELIVERED_CODES and code not in REFUSED_CODES:
                if reason:
                    # The region accepted the event, and set it aside.
                    turn.set_error(f"In {turn.job.region}, {event.key} is {reason}.")
            elif code == UNFINISHED_CODE and turn.is_over():
                # The next turn goes on with the other parts, however many turns that takes.
                raise TransferInterrupted
            elif code in REFUSED_CODES or self._is_last:
                failed[event.key] = f"{code} {reason}".strip()
            else:
                self.again.append(parcel)
        if not self.bucket_refusal and _is_bucket_refused(turn, batch, failed):
            self.bucket_refusal = failed[batch[-1].event.key]


def _is_plan_outdated(lane: Lane, rules: Sequence[Rule], limit: float) -> bool:
    """Return whether a pause or a much lower limit has come since the batches were planned."""
    return (
        2 * throttling.lowest_limit(lane, rules) < limit
        or any(map(throttling.was_paused_since, rules))
        or throttling.is_region_paused(lane)
    )


def _is_bucket_refused(
    turn: Turn[CopyJob], batch: Sequence[OutgoingEvent], failed: Mapping[str, str]
) -> bool:
    """Return whether the region refuses the whole bucket of a batch, and say so on the job."""
    last = batch[-1]
    cause, message = parse_refusal(failed.get(last.event.key, ""))
    if cause is not Cause.NOT_ALLOWED or last.rule is None or turn.job.kind not in _WALKING_KINDS:
        return False
    reason = resending.bucket_refusal_reason(last.rule, refused_with=message or str(cause))
    if reason:
        turn.set_error(reason)
    return bool(reason)


def batches(
    parcels: Sequence[OutgoingEvent], client: PeerClient | None = None, limit: float = math.inf
) -> Iterator[Sequence[OutgoingEvent]]:
    """Divide events into batches; only a `client` gets several large bodies with one."""
    start = 0
    while start < len(parcels):
        candidates = _first_under_same_limits(parcels[start : start + BATCH_EVENTS_MAX])
        if client is None:
            count = plan_transfer(
                [parcel.event.body_size_bytes for parcel in candidates],
                inline_max_bytes=settings.RS3GW_INLINE_BODY_MAX_BYTES,
                total_max_bytes=BATCH_BYTES,
            )
        else:
            count = count_for_batch(client, candidates, limit)
        yield candidates[:count]
        start += count


def _batches_for_endpoint(
    region: str, parcels: Sequence[OutgoingEvent], limit: float
) -> Iterator[Sequence[OutgoingEvent]]:
    """Divide events for an S3 endpoint; under a limit, a batch takes about a second."""
    window = window_of(region, is_upload=True)
    while parcels:
        sizes = [parcel.event.body_size_bytes for parcel in _first_under_same_limits(parcels)]
        count = window.count_for_batch(sizes, limit)
        yield parcels[:count]
        parcels = parcels[count:]


def _first_under_same_limits(parcels: Sequence[OutgoingEvent]) -> Sequence[OutgoingEvent]:
    """Return the events that can share a batch: one that mixes rules has none of their limits."""
    limited = {rule.name for rule in _rules_of(parcels) if throttling.rule_limits(rule)}
    if not limited:
        return parcels

    def limited_rule(parcel: OutgoingEvent) -> str:
        return parcel.rule.name if parcel.rule and parcel.rule.name in limited else ""

    return list(takewhile(lambda one: limited_rule(one) == limited_rule(parcels[0]), parcels))


def _rules_of(parcels: Sequence[OutgoingEvent]) -> list[Rule]:
    return list({one.rule.name: one.rule for one in parcels if one.rule is not None}.values())


def send_throttled(
    region: str, sender: Sender, batch: Sequence[OutgoingEvent], is_over: Callable[[], bool]
) -> tuple[int, Sequence[ItemResult]]:
    """Send one batch within the bandwidth limits; return the bytes sent and the results."""
    return _wait_for_limits(_lane_to(region, batch), sender, batch, is_over)()


def _lane_to(region: str, parcels: Sequence[OutgoingEvent]) -> Lane | None:
    """Return the lane that counts a job's traffic; None if there is neither one nor a limit."""
    kind = DestinationKind.REGION
    lanes = Lane.objects.filter(destination_kind=kind, destination=region)
    if lane := lanes.order_by("pk").first():
        return lane
    if throttling.region_limits(region) or any(map(throttling.rule_limits, _rules_of(parcels))):
        # The job of a region's first rule may begin before the worker has made the lanes.
        return Lane.objects.get_or_create(destination_kind=kind, destination=region, shard=0)[0]
    return None


def _wait_for_limits(
    lane: Lane | None,
    sender: Sender,
    batch: Sequence[OutgoingEvent],
    is_over: Callable[[], bool],
    job_id: int = 0,
) -> Send:
    """Wait until a batch may be sent, and return the function that sends it."""
    send = partial(sender.send, batch)
    if lane is None:
        return send
    flow = _JobFlow(lane, _limiting_rule(batch), is_over)
    flow.job_id = job_id
    flow.wait_for_budget()
    return partial(flow.send, send)


def _limiting_rule(batch: Sequence[OutgoingEvent]) -> Rule | None:
    """Return the rule whose limits apply to a batch; None if it mixes several rules.

    Jobs are not urgent: they get the bandwidth share of bulk traffic.
    """
    rules = _rules_of(batch)
    return replace(rules[0], priority_class=PriorityClass.BULK) if len(rules) == 1 else None
