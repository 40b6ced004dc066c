"""Produces this node's report on its replication links, and reads the reports of the other nodes.

A link is the replication from one node to one destination: another node of the region (a member) or
another region. It consists of one lane, a queue of changes, for each shard of the log. A node knows
only its own lanes, so it sends a summary to the members as a section of its status report
(`cluster.reports`), which gossip carries. With these reports, every node can tell whether all
changes of the region have arrived. The report also carries the node's use of bandwidth limits.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import groupby

from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster.core.node import NodeState
from cluster.reports import Codec, Section, always
from replication.log.core.link_report_format import (
    PROBLEM_CHARS_MAX,
    LinkStatus,
    NodeLinks,
    ReportedLimit,
    ReportedLink,
    node_links_from_json,
)
from replication.log.status import selectors
from replication.log.status.selectors import LaneStatus
from replication.models import DestinationKind, LaneState, ReplicationRegion
from rs3gw.common import clock, version_files
from rs3gw.common.cache import Expiring
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.prepared_query import prepared
from rs3gw.common.slots import Slot

# For how many seconds this node's own report is cached.
OWN_FRESH_SECONDS = 10.0
# If more events than this are waiting, their bytes are taken from stored figures and not summed.
EVENTS_READ_MAX = 10_000
# The name of a version file that changes whenever a member reports a limit in use. Such a report
# causes no commit, so without the file an idle worker would not notice it and would lend nothing.
LIMITS_VERSION_FILE = "limits-version"
_disabled_regions = prepared(
    ReplicationRegion.objects.filter(is_enabled=False).values_list("name", flat=True)
)


@dataclass(frozen=True, slots=True, kw_only=True)
class LinkReport:
    """The latest report of another node or region.

    Attributes:
        kind: `member` or `region`.
        name: The node or region that reports.
        nodes: For a region, the number of its nodes that are up and of all its nodes; else (0, 0).
        age_seconds: The time since the report arrived.
    """

    kind: str
    name: str
    links: Sequence[ReportedLink]
    nodes: tuple[int, int] = (0, 0)
    age_seconds: float = 0.0


def _read_local_links() -> list[ReportedLink]:
    """Return all of this node's links to regions, and those to members that have a problem."""

    def link_of(status: LaneStatus) -> tuple[str, str]:
        return str(status.lane.destination_kind), status.lane.destination

    statuses, paused = _lane_statuses(), _paused_regions()
    reports = []
    for (kind, destination), lanes in groupby(sorted(statuses, key=link_of), link_of):
        link = _reported_link(kind, destination, list(lanes))
        is_late = link.lag_seconds > settings.RS3GW_LAG_TARGET_SECONDS
        if kind == DestinationKind.REGION:
            reports.append(replace(link, way=LinkStatus.PAUSED) if destination in paused else link)
        elif link.way is not LinkStatus.GOES or is_late or link.parked:
            reports.append(link)
    return reports


def _is_at_rest(statuses: Sequence[LaneStatus]) -> bool:
    """Return whether no lane has a backlog, so that the statuses do not change with time."""
    return not any(status.pending or status.retrying or status.lag_seconds for status in statuses)


_lane_statuses = cached_while_quiet(
    lambda: selectors.lanes_overview(events_read_max=EVENTS_READ_MAX), is_lasting=_is_at_rest
)


@cached_while_quiet
def _paused_regions() -> set[str]:
    return set(_disabled_regions())


_own = Expiring(_read_local_links, OWN_FRESH_SECONDS)
local_links = _own.get


def _reported_link(kind: str, destination: str, lanes: list[LaneStatus]) -> ReportedLink:
    """Summarize the lanes to one destination as one link."""
    states = {status.lane.state for status in lanes}
    sums = selectors.summarise_lanes(lanes)
    errors = [s.lane.last_error for s in lanes if s.lane.attempts and s.lane.last_error]
    way = LinkStatus.FAILS if errors and sums.events_pending else LinkStatus.GOES
    if states & {LaneState.HELD, LaneState.RESYNC}:
        way = LinkStatus.HELD
    if LaneState.PAUSED in states:
        way = LinkStatus.PAUSED
    return ReportedLink(
        kind=kind,
        destination=destination,
        way=way,
        waiting=sums.events_pending,
        waiting_bytes=sums.bytes_pending,
        lag_seconds=round(sums.lag.max_seconds, 1),
        rate_bytes_per_second=round(sums.bandwidth_bytes_per_second),
        parked=sums.events_parked,
        problem=next(iter(errors), "")[:PROBLEM_CHARS_MAX],
    )


# Returns the bandwidth limits that this node uses or lends now. `rs3gw.wiring` connects it.
own_limits: Slot[[], Mapping[str, ReportedLimit]] = Slot()


def _own_report() -> NodeLinks:
    """Return the value that this node sends in its section of the status report."""
    limits = own_limits()
    return NodeLinks(local_links(), limits, clock.now_ms() if limits else 0)


def _announce_limits(_sender: str, report: NodeLinks) -> None:
    """Tell this node's processes if a member's report shows that it uses a bandwidth limit."""
    if report.limits:
        version_files.renew(LIMITS_VERSION_FILE)


SECTION: Section[NodeLinks] = Section(
    "links",
    Codec(node_links_from_json, NodeLinks.to_json),
    for_members=_own_report,
    on_arrival=_announce_limits,
    is_for_all=lambda: bool(own_limits()),
    is_kept=True,
    is_urgent=always,
)


def member_reports() -> list[LinkReport]:
    """Return the reports of the other members, as far as they are known.

    The links of a member that has failed or is starting are unknown, whatever it last reported.
    """
    received = {
        node.node_id: SECTION.received(node.node_id)
        for node in cluster_selectors.peers()
        if node.state not in (NodeState.FAILED, NodeState.STARTING)
    }
    return [
        LinkReport(
            kind=DestinationKind.MEMBER,
            name=name,
            links=last.value.links,
            age_seconds=last.age_seconds,
        )
        for name, last in received.items()
        if last.value is not None
    ]


def has_parked_changes_for(region: str) -> bool:
    """Return whether this node or a member has changes that a region has refused."""
    reported = [one.links for one in member_reports()]
    return any(
        link.parked and (link.kind, link.destination) == (DestinationKind.REGION, region)
        for links in (local_links(), *reported)
        for link in links
    )
