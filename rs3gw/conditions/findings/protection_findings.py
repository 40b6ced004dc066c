"""The finding about objects that have fewer copies than wanted."""

from collections.abc import Iterator
from datetime import timedelta

from replication.repair.core.repair_outlook import RepairState
from replication.repair.protection.protection_status import Protection
from rs3gw.common import clock
from rs3gw.common.web.buttons import Button
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding

# When a copy moves, the report of the node that drops it may be read first.
REPORTS_CROSS_FOR = timedelta(seconds=10)


def protection_findings(found: Protection) -> Iterator[Finding]:
    if not found.degraded_objects or found.since is None:
        return
    may_be_move = found.repair is RepairState.RUNNING and found.is_exact
    if not may_be_move or clock.utcnow() - found.since > REPORTS_CROSS_FOR:
        yield declared.COPIES_MISSING.finding(
            found.headline,
            advice=found.detail,
            buttons=[Button("Show them", "admin:protection", permission="cluster.view_node")],
            value=found.degraded_objects,
            tone=found.tone,
        )
