"""Operator actions on lanes, links and failed events."""

from collections.abc import Iterable, Iterator, Sequence

from django.db import transaction
from django.db.models import Q, QuerySet

from replication.core.failure_causes import Cause
from replication.core.pause import Pause
from replication.log import region_hooks
from replication.log.core.circuit_breaker import BreakerState
from replication.log.errors import ControlError
from replication.log.sending import link_breakers
from replication.log.sending.worker_wakeup import notifier
from replication.log.status import failures, member_progress
from replication.log.status.failures import WAITING
from replication.models import Delivery, DeliveryState, DestinationKind, Lane, LaneState, PeerLink
from rs3gw.common import clock
from rs3gw.storage import short_transactions

FORCE_SECONDS_MAX = 7 * 86_400
FORCE_SECONDS_DEFAULT = 3600
BATCH_ROWS = 500
# The caller waits. What is left after this time needs another call.
SECONDS_MAX = 20.0
ONLY_PARKED = "This applies only to changes that are still parked."


def pause_lane(lane: Lane, author: str = "") -> None:
    """Stop a lane after the batch under way; its events stay in the log."""
    # The pause replaces the state that says what the region has missed.
    _start_needed_copy(lane)
    pause = Pause(author, clock.utcnow()).to_json()
    Lane.objects.filter(pk=lane.pk).update(state=LaneState.PAUSED, pause=pause)
    lane.state = LaneState.PAUSED


def resume_lane(lane: Lane) -> None:
    """Start a paused lane where it stopped. If its region needs a new copy, start that too."""
    _start_needed_copy(lane)
    Lane.objects.filter(pk=lane.pk).update(
        state=LaneState.RUNNING, next_attempt_at=None, attempts=0
    )
    lane.state = LaneState.RUNNING
    notifier.notify(lane.shard)


def _start_needed_copy(lane: Lane) -> None:
    if lane.state == LaneState.RESYNC and lane.destination_kind == DestinationKind.REGION:
        region_hooks.start_resync(lane.destination)


def retry_lane(lane: Lane) -> None:
    """Try a lane and its link now."""
    link_breakers.probe_soon(link_breakers.lane_key(lane))
    Lane.objects.filter(pk=lane.pk).update(next_attempt_at=None, attempts=0)
    notifier.notify(lane.shard)


def retry_parked(deliveries: Iterable[Delivery]) -> int:
    """Send parked events again; return how many."""
    now, parked = clock.utcnow(), _still_parked(deliveries)
    with transaction.atomic():
        shards = set(parked.values_list("lane__shard", flat=True))
        count = parked.update(state=DeliveryState.RETRY, next_attempt_at=now, attempts=0)
    for shard in shards:
        notifier.notify(shard)
    return count


def skip_parked(deliveries: Iterable[Delivery], *, reason: str) -> int:
    """Skip those of these events that are parked, saving who decided and why; return how many."""
    parked = _still_parked(deliveries)
    with transaction.atomic():
        for delivery in parked.select_related("lane", "event"):
            # The member waits for every change of this node, so it must learn of the gap.
            if delivery.lane.destination_kind == DestinationKind.MEMBER:
                member_progress.record_skipped_events(
                    delivery.event.actor, [delivery.event.seq], delivery.lane.destination
                )
        return parked.update(state=DeliveryState.SKIPPED, reason=reason, settled_at=clock.utcnow())


def _still_parked(deliveries: Iterable[Delivery]) -> QuerySet[Delivery]:
    parked = Delivery.objects.filter(state=DeliveryState.PARKED)
    return short_transactions.still_matching(parked, [delivery.pk for delivery in deliveries])


def force_link(link: PeerLink, *, is_open: bool, seconds: float, author: str) -> None:
    """Force a link open (nothing is sent) or closed (everything is sent) for some seconds."""
    if not 0 < seconds <= FORCE_SECONDS_MAX:
        raise ControlError("A link can be forced for more than 0 seconds and at most 7 days.")
    state = BreakerState.OPEN if is_open else BreakerState.CLOSED
    link_breakers.force_state(
        link_breakers.link_key_from_row(link), state, until=clock.now() + seconds, author=author
    )
    _reload_and_wake(link)


