"""Replaces the pairing keys that a removed node still holds.

That begins once the node can no longer read this region's registers. A rotation leaves the previous
key valid, so a second step repeats the new one. The new key is derived, not random: the regions
then agree on it even if an answer is lost, or if two nodes do this at once.
"""

import logging

from django.conf import settings

from cluster import conf
from cluster import selectors as cluster
from cluster.services import shutting_out
from replication.log.errors import ControlError
from replication.models import ReplicationRegion
from replication.regions.agreed import pairing_keys
from replication.regions.connections import member_exchange, pairing
from replication.regions.core.pairing_tokens import PairingKeys
from rs3gw.common import clock
from rs3gw.common.crypto.secretbox import derive_key
from rs3gw.common.errors import SealError

logger = logging.getLogger(__name__)
AUTHOR = "the removal of a node"


def replace_exposed_keys() -> bool:
    """Take the steps that are due; return whether any remain."""
    regions = exposed_regions()
    nodes = cluster.routable()
    for region in regions if nodes and nodes[0].is_self else ():
        if key := _key_to_send(region.name):
            try:
                pairing.rotate_pairing_key(region, author=AUTHOR, key=key)
            except ControlError as error:
                logger.warning("a removed node's pairing key is still valid: %s", error.message)
    return bool(regions)


def exposed_regions() -> list[ReplicationRegion]:
    """Return the paired regions that may still accept a key of a removed node."""
    until_ms = shutting_out.exposed_until_ms()
    if until_ms == 0:
        return []
    paired = member_exchange.paired_regions()
    return [one for one in paired if until_ms is None or _is_exposed(one.name, until_ms)]


def late_regions() -> list[str]:
    """Return the exposed regions whose replacement makes no progress."""
    long_ago_ms = clock.now_ms() - shutting_out.LATE_AFTER_MS
    names = (region.name for region in exposed_regions())
    return [name for name in names if _made_at_ms(pairing_keys.load_keys(name)) < long_ago_ms]


def require_turn(region: str) -> None:
    """Raise `ControlError` if this region goes first: two new keys that cross would both fail."""
    if region > settings.RS3GW_REGION and _key_to_send(region):
        raise ControlError(f"{settings.RS3GW_REGION} is replacing the key. Try again in a minute.")


def _is_exposed(region: str, until_ms: int) -> bool:
    try:
        keys = pairing_keys.load_keys(region)
    except SealError:
        # The contact probes report a key that cannot be read.
        return False
    return _made_at_ms(keys) < until_ms or len(keys.accepted(clock.now_ms())) > 1


def _key_to_send(region: str) -> str:
    until_ms, now_ms = shutting_out.exposed_until_ms(), clock.now_ms()
    if not until_ms or now_ms < until_ms or not _is_exposed(region, until_ms):
        return ""
    keys = pairing_keys.load_keys(region)
    # By then, all nodes of both regions sign with the last key.
    if keys.next and now_ms < keys.next_from_ms + pairing.SWITCH_AFTER_MS:
        return ""
    if _made_at_ms(keys) >= until_ms:
        return keys.next
    return derive_key(conf.keys.signing(), f"pairing/{region}/{keys.signing(now_ms)}").hex()


def _made_at_ms(keys: PairingKeys) -> int:
    return keys.next_from_ms - (pairing.SWITCH_AFTER_MS if keys.next else 0)
