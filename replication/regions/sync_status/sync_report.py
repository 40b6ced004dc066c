"""Builds the report of the command `rs3gw sync`, which says whether each link is in sync.

A link is the replication from this node to another node or region. Its status starts from this
node's own evidence, such as waiting changes and test writes (`canaries`). It is then combined with
the region's findings: the problems that any node has detected, as the admin's overview lists them.

A node of release 0.5.0 cannot be asked through another node. Its status is derived from its link
report, a summary of its links that each node spreads to the others by gossip.
"""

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

# The greatest age, in seconds, of a link report that is still used. Gossip repeats an unchanged
# report every 10 seconds, so this allows for two lost ones.
REPORT_SECONDS_MAX = 30.0
# Returns the current findings of all nodes. `rs3gw.wiring` connects this callback.
region_findings: Slot[[], Sequence[Finding]] = Slot()


@dataclass(frozen=True, slots=True)
class OlderNode:
    """A node whose release cannot be asked through another, and the links that it has reported."""

    node: str
    links: Sequence[LinkSyncStatus]


def links() -> list[LinkSyncStatus]:
    """Return the status of each of this node's links, including the region's findings."""
    statuses = canaries.link_statuses_after_grace()
    findings = region_findings() if statuses else ()
    return [_with_findings(link, findings) for link in statuses]


def _with_findings(link: LinkSyncStatus, findings: Sequence[Finding]) -> LinkSyncStatus:
    """Return a link's status with the findings about its destination added.

    A link to another region that looks in sync from this node is reported as not in sync if a
    finding stops replication, for example because another node cannot reach that region. The
    verdict is the field `truth`.
    """
    relevant = [
        one for one in findings if one.condition.is_about_peer and link.destination in one.values
    ]
    reasons = tuple(f"{one.headline}." for one in relevant if one.condition.stops_sync)
    truth = link.truth
    if reasons and truth.is_in_sync and link.kind == canaries.REGION:
        truth = replace(truth, is_in_sync=False, reasons=reasons)
    distinct_ids = tuple(dict.fromkeys(one.id for one in relevant))
    return replace(link, truth=truth, conditions=distinct_ids)


@fallback_for(Level.V0_5_0)
def older_nodes() -> list[OlderNode]:
    """Return the link statuses of the nodes that run 0.5.0, are up, and have reported lately.

    Requests cannot be relayed to these nodes, so the command cannot ask them for their own report.
    """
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
    """Derive a link's status from the summary that an older node has gossiped about it.

    The link is in sync unless it fails, is stopped, has parked (refused) changes, or lags too long.
    """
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
