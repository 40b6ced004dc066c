"""Gives all nodes the result of the last connection test of each region.

Behind a balancer, the page that shows a result comes from another node than the one that tested.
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
    endpoints: list[str]
    tested_ms: int
    asked_by: str
    checks: list[dict[str, str]]


def save(region: ReplicationRegion, checks: Sequence[dict[str, str]], *, author: str) -> RegionTest:
    """Save the checks of a test for the region's page, on all nodes if they can take them now."""
    results = CheckResults(
        endpoints=list(region.endpoints),
        tested_ms=clock.now_ms(),
        asked_by=author,
        checks=list(checks),
    )
    can_share = not cluster.write_refusal_reason() and not cluster.nodes_below(Level.V0_6_0)
    if cluster.peers() and can_share:
        # A test changes no setting, so the audit log needs none of its details.
        with audit_trail.collect_changes():
            write_register(LAST_CHECKS, region.name, results, author=author)
    return _save_row(region, results)


def _apply(name: str, results: CheckResults | None) -> None:
    region = ReplicationRegion.objects.filter(name=name).first()
    if region and results and results["endpoints"] == region.endpoints:
        _save_row(region, results)


def _save_row(region: ReplicationRegion, results: CheckResults) -> RegionTest:
    fields = {
        "tested_at": clock.from_ms(results["tested_ms"]),
        "asked_by": results["asked_by"],
        "checks": results["checks"],
    }
    return RegionTest.objects.update_or_create(region=region, defaults=fields)[0]


LAST_CHECKS = registers.Kind(
    "region-test", CheckResults, apply=_apply, forgets_values=True, is_listed=False
)
