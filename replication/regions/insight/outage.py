"""The outage simulator: what this region could still do without some nodes or regions."""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import timedelta

from django.conf import settings
from django.db.models import Sum

from cluster import selectors as cluster_selectors
from replication.log import consistency, placement, selectors
from replication.log.engine import default_mode
from replication.log.errors import ControlError
from replication.models import DestinationKind, Lane, MemberFrontier, ReplicationEventRecord
from replication.regions.core.outage import (
    Backlog,
    BucketFacts,
    Outage,
    RegionFacts,
    RegionOutage,
    without_nodes,
    without_region,
)
from replication.repair.healing import report
from rs3gw.common import clock, identity
from rs3gw.storage import selectors as storage

RATE_WINDOW = timedelta(minutes=5)
LASTS_SECONDS_MAX = 30 * 86_400


@dataclass(frozen=True, slots=True, kw_only=True)
class Answer:
    """What an outage would mean.

    Attributes:
        region: With the named members gone.
        weakest: For each single member that is up, what its loss alone would mean.
        regions: For each named remote region, what it would miss.
    """

    region: Outage
    weakest: tuple[Outage, ...]
    regions: tuple[RegionOutage, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Parts:
    """The nodes and regions that a simulated outage can include.

    Attributes:
        silent: Those of them that do not work now; they count as gone already.
    """

    nodes: tuple[str, ...]
    silent: tuple[str, ...]
    regions: tuple[str, ...]


def parts() -> Parts:
    lanes = Lane.objects.filter(destination_kind=DestinationKind.REGION)
    nodes = sorted(node.node_id for node in cluster_selectors.members())
    at_work = {node.node_id for node in cluster_selectors.routable()}
    return Parts(
        nodes=tuple(nodes),
        silent=tuple(name for name in nodes if name not in at_work),
        regions=tuple(
            lanes.order_by("destination").values_list("destination", flat=True).distinct()
        ),
    )


def simulate(
    *, nodes: Collection[str] = (), regions: Collection[str] = (), lasts_seconds: float = 3600.0
) -> Answer:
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
    now = region_facts()
    return Answer(
        region=without_nodes(nodes, now),
        weakest=tuple(without_nodes([node_id], now) for node_id in sorted(now.reachable)),
        regions=tuple(
            without_region(backlogs[name], lasts_seconds=lasts_seconds) for name in sorted(regions)
        ),
    )


def region_facts() -> RegionFacts:
    return RegionFacts(
        electorate=cluster_selectors.electorate(),
        reachable=frozenset(node.node_id for node in cluster_selectors.routable()),
        buckets=tuple(_buckets()),
        shards=report.shard_loads(),
        plan=placement.current(),
        replication_factor=settings.RS3GW_REPLICATION_FACTOR,
        only_there=_only_there(),
    )


def _buckets() -> list[BucketFacts]:
    found = []
    for bucket in storage.list_buckets():
        wanted = consistency.of(bucket)
        found.append(
            BucketFacts(
                name=bucket.name,
                mode=wanted.write or default_mode(),
                degrade_after_seconds=wanted.degrade_after_seconds,
            )
        )
    return found


def _backlogs() -> dict[str, Backlog]:
    """Return what waits for each remote region, from the lanes of this node."""
    since = clock.utcnow() - RATE_WINDOW
    written = ReplicationEventRecord.objects.filter(created_at__gte=since).aggregate(
        total=Sum("body_size_bytes")
    )
    rate = float(written["total"] or 0) / RATE_WINDOW.total_seconds()
    found: dict[str, Backlog] = {}
    for status in selectors.lanes_overview():
        lane = status.lane
        if lane.destination_kind != DestinationKind.REGION:
            continue
        known = found.get(lane.destination, Backlog(destination=lane.destination))
        found[lane.destination] = Backlog(
            destination=lane.destination,
            changes=known.changes + status.pending + status.retrying,
            size_bytes=known.size_bytes + status.pending_bytes,
            age_seconds=max(known.age_seconds, status.lag_seconds),
            written_bytes_per_second=rate,
            rate_bytes_per_second=max(known.rate_bytes_per_second, lane.peak_bytes_per_second),
        )
    return found


def _only_there() -> dict[str, int]:
    """Return how many changes exist only on each member, as last reported."""
    own_id = identity.load().node_id
    reported = {row.node_id: (row.actor, row.frontiers) for row in MemberFrontier.objects.all()}
    own = selectors.frontiers()
    reported[own_id] = identity.load().actor, {str(actor): seq for actor, seq in own.items()}
    found: dict[str, int] = {}
    for node_id, (actor, frontiers) in reported.items():
        for text, seq in frontiers.items():
            if int(text) & ~0xFF != actor:
                continue
            others = [int(f.get(text, 0)) for name, (_, f) in reported.items() if name != node_id]
            found[node_id] = found.get(node_id, 0) + max(0, int(seq) - max(others, default=0))
    return found
