"""Background tasks of fail-over."""

from replication.regions.failover import supervision
from rs3gw.common.background_tasks.declarations import Every, background_task
from rs3gw.common.background_tasks.next_run import AGAIN, NextRun


@background_task(
    "replication.tasks.supervise_failover",
    Every(10.0, "supervise-failover"),
    hangs_after_seconds=120,
)
def supervise_failover(**_: object) -> NextRun:
    """Start the fail-over thread of each partner region, and clean up after drills."""
    supervision.supervise()
    return AGAIN
