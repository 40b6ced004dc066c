"""What `rs3gw sync` shows: this node's evidence, and the findings of the whole region."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from cluster import selectors as cluster_selectors
from cluster.core.node import Liveness
from replication.log.core.link_report_format import LinkStatus, ReportedLink
from replication.log.status import link_reports
from replication.regions.sync_status import canaries
from replication.regions.sync_status.canaries import LinkSyncStatus
from replication.regions.sync_status.core.in_sync import Evidence, SyncVerdict
from rs3gw.common.releases import Level, fallback_for
from rs3gw.common.slots import Slot
from rs3gw.common.units import format_duration
from rs3gw.conditions.core.condition import Finding

# Gossip repeats an unchanged report every 10 seconds.
REPORT_SECONDS_MAX = 30.0
region_findings: Slot[[], Sequence[Finding]] = Slot()


@dataclass(frozen=True, slots=True)
class OlderNode:
    """A node whose release cannot be asked through another, and the links that it has reported."""

    node: str
    links: Sequence[LinkSyncStatus]


def links() -> list[LinkSyncStatus]:
    statuses = canaries.link_statuses_after_grace()
    findings = region_findings() if statuses else ()
    return [_with_findings(link, findings) for link in statuses]


def _with_findings(link: LinkSyncStatus, findings: Sequence[Finding]) -> LinkSyncStatus:
    """A region that looks in sync from here is not if, say, another member cannot reach it."""
    own = [f for f in findings if f.condition.is_about_peer and link.destination in f.values]
    reasons = tuple(f"{one.headline}." for one in own if one.condition.stops_sync)
    truth = link.truth
    if reasons and truth.is_in_sync and link.kind == canaries.REGION:
        truth = replace(truth, is_in_sync=False, reasons=reasons)
    return replace(link, truth=truth, conditions=tuple(dict.fromkeys(one.id for one in own)))


@fallback_for(Level.V0_5_0)
def older_nodes() -> list[OlderNode]:
    """Return the older nodes that are up and have reported lately, so that they can be judged."""
    peers = cluster_selectors.peers()
    up = {n.node_id for n in peers if n.level < Level.V0_6_0 and n.liveness == Liveness.ALIVE}
    if not up:
        return []
    return [
        OlderNode(report.name, [_reported_status(link) for link in report.links])
        for report in link_reports.member_reports()
        if report.name in up and report.age_seconds <= REPORT_SECONDS_MAX
    ]


def _reported_status(link: ReportedLink) -> LinkSyncStatus:
    reasons = []
    if link.way is LinkStatus.FAILS:
        reasons.append(f"The link fails: {link.problem}")
    elif link.way is not LinkStatus.GOES:
        reasons.append(canaries.LINK_STOPPED)
    if link.parked:
        reasons.append(f"Changes that are parked and need an operator: {link.parked:,}.")
    if link.waiting and link.lag_seconds > canaries.GRACE_SECONDS:
        reasons.append(f"The oldest waiting change is {format_duration(link.lag_seconds)} old.")
    return LinkSyncStatus(
        kind=link.kind,
        destination=link.destination,
        evidence=Evidence(
            waiting=link.waiting, waiting_seconds=link.lag_seconds, parked=link.parked
        ),
        truth=SyncVerdict(not reasons, tuple(reasons)),
    )
