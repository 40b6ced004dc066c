"""Makes a mirror active on this node alone, without offer, shares or rules."""

from typing import Any

from replication.log.writes.register_writes import put_register
from replication.regions import mirror_terms
from replication.regions.mirror_terms import Mirror
from rs3gw.common import clock


def activate_mirror(region: str, *, origin: str, **terms: Any) -> Mirror:
    """Store an accepted mirror with `region`; `origin` is that region or this one."""
    mirror = Mirror(region=region, origin=origin, **{"since_ms": clock.now_ms(), **terms})
    put_register(scope=mirror_terms.SCOPE, name=region, value=mirror.to_json(), author="test")
    return mirror
