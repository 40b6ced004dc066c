"""Builds the report of the command `rs3gw sync`, which says whether each link is in sync.

A link is the replication from this node to another node or region. Its status starts from this
node's own evidence, such as waiting changes and test writes (`canaries`). It is then combined with
the region's findings: the problems that any node has detected, as the admin's overview lists them.

A `LinkSyncStatus` has the verdict on a link in `truth`, and the ids of the findings about the
link's destination in `conditions`. A finding's `condition` is the kind of problem that it is.
"""

from collections.abc import Sequence
from dataclasses import replace

from replication.regions.sync_status import canaries
from replication.regions.sync_status.canaries import LinkSyncStatus
from rs3gw.common.slots import Slot
from rs3gw.conditions.core.condition import Finding

# Returns the current findings of all nodes. A `Slot` is a callback that `rs3gw.wiring` connects.
region_findings: Slot[[], Sequence[Finding]] = Slot()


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
