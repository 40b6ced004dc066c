"""Notices that the clock was set back and, if it is right now, corrects the stored times."""

import logging
from contextlib import AbstractContextManager

from django.conf import settings
from django.db import transaction

from cluster import selectors as cluster
from cluster.request_signing import WINDOW_SECONDS
from replication.clocks import clock_readings, peer_clocks, stored_dates, stored_timestamps
from replication.clocks.core import clock_history
from replication.clocks.core.clock_history import Votes
from replication.clocks.core.time_mapping import TimeMapping
from replication.core.failure_causes import Cause
from replication.log.sending import link_breakers
from replication.models import Delivery, DeliveryState, Lane, ReplicationRegion
from rs3gw.common import cache, clock, shared_state
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.units import format_duration
from rs3gw.storage import rows

logger = logging.getLogger(__name__)


class ClockDiffers(Rs3gwError):
    code = "Conflict"
    default_message = (
        "Every other node that answers has another time than this one. Set the clocks of all "
        "nodes right, then try again."
    )


def handle_jump() -> None:
    """Record a jump that this process has noticed, and recover before anything is sent."""
    with _lock():
        if clock_readings.record_jump():
            _recover_if_confirmed(is_at_once=True)


def recover() -> bool:
    """Correct the stored times if the clock is known to be right; return whether all is well."""
    with _lock():
        clock_readings.record_jump()
        return _recover_if_confirmed(is_at_once=False)


def confirm_clock() -> int:
    """Correct the stored times on an operator's word; return the number of changes that moved.

    Raises:
        ClockDiffers: The other nodes contradict.
    """
    with _lock():
        if not clock_readings.ahead_ms():
            return 0
        votes = peer_clocks.collect_votes()
        if votes.is_veto:
            raise ClockDiffers
        clock_readings.record_jump()
        return _correct(votes, is_at_once=False)


def _lock() -> AbstractContextManager[None]:
    return shared_state.locked(settings.RS3GW_DATA_DIR / "clock.lock")


def _recover_if_confirmed(*, is_at_once: bool) -> bool:
    readings, now = clock_readings.stored(), clock_readings.read_now()
    periods, tolerance_ms = clock_history.to_periods(readings, now), clock_readings.tolerance_ms()
    has_returned = bool(clock_history.undone_periods(periods, tolerance_ms))
    if clock_history.ahead_ms(periods, now) <= tolerance_ms and not (has_returned and is_at_once):
        return True
    votes = peer_clocks.collect_votes()
    has_jumped_again = abs(clock_readings.read_now().jump_since(now) or 0) > tolerance_ms
    if has_jumped_again or not clock_history.is_confirmed(votes, has_returned=has_returned):
        return False
    _correct(votes, is_at_once=is_at_once)
    return True


def _correct(votes: Votes, *, is_at_once: bool) -> int:
    ahead = format_duration(clock_readings.ahead_ms() / 1000)
    # One transaction, however long: between two, a key's versions would be in the wrong order.
    with transaction.atomic():
        rows.lock_all_shards()
        mapping = _plan(votes, is_at_once=is_at_once)
        stored_dates.correct(mapping)
        moved = stored_timestamps.correct(mapping)
        _send_again()
        clock_readings.start_over(unchecked_since_ms=moved.earliest_ms)
    cache.invalidate()
    cluster.invalidate_cache()
    link_breakers.clear_cache()
    logger.warning(
        "the clock was %s ahead; %d changes have their real time now", ahead, moved.count
    )
    return moved.count


def _plan(votes: Votes, *, is_at_once: bool) -> TimeMapping:
    """Choose the times to move: those that no node with a right clock can have accepted."""
    readings, now = clock_readings.stored(), clock_readings.read_now()
    periods, tolerance_ms = clock_history.to_periods(readings, now), clock_readings.tolerance_ms()
    undone = clock_history.undone_periods(periods, tolerance_ms)
    is_alone = not votes.asked and not ReplicationRegion.objects.exists()
    was_cut_off = all(abs(one.error_ms) > WINDOW_SECONDS * 1000 + tolerance_ms for one in undone)
    is_unsent = undone and is_at_once and (is_alone or was_cut_off)
    accepted_ms = max(now.wall_ms + votes.lead_ms + tolerance_ms, votes.held_ms)
    return TimeMapping(
        periods=periods,
        kept_until_ms=undone[0].start_ms + tolerance_ms if is_unsent else accepted_ms,
        now_ms=now.wall_ms,
        tolerance_ms=tolerance_ms,
    )


def _send_again() -> None:
    link_breakers.close_all()
    # A sender that has read events before they moved must not record their refusal.
    Lane.objects.update(lease_token="", lease_until=None, next_attempt_at=None)
    Delivery.objects.filter(state=DeliveryState.PARKED, cause=Cause.CLOCK_SKEW.value).update(
        state=DeliveryState.RETRY, next_attempt_at=clock.utcnow(), attempts=0
    )
