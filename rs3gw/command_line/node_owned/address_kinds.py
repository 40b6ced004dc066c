"""Decides whether a URL is the address of a single node, or the address of a load balancer.

A command that acts on one node, such as `rs3gw leave`, must not go to whichever node a balancer
happens to pick. So `node_choice` compares the command's `--url` with the addresses that the nodes
of the region (the cluster) announce in `GET /api/cluster/nodes`. Nothing here sends a request.
"""

from collections.abc import Mapping, Sequence
from enum import Enum, auto
from typing import Any
from urllib.parse import urlsplit

# A node from that list. `s3_url` is the URL that it announces for S3 and REST, `address` is the
# address at which the other nodes reach it, and `is_self` marks the node that sent the list.
Node = Mapping[str, Any]
_DEFAULT_PORTS = {"http": 80, "https": 443}
_LOOPBACK = "localhost"


class Address(Enum):
    """The kind of a URL: the answering node's own address, a shared address, or unknown."""

    OWN = auto()
    SHARED = auto()
    # The announced addresses do not settle the question, as with a container's published port. The
    # caller then sends several requests, and looks whether different nodes answer.
    UNKNOWN = auto()


def kind_of(url: str, nodes: Sequence[Node], *, is_proxied: bool) -> Address:
    """Return whether `url` leads only to the node that has answered there, or to several nodes.

    The announced addresses are consulted first, because a balancer with sticky sessions keeps a
    client at one node. Repeated answers from the same node therefore prove nothing.

    Args:
        url: The URL that the user has given to the command.
        nodes: The region's nodes, of which the one with `is_self` has answered at `url`.
        is_proxied: Whether the request for the list of nodes has passed an HTTP proxy.
    """
    host, port = _host_and_port(url)
    by_url = [node for node in nodes if _host_and_port(node["s3_url"]) == (host, port)]
    by_host = [node for node in nodes if _host_and_port(f"//{node['address']}")[0] == host]
    if len(by_url) == 1 and by_url[0]["is_self"]:
        return Address.OWN
    if len(by_host) == 1 and by_host[0]["is_self"] and not by_url:
        # A node's machine may also run the balancer, on another port.
        return Address.UNKNOWN
    # A URL that several nodes announce is a balancer's. The exception is a loopback URL, because
    # nodes on different machines may each listen on their own machine's loopback address.
    is_public_url = len(by_url) > 1 and (host != _LOOPBACK or len(by_host) > 1)
    # Several nodes listen on this host, but none of them on this port.
    is_other_port = (
        not by_url and sum(_host_and_port(node["s3_url"])[0] == host for node in nodes) > 1
    )
    return Address.SHARED if is_proxied or is_public_url or is_other_port else Address.UNKNOWN


def _host_and_port(url: str) -> tuple[str, int | None]:
    """Return the host and port of a URL, or ("", None) if the URL is malformed.

    `127.0.0.1` and `::1` are returned as `localhost`, so that they compare as equal.
    """
    try:
        parts = urlsplit(url)
        host, port = parts.hostname or "", parts.port or _DEFAULT_PORTS.get(parts.scheme)
    except ValueError:
        return "", None
    return _LOOPBACK if host in ("127.0.0.1", "::1") else host, port
