"""What `rs3gw sync` shows: this node's evidence, and the findings of the whole region."""

from collections.abc import Sequence
from dataclasses import replace

from replication.regions.sync_status import canaries
from replication.regions.sync_status.canaries import LinkSyncStatus
from rs3gw.common.slots import Slot
from rs3gw.conditions.core.condition import Finding

region_findings: Slot[[], Sequence[Finding]] = Slot()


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
