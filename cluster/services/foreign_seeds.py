"""Finds seed nodes that belong to another cluster, and shows them to the operator.

A typing error in the seeds must never merge two clusters. The other cluster refuses the signature;
this node remembers that, because nothing else would explain the missing seed.
"""

import logging
from collections.abc import Mapping

from cluster import conf, selectors
from cluster.models import SeedContact
from cluster.transport import PeerError, PeerRefused
from rs3gw.common import clock

logger = logging.getLogger(__name__)
CODE = "WrongCluster"


def record_refusals(failures: Mapping[str, PeerError]) -> None:
    """Remember which seeds refused this node as a member of another cluster."""
    seeds = conf.cluster_config().other_seeds()
    for address, error in failures.items():
        if address in seeds and isinstance(error, PeerRefused) and error.peer_code == CODE:
            _record_foreign_seed(address)


def _record_foreign_seed(address: str) -> None:
    if SeedContact.objects.filter(address=address).exclude(problem="").exists():
        return
    text = (
        f"The seed node {address} belongs to another cluster, so the two nodes stay separate. "
        "Remove it from RS3GW_CLUSTER_SEED_NODES; or, if they belong together, give both nodes "
        "the same RS3GW_CLUSTER_SECRET and RS3GW_REGION."
    )
    SeedContact.objects.update_or_create(
        address=address, defaults={"problem": text, "met_at": clock.utcnow()}
    )
    logger.error("%s", text)


def seed_warnings() -> list[str]:
    """Return the problems of this node's seeds, as sentences for the operator."""
    if not conf.is_enabled():
        return []
    reached = {node.address for node in selectors.routable()}
    unreached = [seed for seed in conf.cluster_config().other_seeds() if seed not in reached]
    contacts = SeedContact.objects.filter(address__in=unreached).exclude(problem="")
    return list(contacts.order_by("address").values_list("problem", flat=True))
