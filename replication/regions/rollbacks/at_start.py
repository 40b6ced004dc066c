"""Asks the paired regions whether a starting node's data is old, and acts on their answers."""

import logging
from contextlib import suppress

from django.db import OperationalError

from cluster.services import hooks
from cluster.transport import PeerClient
from replication.log.sending import event_transport
from replication.log.status import unasked_regions
from replication.models import RegionKind, ReplicationRegion
from replication.regions.agreed import rollback_inquiry
from replication.regions.core.rollback_evidence import Findings
from replication.regions.sending import region_routes
from replication.repair import writer_ids
from rs3gw.common import identity, node_confirmation
from rs3gw.common.errors import SealError

logger = logging.getLogger(__name__)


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
    """Ask the paired regions which changes this node has lost. That takes seconds at most."""
    regions = {name: clients_of(row) for name, row in paired_regions().items()}
    return rollback_inquiry.inquire(regions) if regions else Findings()


def ask_again() -> None:
    """Make a running node check with each paired region for a rollback before it sends more."""
    if node_confirmation.is_confirmed() and (names := list(paired_regions())):
        unasked_regions.add(names)


def act_on(findings: Findings) -> None:
    """Record the losses, and keep sequence numbers from being reused. Call it before any write."""
    try:
        if findings.unvouched:
            unasked_regions.add(findings.unvouched)
        if findings.unvouched and not findings.has_lost(identity.load().actor):
            writer_ids.skip_numbers_of_the_past()
    except (OSError, OperationalError) as error:
        # A node on a full disk must start, so that clients can delete.
        logger.warning("the start without %s cannot be noted: %s", findings.unvouched[0], error)
    rollback_inquiry.record(findings)
    if findings.has_lost(identity.load().actor):
        hooks.renew_writer_id()
