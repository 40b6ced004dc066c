"""Retries changes that were parked for clock skew, once their timestamp is acceptable.

Until then they stay parked, so that pages, metrics and alerts show them.
"""

from datetime import datetime

from django.db.models import QuerySet

from replication.core.failure_causes import Cause
from replication.log.sending import lanes, operator_actions
from replication.models import Delivery, DeliveryState
from rs3gw.common import clock
from rs3gw.common.prepared_query import prepared

# For each lane and sweep.
RELEASED_MAX = 2000
_parked = Delivery.objects.filter(state=DeliveryState.PARKED, cause=Cause.CLOCK_SKEW.value)
_first_parked = prepared(_parked.values_list("pk")[:1])


def release_due() -> bool:
    """Requeue the parked changes that are due; return whether any was parked."""
    if not _first_parked():
        return False
    now = clock.utcnow()
    for lane in lanes.all_lanes():
        for due in _due_querysets(_parked.filter(lane=lane), now):
            if batch := list(due.only("pk")[:RELEASED_MAX]):
                operator_actions.retry_parked(batch)
    return True


def _due_querysets(parked: QuerySet[Delivery], now: datetime) -> list[QuerySet[Delivery]]:
    """Return queries for the due changes of a lane. They are separate so that an index is used."""
    # Parked before 807d75d1: no time.
    due = [parked.filter(next_attempt_at__isnull=True), parked.filter(next_attempt_at__lte=now)]
    last = parked.filter(next_attempt_at__gt=now).order_by("-next_attempt_at").first()
    if last is not None and last.settled_at is not None and last.settled_at > now:
        # This node's clock was set back, so the times that it noted are too late.
        due.append(parked.filter(settled_at__gt=now))
    return due
