"""Makes a mirror active on this node alone, without offer, shares or rules."""

from typing import Any

from replication.log.writes.register_writes import write_register
from replication.regions.agreed import mirror_terms
from replication.regions.agreed.mirror_terms import Mirror
from replication.regions.failover import main_sites
from replication.regions.failover.core import Decision, Phase
from rs3gw.common import clock


def activate_mirror(region: str, *, origin: str, **terms: Any) -> Mirror:
    """Store an accepted mirror with `region`; `origin` is that region or this one."""
    mirror = Mirror(region=region, origin=origin, **{"since_ms": clock.now_ms(), **terms})
    write_register(mirror_terms.MIRRORS, region, mirror, author="test")
    return mirror


def fail_over(region: str, *, main: str) -> None:
    """Record on this node that a fail-over of the mirror with `region` has made `main` main."""
    mirror = mirror_terms.active_mirror_with(region)
    assert mirror is not None
    name = mirror_terms.decision_name(mirror)
    known = main_sites.find_decision(region, name)
    at_ms = known.at_ms + 1 if known else clock.now_ms()
    decision = Decision(bucket=name, other_bucket=name, main=main, at_ms=at_ms, phase=Phase.DONE)
    main_sites.record_decisions(region, [decision])
