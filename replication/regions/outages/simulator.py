"""The outage simulator: predicts this region's service without some nodes or regions."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from datetime import timedelta

from django.db.models import Sum

from cluster import selectors as cluster_selectors
from cluster.conf import default_write_mode
from replication.log.errors import ControlError
from replication.log.status import selectors
from replication.log.writes import bucket_consistency
from replication.models import DestinationKind, Lane, MemberFrontier, ReplicationEventRecord
from replication.regions.outages.core.outage_effects import (
    Backlog,
    BucketFacts,
    Outage,
    RegionFacts,
    RegionOutage,
    predict_node_outage,
    predict_region_outage,
)
from replication.repair.core.may_fail_answer import MayFail
from replication.repair.core.room_answer import RoomLeft
from replication.repair.placement import room_checks
from replication.repair.protection import (
    latest_copies,
    object_counts,
    protection_status,
    region_answers,
)
from replication.repair.protection.protection_status import Protection
from rs3gw.bodies.core.copy_tally import Tally, total_of
from rs3gw.common import clock, identity
from rs3gw.storage import selectors as storage
from rs3gw.storage.models import Bucket

RATE_WINDOW = timedelta(minutes=5)
LASTS_SECONDS_MAX = 30 * 86_400


@dataclass(frozen=True, slots=True, kw_only=True)
class SimulationResult:
    """The predicted effects of an outage.

    Attributes:
        region: The effects of losing the named members.
        weakest: The effects of losing each single member that is up.
        regions: What each named remote region would miss.
        protection: The objects that lack copies already.
        may_fail: What may fail now, before the outage; `room_left` is of now too.
        notes: What the figures leave out.
    """

    region: Outage
    weakest: tuple[Outage, ...]
    regions: tuple[RegionOutage, ...]
    protection: Protection
    may_fail: MayFail
    room_left: RoomLeft
    notes: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class OutageCandidates:
    """The nodes and regions that a simulated outage can include; `silent` nodes are down now."""

    nodes: tuple[str, ...]
    silent: tuple[str, ...]
    regions: tuple[str, ...]


def outage_candidates() -> OutageCandidates:
    lanes = Lane.objects.filter(destination_kind=DestinationKind.REGION)
    nodes = sorted(node.node_id for node in cluster_selectors.members())
    up = {node.node_id for node in cluster_selectors.routable()}
    return OutageCandidates(
        nodes=tuple(nodes),
        silent=tuple(name for name in nodes if name not in up),
        regions=tuple(
            lanes.order_by("destination").values_list("destination", flat=True).distinct()
        ),
    )


def simulate(
    *, nodes: Collection[str] = (), regions: Collection[str] = (), lasts_seconds: float = 3600.0
) -> SimulationResult:
    """Predict the effects of losing these members and remote regions.

    Raises:
        ControlError: One of them is not known, or the outage lasts too long.
    """
    members = {node.node_id for node in cluster_selectors.members()}
    backlogs = _backlogs()
    unknown = (set(nodes) - members) | (set(regions) - set(backlogs))
    if unknown:
        known = ", ".join(sorted(members | set(backlogs)))
        raise ControlError(f"There is no {', '.join(sorted(unknown))} here, only {known}.")
    if not 0 <= lasts_seconds <= LASTS_SECONDS_MAX:
        raise ControlError("The duration must be between 0 seconds and 30 days.")
    facts, protection = region_facts(), protection_status.current()
    return SimulationResult(
        region=node_outage(nodes, facts),
        weakest=tuple(node_outage([node_id], facts) for node_id in sorted(facts.reachable)),
        regions=tuple(
            predict_region_outage(backlogs[name], lasts_seconds=lasts_seconds)
            for name in sorted(regions)
        ),
        protection=protection,
        **region_answers.current(protection),
        notes=tuple(_notes(facts.copies)),
    )


def node_outage(gone: Collection[str], facts: RegionFacts) -> Outage:
    """Predict an outage of these members, with its objects and the room for a rebuild."""
    found, copies = predict_node_outage(gone, facts), facts.copies.without(gone)
    unreadable = object_counts.ObjectCount(found.unreadable.bodies, is_exact=False)
    weak = unreadable._replace(objects=found.unreadable.bodies + found.single.bodies)
    if facts.copies.is_counted:
        unreadable, weak = object_counts.below(copies, 1), object_counts.below(copies, 2)
    return replace(
        found,
        unreadable_objects=unreadable.objects,
        single_objects=max(0, weak.objects - unreadable.objects),
        is_exact=unreadable.is_exact and weak.is_exact and not copies.unknown,
        room=room_checks.room_without(gone),
    )


def _notes(copies: Tally) -> Iterator[str]:
    if not copies.is_counted:
        yield (
            "The copies are not counted yet. These figures assume that each object is where it "
            "belongs, so more may be unreadable."
        )
    elif count := total_of(copies.under_way.values()).bodies:
        yield f"Files of the last seconds that are not counted yet: {count:,}."


def _copies() -> Tally:
    """Return the counted copies, or else those that the map asks for."""
    found = latest_copies.tally()
    if found.is_counted:
        return found
    live, unknown = found.live | found.unknown, found.unknown | {found.own}
    return replace(found, groups=room_checks.estimated_groups(), live=live, unknown=unknown)


def region_facts() -> RegionFacts:
    return RegionFacts(
        electorate=cluster_selectors.electorate(),
        reachable=frozenset(node.node_id for node in cluster_selectors.routable()),
        buckets=tuple(map(_bucket_facts, storage.list_buckets())),
        copies=_copies(),
        only_there=_unreplicated_counts(),
    )


def _bucket_facts(bucket: Bucket) -> BucketFacts:
    modes = bucket_consistency.consistency_of(bucket)
    return BucketFacts(
        name=bucket.name,
        mode=modes.write or default_write_mode(),
        degrade_after_seconds=modes.degrade_after_seconds,
    )


def _backlogs() -> dict[str, Backlog]:
    """Return the backlog of each remote region, from the lanes of this node."""
    since = clock.utcnow() - RATE_WINDOW
    written = ReplicationEventRecord.objects.filter(created_at__gte=since).aggregate(
        total=Sum("body_size_bytes")
    )
    rate = float(written["total"] or 0) / RATE_WINDOW.total_seconds()
    backlogs: dict[str, Backlog] = {}
    for status in selectors.lanes_overview():
        lane = status.lane
        if lane.destination_kind != DestinationKind.REGION:
            continue
        total = backlogs.get(lane.destination, Backlog(destination=lane.destination))
        backlogs[lane.destination] = Backlog(
            destination=lane.destination,
            changes=total.changes + status.pending + status.retrying,
            size_bytes=total.size_bytes + status.pending_bytes,
            age_seconds=max(total.age_seconds, status.lag_seconds),
            written_bytes_per_second=rate,
            rate_bytes_per_second=max(total.rate_bytes_per_second, lane.peak_bytes_per_second),
        )
    return backlogs


def _unreplicated_counts() -> dict[str, int]:
    """Return how many changes exist only on each member, as last reported."""
    own_id = identity.load().node_id
    reported = {row.node_id: (row.actor, row.frontiers) for row in MemberFrontier.objects.all()}
    own = selectors.frontiers()
    reported[own_id] = identity.load().actor, {str(actor): seq for actor, seq in own.items()}
    counts: dict[str, int] = {}
    for node_id, (actor, frontiers) in reported.items():
        for text, seq in frontiers.items():
            if int(text) & ~0xFF != actor:
                continue
            others = [int(f.get(text, 0)) for name, (_, f) in reported.items() if name != node_id]
            counts[node_id] = counts.get(node_id, 0) + max(0, int(seq) - max(others, default=0))
    return counts
