"""Sends the events of a copy job with the same senders and bandwidth limits as lanes."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace

from django.conf import settings

from replication.core.failure_causes import Cause, explain, parse_refusal, reason_text
from replication.core.rules import PriorityClass, Rule
from replication.jobs.turns import Turn
from replication.log.core.batch_encoding import ItemResult
from replication.log.core.batch_results import DELIVERED_CODES, plan_transfer
from replication.log.entry_conversion import OBJECT_KINDS
from replication.log.senders import OutgoingEvent, Sender
from replication.log.sending import throttling
from replication.models import CopyJob, CopyKind, DestinationKind, Lane
from replication.regions.copying import resending
from rs3gw.common import clock

BATCH_EVENTS_MAX = 200
BATCH_BYTES_MAX = 4 * 2**20
ATTEMPTS = 3
RETRY_SECONDS = 1.0
# Sending the event again would not help.
REFUSED_CODES = frozenset({"parked", "stale_bucket"})
_WALKING_KINDS = (CopyKind.BACKFILL, CopyKind.RESYNC, CopyKind.VERIFY)


class _JobFlow(throttling.Flow):
    """Flow control of a job. It ignores pauses of lanes and rules: jobs are paused separately."""

    def _is_stopped(self) -> bool:
        return False


def send_events(
    turn: Turn[CopyJob], sender: Sender, parcels: Sequence[OutgoingEvent]
) -> dict[str, str]:
    """Send events in order; return the results of the refused ones, by key.

    Raises:
        PeerError: The region stopped answering; sending all events again is harmless.
        Halted: The turn ended while a bandwidth limit delayed them; also harmless.
    """
    failed: dict[str, str] = {}
    waiting = list(parcels)
    for attempt in range(1, ATTEMPTS + 1):
        if attempt > 1 and waiting:
            clock.sleep(RETRY_SECONDS)
        again: list[OutgoingEvent] = []
        for batch in batches(waiting):
            for parcel, (code, reason) in zip(batch, _send_batch(turn, sender, batch), strict=True):
                key = parcel.event.key
                if code in DELIVERED_CODES and code not in REFUSED_CODES:
                    if reason:
                        # The region accepted the event, and set it aside.
                        turn.set_error(f"In {turn.job.region}, {key} is {reason}.")
                elif code in REFUSED_CODES or attempt == ATTEMPTS:
                    failed[key] = f"{code} {reason}".strip()
                else:
                    again.append(parcel)
            if _is_bucket_refused(turn, batch, failed):
                answer = failed[batch[-1].event.key]
                return dict.fromkeys((parcel.event.key for parcel in waiting), answer) | failed
        waiting = again
    if failed:
        key, answer = next(iter(failed.items()))
        turn.set_error(
            f"The destination refused {len(failed)} of the changes, such as {key or 'a setting'}: "
            f"{explain(*parse_refusal(answer))}"
        )
    return failed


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


def batches(parcels: Sequence[OutgoingEvent]) -> Iterator[Sequence[OutgoingEvent]]:
    start = 0
    while start < len(parcels):
        candidates = parcels[start : start + BATCH_EVENTS_MAX]
        count = plan_transfer(
            [parcel.event.body_size_bytes for parcel in candidates],
            inline_max_bytes=settings.RS3GW_INLINE_BODY_MAX_BYTES,
            total_max_bytes=BATCH_BYTES_MAX,
        )
        yield candidates[:count]
        start += count


def _send_batch(
    turn: Turn[CopyJob], sender: Sender, batch: Sequence[OutgoingEvent]
) -> list[tuple[str, str]]:
    sent_bytes, results = send_throttled(turn.job.region, sender, batch, turn.is_over)
    by_dot = {(result.actor, result.seq): result for result in results}
    answers = [by_dot.get((parcel.event.actor, parcel.event.seq)) for parcel in batch]
    turn.job.sent_bytes += sent_bytes
    turn.job.sent_objects += sum(
        parcel.event.kind in OBJECT_KINDS and result is not None and result.code in DELIVERED_CODES
        for parcel, result in zip(batch, answers, strict=True)
    )
    return [
        ("retry", reason_text(Cause.NO_ANSWER)) if r is None else (r.code, r.reason)
        for r in answers
    ]


def send_throttled(
    region: str, sender: Sender, batch: Sequence[OutgoingEvent], is_over: Callable[[], bool]
) -> tuple[int, Sequence[ItemResult]]:
    """Send one batch within the bandwidth limits; return the bytes sent and the results."""
    lanes = Lane.objects.filter(destination_kind=DestinationKind.REGION)
    lane = lanes.filter(destination=region).order_by("pk").first()
    if lane is None:
        # No rule has ever targeted the region, so it has no bandwidth limit.
        return sender.send(batch)
    flow = _JobFlow(lane, _limiting_rule(batch), is_over)
    flow.wait_for_budget()
    return flow.send(lambda: sender.send(batch))


def _limiting_rule(batch: Sequence[OutgoingEvent]) -> Rule | None:
    """Return the rule whose limits apply to a batch; None if it mixes several rules.

    Jobs are not urgent: they get the bandwidth share of bulk traffic.
    """
    rules = {parcel.rule.name: parcel.rule for parcel in batch if parcel.rule is not None}
    if len(rules) != 1:
        return None
    return replace(next(iter(rules.values())), priority_class=PriorityClass.BULK)
