"""Stores the result of the last connection test to another region, on all nodes of this region.

A region is a cluster of nodes. In the web admin, an operator can test the connection to a region
with which this one replicates. A test consists of several steps, called checks.

Behind a load balancer, the node that shows the result may not be the node that ran the test. So
`save` writes the result as a *register*, a small named value that is replicated to all nodes. Each
node that receives the value copies it into a `RegionTest` row of its own database (`_apply`).
"""

from collections.abc import Sequence
from typing import TypedDict

from cluster import selectors as cluster
from replication.log import registers
from replication.log.writes.register_writes import write_register
from replication.models import RegionTest, ReplicationRegion
from rs3gw.common import clock
from rs3gw.common.logs import audit_trail


class CheckResults(TypedDict):
    """The result of one connection test.

    Attributes:
        endpoints: The addresses that the other region had when it was tested.
        tested_ms: The time of the test, in Unix milliseconds.
        asked_by: The person who started the test.
        checks: The outcome of each check, as a JSON object.
    """

    endpoints: list[str]
    tested_ms: int
    asked_by: str
    checks: list[dict[str, str]]


def save(region: ReplicationRegion, checks: Sequence[dict[str, str]], *, author: str) -> RegionTest:
    """Save the result of a test on this node, replicate it if possible, and return the row.

    The result stays on this node if the node accepts no writes now.
    """
    results = CheckResults(
        endpoints=list(region.endpoints),
        tested_ms=clock.now_ms(),
        asked_by=author,
        checks=list(checks),
    )
    if cluster.peers() and not cluster.write_refusal_reason():
        # Writing a register normally adds an entry to the audit log, but a test changes no setting.
        # `collect_changes` diverts the entry into a list, which is discarded here.
        with audit_trail.collect_changes():
            write_register(LAST_CHECKS, region.name, results, author=author)
    return _save_row(region, results)


def _apply(region_name: str, results: CheckResults | None) -> None:
    """Copy a replicated test result into this node's `RegionTest` row.

    The result is ignored if the tested region has been removed, or if its addresses have changed,
    because a test of the old addresses says nothing about the new ones. `results` is None if the
    register was deleted, which leaves the row as it is.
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
