"""Stores the result of the last connection test of each paired region, on all nodes of this region.

A region is a cluster of nodes, and a paired region is another one that it replicates with.

An operator can test the connection to another region from the admin. Behind a load balancer, the
page that shows the result may come from another node than the one that ran the test. So the result
is written as a register, a small value that is replicated to all nodes, and each node copies it
into its own `RegionTest` row.
"""

from collections.abc import Sequence
from typing import TypedDict

from cluster import selectors as cluster
from replication.log import registers
from replication.log.writes.register_writes import write_register
from replication.models import RegionTest, ReplicationRegion
from rs3gw.common import clock
from rs3gw.common.logs import audit_trail
from rs3gw.common.releases import Level


class CheckResults(TypedDict):
    """The result of one connection test.

    Attributes:
        endpoints: The addresses that the other region had when it was tested.
        tested_ms: The time of the test, in Unix milliseconds.
        asked_by: The person who started the test.
        checks: The outcome of each step of the test, as JSON.
    """

    endpoints: list[str]
    tested_ms: int
    asked_by: str
    checks: list[dict[str, str]]


def save(region: ReplicationRegion, checks: Sequence[dict[str, str]], *, author: str) -> RegionTest:
    """Save the result of a test on this node, replicate it if possible, and return the row.

    The result stays on this node if the node accepts no writes now, or if another node runs a
    release before 0.6.0, which does not know the register.
    """
    results = CheckResults(
        endpoints=list(region.endpoints),
        tested_ms=clock.now_ms(),
        asked_by=author,
        checks=list(checks),
    )
    can_replicate = not cluster.write_refusal_reason() and not cluster.nodes_below(Level.V0_6_0)
    has_other_nodes = bool(cluster.peers())
    if has_other_nodes and can_replicate:
        # Writing a register normally notes the change for the audit log, but a test changes no
        # setting. `collect_changes` diverts that note into a list, which is discarded here.
        with audit_trail.collect_changes():
            write_register(LAST_CHECKS, region.name, results, author=author)
    return _save_row(region, results)


def _apply(region_name: str, results: CheckResults | None) -> None:
    """Store a replicated result, unless the region is gone or has other addresses by now.

    `results` is None if the register was deleted. The row then stays as it is.
    """
    region = ReplicationRegion.objects.filter(name=region_name).first()
    if region and results and results["endpoints"] == region.endpoints:
        _save_row(region, results)


def _save_row(region: ReplicationRegion, results: CheckResults) -> RegionTest:
    """Create or replace this node's `RegionTest` row for a region."""
    fields = {
        "tested_at": clock.from_ms(results["tested_ms"]),
        "asked_by": results["asked_by"],
        "checks": results["checks"],
    }
    row, _is_new = RegionTest.objects.update_or_create(region=region, defaults=fields)
    return row


# Declares the registers, one for each paired region. A node calls `_apply` with each new value.
# `forgets_values` keeps former results out of the registers' history, and `is_listed=False` keeps
# the registers out of the admin's list of settings.
LAST_CHECKS = registers.Kind(
    "region-test", CheckResults, apply=_apply, forgets_values=True, is_listed=False
)
