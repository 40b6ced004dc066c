"""Chooses the version of the wire protocol for a peer."""

from collections.abc import Iterator
from contextlib import contextmanager
from http import HTTPStatus

from cluster import transport
from cluster.core import protocol_versions
from replication.log.core.circuit_breaker import Outcome
from replication.log.errors import DestinationRefused
from rs3gw.common import clock, process_state

# From this version on, a peer takes spans of bodies, and bodies that are attached to a batch.
SPANS_VERSION = 2
FALLBACK_SECONDS = 60.0
_oldest_until: dict[str, float] = process_state.resettable({})


def negotiated_version(client: transport.PeerClient) -> int:
    """Return the newest protocol version that this node and a peer have in common.

    The peer names its versions in each response; before the first one, the oldest version is used.

    Raises:
        DestinationRefused: There is no common version; the message says what to upgrade.
    """
    versions = transport.protocol_versions.get(client.address)
    if versions is None or clock.monotonic() < _oldest_until.get(client.address, 0.0):
        return protocol_versions.OLDEST
    version = protocol_versions.negotiate(versions)
    if not version:
        older = client.address if protocol_versions.is_older(versions) else "this node"
        raise DestinationRefused(
            f"{client.address} supports protocol versions "
            f"{versions or protocol_versions.VERSION_1_ONLY}, and "
            f"this node supports {protocol_versions.supported_range()}: upgrade {older}",
            Outcome.NEEDS_UPGRADE,
        )
    return version


def takes_spans(client: transport.PeerClient) -> bool:
    return negotiated_version(client) >= SPANS_VERSION


@contextmanager
def falling_back(client: transport.PeerClient) -> Iterator[None]:
    """Use the oldest version for a while if a request is not understood.

    During an upgrade, nodes of two releases may answer behind one balancer.
    """
    try:
        yield
    except transport.PeerRefused as error:
        is_unknown = error.status == HTTPStatus.NOT_FOUND or b"unknown format" in error.body
        if is_unknown and negotiated_version(client) > protocol_versions.OLDEST:
            _oldest_until[client.address] = clock.monotonic() + FALLBACK_SECONDS
        raise
