"""The findings about objects that cannot be read, or have fewer copies than wanted."""

from collections.abc import Iterator
from datetime import timedelta

from replication.repair.core.repair_outlook import RepairState
from replication.repair.protection.protection_status import CountedProtection
from rs3gw.common import clock
from rs3gw.common.web.buttons import Button
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding
from rs3gw.conditions.findings.disk_findings import failed_disk_counts, other_regions_text

# When a copy moves, the report of the node that drops it may be read first.
REPORTS_CROSS_FOR = timedelta(seconds=10)


def protection_findings(found: CountedProtection) -> Iterator[Finding]:
    if not found.degraded_objects or found.since is None:
        return
    buttons = [Button("Show them", "admin:protection", permission="cluster.view_node")]
    if count := _unreadable_count(found):
        objects = "1 object" if count == 1 else f"{count:,} objects"
        elsewhere = other_regions_text()
        yield declared.OBJECTS_UNREADABLE.finding(
            f"{'' if found.is_exact else 'About '}{objects} cannot be read in this region",
            advice=f"{found.detail} {elsewhere}",
            buttons=buttons,
            value=count,
        )
    may_be_move = found.repair is RepairState.RUNNING and found.is_exact
    if count == found.degraded_objects:
        yield declared.COPIES_MISSING.reading(count)
    elif not may_be_move or clock.utcnow() - found.since > REPORTS_CROSS_FOR:
        yield declared.COPIES_MISSING.finding(
            found.headline,
            advice=found.detail,
            buttons=buttons,
            value=found.degraded_objects,
            tone=found.tone,
        )


def _unreadable_count(found: CountedProtection) -> int:
    """Return how many objects are known to be unreadable; not those that are read elsewhere."""
    is_lost = found.repair is RepairState.NO_SOURCE or (
        found.tally.below(1) and any(failed_disk_counts().values())
    )
    return (found.unreadable_objects or 0) if is_lost else 0
