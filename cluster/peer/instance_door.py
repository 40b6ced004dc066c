"""Checks each request between nodes: which instance sent it, and which one it is meant for."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from django.http import HttpRequest

from cluster import selectors
from cluster.core import instance_headers
from cluster.core.announced_levels import MEMBERSHIP_PATHS
from cluster.request_signing import PeerRequest
from cluster.transport import PING_PATH, READ_PATHS
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.slots import Slot

INTRODUCTION_PATH = "/_cluster/pair/instance"


@dataclass(frozen=True, slots=True)
class Visitor:
    """A node of a paired region. `former_key` is the replaced pairing key that it signs with."""

    region: str
    node_id: str
    card: str
    former_key: str = field(default="", repr=False)


class WrongInstance(Rs3gwError):
    code = "WrongInstance"
    retryable = True
    default_message = "This request is meant for another instance of this region."


class NotIntroduced(Rs3gwError):
    code = "NotIntroduced"
    retryable = True
    default_message = "This node does not know the sender as a member yet. Retry in a moment."


own_instance: Slot[[], str] = Slot()
# Raises a retryable error unless the node belongs to the instance that this region follows.
admit: Slot[[Visitor], None] = Slot()
former_keys: Slot[[str], Sequence[str]] = Slot()


def region_of(scope: str) -> str:
    """Return the paired region that signs with a scope; "" for any other scope."""
    kind, _, region = scope.partition(":")
    return region if kind == "pair" else ""


def check(request: HttpRequest, peer: PeerRequest) -> None:
    is_greeting = request.path == PING_PATH or request.path in MEMBERSHIP_PATHS
    if not is_greeting and selectors.is_stranger(peer.node_id, peer.actor):
        raise NotIntroduced
    region = region_of(peer.scope)
    if not region or request.path == INTRODUCTION_PATH:
        return
    card = _header(request, instance_headers.HEADER)
    # An unconfirmed node names no instance, and may read.
    if card or not request.path.startswith(READ_PATHS):
        admit(Visitor(region, peer.node_id, card))
    if _header(request, instance_headers.WANTED_HEADER) not in ("", own_instance()):
        raise WrongInstance


def refusal_of_former_key(request: HttpRequest, peer: PeerRequest, key: str) -> Rs3gwError | None:
    """Return the refusal for a second instance; None if the sender only has a wrong key."""
    if request.path.startswith((INTRODUCTION_PATH, *READ_PATHS)):
        return None
    card = _header(request, instance_headers.HEADER)
    try:
        admit(Visitor(region_of(peer.scope), peer.node_id, card, key))
    except Rs3gwError as error:
        return None if error.code == "InstanceUnknown" else error
    return None


def _header(request: HttpRequest, name: str) -> str:
    return str(request.META.get("HTTP_" + name.upper().replace("-", "_"), ""))
