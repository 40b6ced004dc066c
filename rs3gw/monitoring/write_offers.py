"""Finds out which write modes this node can serve, and whether other nodes can serve more.

A node that is cut off cannot reach the others' cluster ports. So it asks for their offers at their
S3 ports, and a load balancer may also pass an offer on with its health check.
"""

import http.client
import ssl
from concurrent.futures import Future, wait
from contextlib import closing
from functools import partial
from urllib.parse import urlsplit

from django.conf import settings

from cluster import selectors as cluster
from cluster.core.node import LABEL_S3_PORT_URL, NodeInfo
from cluster.rpc import peer_threads
from cluster.services import reachability
from replication.log.writes import bucket_consistency, write_modes
from rs3gw.common import clock, node_confirmation, process_state, shared_state
from rs3gw.common.cache import Expiring
from rs3gw.common.releases import Level, fallback_for
from rs3gw.monitoring.core.write_ability import Ability, Offer, is_outdone, offer_from_header

HEADER = "x-rs3gw-can-write"
QUORUM_PATH = "/healthz/quorum"
ASKED_MAX = 16
ASK_EVERY_SECONDS = 0.5
# A health check waits this long for answers. Later ones serve the next check.
WAIT_SECONDS = 0.5
TIMEOUT_SECONDS = 3.0
# For all web processes: the ability at the last check, and since when it has lasted, in ms.
_last_ability = shared_state.shared_integers(2)
_requests: dict[str, tuple[float, Future[None]]] = process_state.resettable({})
_offers: dict[str, Offer] = process_state.resettable({})
_needed = Expiring(lambda: set(map(Ability.for_mode, bucket_consistency.modes_in_use())), 1.0)


@process_state.on_reset
def _forget_ability() -> None:
    _last_ability[0] = _last_ability[1] = 0


def own_ability() -> Ability:
    """Return the most demanding write mode for which this node reaches enough members."""
    reached = write_modes.reachable_member_ids() - reachability.unanswering_peers()
    if cluster.write_refusal_reason() or not cluster.electorate().is_reached(reached):
        ability = Ability.ASYNC
    else:
        ability = Ability.SYNC if len(reached) >= cluster.quorum_size() else Ability.QUORUM
    if _last_ability[0] != ability or not 0 < _last_ability[1] <= clock.now_ms():
        _last_ability[1], _last_ability[0] = clock.now_ms(), ability
    return ability


def lacks_majority(own: Ability) -> bool:
    """Return whether this node reaches no majority, although the region or a bucket needs one."""
    return own is Ability.ASYNC and max(_needed.get()) > own


def offer_headers(own: Ability) -> dict[str, str]:
    offer = Offer(own, clock.now()).to_header(settings.RS3GW_REGION)
    return {} if own is Ability.ASYNC else {HEADER: offer}


def do_others_serve_more(own: Ability, passed_on: str) -> bool:
    """Return whether another node serves a write mode that is in use, and that this one cannot.

    Args:
        passed_on: An offer that came with the request. Anybody can send one, so it is not kept.
    """
    if own is Ability.SYNC or own >= max(needed := _needed.get()):
        return False
    _collect_offers()
    offers = [*_offers.copy().values(), offer_from_header(passed_on, settings.RS3GW_REGION)]
    since = _last_ability[1] / 1000
    return is_outdone(own, needed, filter(None, offers), since=since, now=clock.now())


def _collect_offers() -> None:
    if not node_confirmation.is_confirmed():
        return
    now, pending = clock.monotonic(), []
    for node in cluster.registered_peers()[:ASKED_MAX]:
        asked_at, request = _requests.get(node.node_id, (0.0, None))
        if request is None or (request.done() and now - asked_at >= ASK_EVERY_SECONDS):
            key = node.node_id, "GET", QUORUM_PATH
            asked_at, request = now, peer_threads.start(key, partial(_ask, node))
            _requests[node.node_id] = asked_at, request
        if now - asked_at < WAIT_SECONDS:
            pending.append(request)
    wait(pending, WAIT_SECONDS)


def _ask(node: NodeInfo) -> None:
    """Record a member's ability. If the member is only slow, its last offer stays until it ends."""
    asked_at = clock.now()
    try:
        ability = _ability_of(node) if node.level >= Level.V0_7_0 else _ability_of_older(node)
    except TimeoutError:
        return
    except OSError, ValueError, http.client.HTTPException:
        ability = Ability.ASYNC
    _offers[node.node_id] = Offer(ability, asked_at)


def _ability_of(node: NodeInfo) -> Ability:
    response = _get(node.metadata.get(LABEL_S3_PORT_URL, node.s3_url), QUORUM_PATH)
    offer = offer_from_header(response.getheader(HEADER, ""), settings.RS3GW_REGION)
    return offer.ability if offer else Ability.ASYNC


@fallback_for(Level.V0_6_0)
def _ability_of_older(node: NodeInfo) -> Ability:
    """Ask a node that makes no offers whether it takes writes, unless its URL may be a proxy's."""
    if urlsplit(node.s3_url).hostname != urlsplit(f"//{node.address}").hostname:
        return Ability.ASYNC
    response = _get(node.s3_url, "/healthz/region?require=writable")
    is_writable = response.status == http.client.OK
    is_member = response.getheader("x-rs3gw-region") == settings.RS3GW_REGION
    return Ability.SYNC if is_writable and is_member else Ability.ASYNC


def _get(url: str, path: str) -> http.client.HTTPResponse:
    """Return the status and the headers of a node's health check.

    The certificate is for the public name, and is not verified. Nothing secret is sent, and a
    forged answer can only take a node that cannot write out of the load balancer.
    """
    parts = urlsplit(url)
    if not parts.hostname:
        raise ValueError(url)
    if parts.scheme == "https":
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        connection: http.client.HTTPConnection = http.client.HTTPSConnection(
            parts.netloc, timeout=TIMEOUT_SECONDS, context=context
        )
    else:
        connection = http.client.HTTPConnection(parts.netloc, timeout=TIMEOUT_SECONDS)
    with closing(connection):
        connection.request("GET", path)
        with connection.getresponse() as response:
            return response
