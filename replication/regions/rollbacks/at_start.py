"""Asks the paired regions whether a starting node's data is old, and acts on their answers."""

from contextlib import suppress

from cluster.services import hooks
from cluster.transport import PeerClient
from replication.log.sending import event_transport
from replication.log.status import unasked_regions
from replication.models import RegionKind, ReplicationRegion
from replication.regions.rollbacks import inquiry
from replication.regions.rollbacks.inquiry import Findings
from replication.regions.sending import region_routes
from replication.repair import writer_ids
from rs3gw.common import identity
from rs3gw.common.errors import SealError


def paired_regions() -> dict[str, ReplicationRegion]:
    rows = ReplicationRegion.objects.filter(kind=RegionKind.RS3GW).exclude(sealed_pairing_key="")
    return {row.name: row for row in rows}


def clients_of(region: ReplicationRegion) -> list[PeerClient]:
    """Return a client for each node of a region; none if it is paused, or its key is unreadable."""
    with suppress(SealError):
        if region.is_enabled:
            return list(event_transport.peer_clients(region_routes.region_destination(region)))
    return []


def ask() -> Findings:
    """Return what the paired regions know of this node's age; it takes a few seconds at most."""
    regions = {name: clients_of(row) for name, row in paired_regions().items()}
    return inquiry.inquire(regions) if regions else Findings()


def act_on(findings: Findings) -> None:
    """Make sure that no number is used twice, and have lost changes fetched. Nothing may write."""
    if findings.unvouched:
        unasked_regions.add(findings.unvouched)
    inquiry.record(findings)
    if findings.has_lost(identity.load().actor):
        hooks.renew_writer_id()
    elif findings.unvouched:
        writer_ids.skip_numbers_of_the_past()