def clear_forced_state(link: PeerLink) -> None:
    link_breakers.force_state(link_breakers.link_key_from_row(link), None, until=0.0, author="")
    _reload_and_wake(link)


def probe_link(link: PeerLink) -> None:
    link_breakers.probe_soon(link_breakers.link_key_from_row(link))
    _reload_and_wake(link)


def _reload_and_wake(link: PeerLink) -> None:
    link.refresh_from_db()
    shards = Lane.objects.filter(destination_kind=link.kind, destination=link.destination)
    for shard in set(shards.values_list("shard", flat=True)):
        notifier.notify(shard)


def retry_all(parked: QuerySet[Delivery]) -> int:
    """Send the events of a query for parked ones again, as many as `SECONDS_MAX` allow."""
    return sum(retry_parked(batch) for batch in _batches(parked))


def skip_all(parked: QuerySet[Delivery], *, reason: str) -> int:
    """Skip the events of a query for parked ones, as many as `SECONDS_MAX` allow."""
    return sum(skip_parked(batch, reason=reason) for batch in _batches(parked))


def drop_all(parked: QuerySet[Delivery]) -> None:
    """Delete the rows of events parked for a region; a copy job sends their objects instead."""
    for batch in _batches(parked):
        Delivery.objects.filter(pk__in=[delivery.pk for delivery in batch]).delete()


def retry_failures(
    *, cause: str, kind: str, destination: str, state: str = "", bucket: str = ""
) -> int:
    """Retry the events that failed for one cause; return their number.

    The arguments are those of `failures.deliveries`; the state `waiting` retries the whole link.
    """
    lanes = failures.lanes_to_destination(kind, destination)
    if state == WAITING:
        for lane in lanes:
            retry_lane(lane)
        return len(lanes)
    failed = failures.deliveries(
        cause=cause, kind=kind, destination=destination, state=state, bucket=bucket
    )
    # Retries are sent now instead of later.
    waiting = failed.filter(state=DeliveryState.RETRY)
    count = short_transactions.update_in_batches(waiting, next_attempt_at=clock.utcnow())
    for lane in lanes:
        retry_lane(lane)
    return count + retry_all(failed.filter(state=DeliveryState.PARKED))


def retry_sealed() -> None:
    """Retry the events that have failed because the destination could not decrypt their secrets."""
    # Up to 0.5.0, a member answered such an event with the name of the error.
    failed = Delivery.objects.filter(
        Q(cause=Cause.SEALED) | Q(cause=Cause.CANNOT_APPLY, reason__startswith="SealError")
    )
    waiting = failed.filter(state=DeliveryState.RETRY)
    short_transactions.update_in_batches(waiting, next_attempt_at=clock.utcnow(), attempts=0)
    retry_all(failed.filter(state=DeliveryState.PARKED))


def skip_failures(
    *, cause: str, kind: str, destination: str, reason: str, author: str, bucket: str = ""
) -> int:
    """Skip what is parked for one reason, of one bucket or of all; return the number of events.

    Raises:
        ControlError: No reason was given.
    """
    signed = _reason_with_author(reason, author)
    parked = failures.deliveries(
        cause=cause, kind=kind, destination=destination, state=DeliveryState.PARKED, bucket=bucket
    )
    return skip_all(parked, reason=signed)


def skip_delivery(delivery: int, *, reason: str, author: str) -> int:
    """Skip one parked event as `skip_failures` does; return 0 or 1."""
    signed = _reason_with_author(reason, author)
    return skip_parked(Delivery.objects.filter(pk=delivery), reason=signed)


def _reason_with_author(reason: str, author: str) -> str:
    if not reason.strip():
        raise ControlError(
            "Enter why the destination does not need these changes; the reason is recorded."
        )
    return f"{author}: {reason.strip()}"


def _batches(rows: QuerySet[Delivery]) -> Iterator[Sequence[Delivery]]:
    """Yield batches until no row is left; the caller changes the state of each row."""
    deadline = clock.monotonic() + SECONDS_MAX
    while clock.monotonic() < deadline:
        batch = list(rows[:BATCH_ROWS])
        if not batch:
            return
        yield batch
