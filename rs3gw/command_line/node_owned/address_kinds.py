"""Decides whether a URL is the address of a single node, or the address of a load balancer.

A command that acts on one node, such as `rs3gw leave`, must not go to whichever node a balancer
happens to pick. So `node_choice` compares the command's `--url` with the addresses that the nodes
of the region (the cluster) announce in `GET /api/cluster/nodes`. Nothing here sends a request.
"""

from collections.abc import Mapping, Sequence
from enum import Enum, auto
from typing import Any
from urllib.parse import urlsplit

# An entry of `GET /api/cluster/nodes`. `s3_url` is the URL that the node announces for S3 and REST.
# `address` is the "host:port" at which the other nodes reach the node. `is_self` marks the
# "answering node", which has sent the list.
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

    The caller tries this before it probes with repeated requests. Probing is less reliable, because
    a balancer with sticky sessions sends all requests of a client to the same node.

    Args:
        url: The URL that the user has given to the command.
        nodes: The region's nodes, of which the one with `is_self` has answered at `url`.
        is_proxied: Whether the request for the list of nodes has passed an HTTP proxy.
    """
    host, port = _host_and_port(url)
    announcing_url = [node for node in nodes if _host_and_port(node["s3_url"]) == (host, port)]
    # An address has no scheme, so it needs "//" to be parsed as a host and a port.
    running_on_host = [node for node in nodes if _host(f"//{node['address']}") == host]
    if _is_only_answering_node(announcing_url):
        return Address.OWN
    if _is_only_answering_node(running_on_host) and not announcing_url:
        # The URL names the answering node's machine, but is not announced. It may lead to the node,
        # or to a balancer that runs on the same machine.
        return Address.UNKNOWN
    # From here on, any of three signs means a balancer: a proxy, a common URL, or another port.
    # A URL that several nodes announce is a balancer's. The exception is a URL such as
    # `http://localhost:9000`, which nodes on different machines may each announce for themselves.
    # But if several nodes have a loopback `address` too, they are on one machine after all.
    may_be_separate_loopbacks = host == _LOOPBACK and len(running_on_host) <= 1
    is_common_url = len(announcing_url) > 1 and not may_be_separate_loopbacks
    # If several nodes announce this host, but none this port, the port is taken for a balancer's.
    announcing_host = [node for node in nodes if _host(node["s3_url"]) == host]
    is_other_port = len(announcing_host) > 1 and not announcing_url
    return Address.SHARED if is_proxied or is_common_url or is_other_port else Address.UNKNOWN


def _is_only_answering_node(nodes: Sequence[Node]) -> bool:
    """Return whether these nodes are just the one node that has sent the list."""
    return len(nodes) == 1 and bool(nodes[0]["is_self"])


def _host(url: str) -> str:
    """Return the host of a URL, as `_host_and_port` gives it."""
    host, _port = _host_and_port(url)
    return host


def _host_and_port(url: str) -> tuple[str, int | None]:
    """Return the host and port of a URL, or ("", None) if the URL is malformed.

    `127.0.0.1` and `::1` are returned as `localhost`, so that they compare as equal.
    """
    try:
        parts = urlsplit(url)
        host, port = parts.hostname or "", parts.port or _DEFAULT_PORTS.get(parts.scheme)
    except ValueError:
        return "", None
    if host in ("127.0.0.1", "::1"):
        host = _LOOPBACK
    return host, port
