"""Judges whether an address is one node's own, or that of a load balancer."""

from collections.abc import Mapping, Sequence
from enum import Enum, auto
from typing import Any
from urllib.parse import urlsplit

Node = Mapping[str, Any]
_DEFAULT_PORTS = {"http": 80, "https": 443}
_LOOPBACK = "localhost"


class Address(Enum):
    OWN = auto()
    SHARED = auto()
    # Such as a container's published port. Only the nodes that answer there can tell.
    UNKNOWN = auto()


def kind_of(url: str, nodes: Sequence[Node], *, is_proxied: bool) -> Address:
    """Judge an address by what the nodes say of themselves.

    A balancer may keep a client at one node, so equal answers alone do not show a node's address.

    Args:
        nodes: The region's nodes, of which the one with `is_self` has answered at `url`.
        is_proxied: Whether that request has passed an HTTP proxy.
    """
    host, port = _place(url)
    by_url = [node for node in nodes if _place(node["s3_url"]) == (host, port)]
    by_host = [node for node in nodes if _place(f"//{node['address']}")[0] == host]
    if len(by_url) == 1 and by_url[0]["is_self"]:
        return Address.OWN
    if len(by_host) == 1 and by_host[0]["is_self"] and not by_url:
        # A node's machine may also run the balancer, on another port.
        return Address.UNKNOWN
    # A URL that several nodes announce is a balancer's. The exception is a loopback URL, because
    # nodes on different machines may each listen on their own machine's loopback address.
    is_public_url = len(by_url) > 1 and (host != _LOOPBACK or len(by_host) > 1)
    # Several nodes listen on this host, but none of them on this port.
    is_other_port = not by_url and sum(_place(node["s3_url"])[0] == host for node in nodes) > 1
    return Address.SHARED if is_proxied or is_public_url or is_other_port else Address.UNKNOWN


def _place(url: str) -> tuple[str, int | None]:
    """Return the host and port of a URL; all names of the loopback address count as one."""
    try:
        parts = urlsplit(url)
        host, port = parts.hostname or "", parts.port or _DEFAULT_PORTS.get(parts.scheme)
    except ValueError:
        return "", None
    return _LOOPBACK if host in ("127.0.0.1", "::1") else host, port
