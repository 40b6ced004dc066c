"""Builds the report of the command `rs3gw sync`, which says whether each link is in sync.

A link is the replication from this node to another node or region. Its status starts from this
node's own evidence, such as waiting changes and test writes (`canaries`). It is then combined with
the region's findings: the problems that any node has detected, as the admin's overview lists them.

A node of release 0.5.0 cannot be asked through another node. Its status is derived from its link
report, a summary of its links that each node spreads to the others by gossip.

A `LinkSyncStatus` has the verdict on a link in `truth`, and the ids of the findings about the
link's destination in `conditions`. A finding's `condition` is the kind of problem that it is.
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
# Returns the current findings of all nodes. A `Slot` is a callback that `rs3gw.wiring` connects.
region_findings: Slot[[], Sequence[Finding]] = Slot()


@dataclass(frozen=True, slots=True)
class OlderNode:
    """A node whose release cannot be asked through another, and the links that it has reported."""

    node: str
    links: Sequence[LinkSyncStatus]


def links() -> list[LinkSyncStatus]:
    """Return the status of each of this node's links, including the region's findings."""
    # This waits briefly for changes in transit, so that they do not count against a link.
    statuses = canaries.link_statuses_after_grace()
    findings = region_findings() if statuses else ()
    return [_with_findings(link, findings) for link in statuses]


def _with_findings(link: LinkSyncStatus, findings: Sequence[Finding]) -> LinkSyncStatus:
    """Return a link's status with the findings about its destination added.

    A link to another region that looks in sync from this node is reported as not in sync if a
    finding stops replication, for example because another node cannot reach that region.
    """
    # The keys of a finding's `values` are the names of what it is about.
    relevant = [
        finding
        for finding in findings
        if finding.condition.is_about_peer and link.destination in finding.values
    ]
    reasons = tuple(f"{finding.headline}." for finding in relevant if finding.condition.stops_sync)
    verdict = link.truth
    if reasons and verdict.is_in_sync and link.kind == canaries.REGION:
        verdict = replace(verdict, is_in_sync=False, reasons=reasons)
    distinct_ids = tuple(dict.fromkeys(finding.id for finding in relevant))
    return replace(link, truth=verdict, conditions=distinct_ids)


@fallback_for(Level.V0_5_0)
def older_nodes() -> list[OlderNode]:
    """Return the link statuses of the nodes that run 0.5.0, are up, and have reported lately.

    Requests cannot be relayed to these nodes, so the command cannot ask them for their own report.
    """
    # A node's `level` stands for its release.
    alive_older_ids = {
        node.node_id
        for node in cluster_selectors.peers()
        if node.level < Level.V0_6_0 and node.liveness == Liveness.ALIVE
    }
    if not alive_older_ids:
        return []
    return [
        OlderNode(report.name, [_reported_status(link) for link in report.links])
        for report in link_reports.member_reports()
        if report.name in alive_older_ids and report.age_seconds <= REPORT_SECONDS_MAX
    ]


def _reported_status(link: ReportedLink) -> LinkSyncStatus:
    """Derive a link's status from the summary that a node of 0.5.0 has gossiped about it.

    The link is in sync unless it fails, is stopped, has parked (refused) changes, or lags too long.
    """
    reasons = []
    state = link.way
    if state is LinkStatus.FAILS:
        reasons.append(f"The link fails: {link.problem}")
    elif state is not LinkStatus.GOES:
        # GOES means that the link works. The remaining states are "paused" and "held back".
        reasons.append(canaries.LINK_STOPPED)
    if link.parked:
        reasons.append(f"Changes that are parked and need an operator: {link.parked:,}.")
    # `waiting` counts the changes that have not arrived, and `lag_seconds` is the oldest one's age.
    if link.waiting and link.lag_seconds > canaries.GRACE_SECONDS:
        reasons.append(f"The oldest waiting change is {format_duration(link.lag_seconds)} old.")
    return LinkSyncStatus(
        kind=link.kind,
        destination=link.destination,
        evidence=Evidence(
            waiting=link.waiting, waiting_seconds=link.lag_seconds, parked=link.parked
        ),
        truth=SyncVerdict(is_in_sync=not reasons, reasons=tuple(reasons)),
    )
