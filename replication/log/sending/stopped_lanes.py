"""Explains why lanes send nothing. A lane, its link and its region are each stopped separately."""

from collections.abc import Iterable

from replication.log.core.circuit_breaker import BreakerState
from replication.log.sending import link_breakers
from replication.models import (
    CopyJob,
    CopyKind,
    Delivery,
    DestinationKind,
    JobState,
    Lane,
    LaneState,
    PeerLink,
    ReplicationRegion,
)
from rs3gw.common import clock

_STATES: dict[str, str] = {
    LaneState.PAUSED: "A lane to {} is paused and sends nothing. Resume it under Lanes.",
    LaneState.HELD: "A lane to {} sends nothing until somebody decides. See the overview.",
    LaneState.RESYNC: "A lane to {} needs a new copy first. See the overview.",
}


def reasons(lanes: Iterable[Lane]) -> list[str]:
    """Return what stops these lanes, whatever their destinations would answer."""
    paused = set(ReplicationRegion.objects.filter(is_enabled=False).values_list("name", flat=True))
    forced_off = {
        link_breakers.link_key_from_row(link)
        for link in PeerLink.objects.filter(force_until__gt=clock.utcnow())
        if link_breakers.breaker_from_row(link).forced(clock.now()) is BreakerState.OPEN
    }
    found = set()
    for lane in lanes:
        name = lane.destination
        if lane.state in _STATES:
            found.add(_STATES[lane.state].format(name))
        if lane.destination_kind == DestinationKind.REGION and name in paused:
            found.add(f"The region {name} is paused and gets nothing. Resume it under Regions.")
        if link_breakers.lane_key(lane) in forced_off:
            found.add(f"The link to {name} is forced off and sends nothing. End that under Links.")
    return sorted(found)


def last_error(lanes: Iterable[Lane]) -> str:
    """Return the newest error of those lanes that fail now; "" if none does."""
    failing = [lane for lane in lanes if lane.attempts and lane.last_error]
    failing.sort(key=lambda lane: lane.last_error_at.timestamp() if lane.last_error_at else 0.0)
    return failing[-1].last_error if failing else ""


def reasons_for(kind: str, *destinations: str) -> list[str]:
    return reasons(Lane.objects.filter(destination_kind=kind, destination__in=destinations))


def reasons_for_jobs(*regions: str) -> list[str]:
    """Return what stops jobs to these regions; the state of a lane does not."""
    return reasons(Lane(destination_kind=DestinationKind.REGION, destination=to) for to in regions)


def reasons_for_rules(*regions: str) -> list[str]:
    """Return what stops rules to these regions, also before they have lanes."""
    return sorted({*reasons_for(DestinationKind.REGION, *regions), *reasons_for_jobs(*regions)})


def reasons_for_deliveries(deliveries: Iterable[Delivery]) -> list[str]:
    return reasons(Lane.objects.filter(pk__in={one.lane_id for one in deliveries}))


def jobs_that_go_on(lanes: Iterable[Lane]) -> list[str]:
    """Return a warning for each region that jobs copy to, although these lanes are paused."""
    regions = {one.destination for one in lanes if one.destination_kind == DestinationKind.REGION}
    jobs = CopyJob.objects.filter(state=JobState.RUNNING, region__in=regions, is_dry_run=False)
    names = jobs.exclude(kind=CopyKind.IMPORT).values_list("region", flat=True)
    return [
        f"Jobs still copy to {name}. To stop them too, pause the region under Regions."
        for name in sorted(set(names))
    ]
