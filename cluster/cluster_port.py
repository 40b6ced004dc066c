"""Finds the addresses on which the cluster port listens, and checks that others can reach the port.

The cluster port is the port on which a node answers the other nodes of its region (its cluster),
and the regions that are paired with it for replication. The advertised address is the `host:port`
that the node tells them to call. Without a configured bind address, the port listens on the
advertised address. It listens on loopback too, because proxies and tunnels on the same machine
forward to loopback.

The web process calls `listening` to open its sockets. `why_unreachable` is called before a join
token is issued or a region is paired. This module does the name resolution and the socket calls;
the wording of the problems is in `cluster.core.listening`.
"""

import ipaddress
import socket
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache

from django.conf import settings

from cluster.core.listening import Address, Listening, is_loopback, is_wildcard
from rs3gw.common import process_state

# The timeout, in seconds, of the test connection to this node's own advertised address. A person is
# waiting for the result.
CONNECT_SECONDS_MAX = 3.0
# The message for a node whose cluster port is turned off.
CLOSED = (
    "This node's cluster port is closed, so no other node or region can connect to it. To open it, "
    "set RS3GW_CLUSTER_ENABLED=true, RS3GW_CLUSTER_ADVERTISE_ADDR to the host:port at which others "
    "reach this node, and RS3GW_CLUSTER_SECRET to the output of `openssl rand -hex 32`; then "
    "restart. On a node that `rs3gw setup` has made, run "
    "`rs3gw setup --set RS3GW_CLUSTER_ENABLED=true`."
)


def listening() -> Listening:
    """Return the addresses on which the cluster port listens with this node's settings.

    The port listens on the result's `bound`, which is the bind address from the settings, and on
    its `added`, which are this machine's addresses for the advertised host. Nothing is added if the
    operator has set a bind address. The first call may resolve the host name, which can be slow.
    """
    advertised = Address.parse(settings.RS3GW_CLUSTER_ADVERTISE_ADDR)
    # If the operator has set no bind address, this setting defaults to a loopback address.
    bound = Address.parse(settings.RS3GW_CLUSTER_BIND_ADDR)
    if settings.RS3GW_HAS_BIND_ADDR:
        return Listening(advertised=advertised, bound=bound, is_bind_set=True)
    # Use the advertised port number, unless the operator has set RS3GW_CLUSTER_PORT.
    port = bound.port if settings.RS3GW_HAS_CLUSTER_PORT else advertised.port
    hosts = _own_hosts(advertised.host, tuple(settings.RS3GW_CLUSTER_SEED_NODES))
    added = [Address(host, port) for host in hosts if Address(host, port) != bound]
    return Listening(advertised=advertised, bound=bound, added=added)


def why_unreachable() -> str:
    """Return a message that says why others cannot reach the cluster port, or "" if they can.

    The message also says which settings to change. Advertising a loopback address is not a problem,
    because that address serves nodes and regions on the same machine.
    """
    if not settings.RS3GW_CLUSTER_ENABLED:
        return CLOSED
    addresses = listening()
    if is_wildcard(addresses.advertised.host):
        return (
            f"This node advertises {addresses.advertised}, which names no machine. Set "
            "RS3GW_CLUSTER_ADVERTISE_ADDR to the address at which others reach it, and restart."
        )
    # Either the port listens only on loopback, or its number is not the advertised one. Both are
    # harmless if a proxy or tunnel forwards the advertised address.
    problem = addresses.loopback_problem() or addresses.port_problem()
    if not problem:
        return ""
    # A test connection to the advertised address detects such a proxy, unless the node itself would
    # answer. For example, Debian resolves the machine's own name to 127.0.1.1. The node listens
    # there, on the advertised port, and the test would succeed without any proxy.
    would_reach_itself = any(added.port == addresses.advertised.port for added in addresses.added)
    if would_reach_itself:
        return f"{problem} {addresses.advice()}"
    if _is_forwarded(addresses.advertised):
        return ""
    return f"{problem} Nothing answers at {addresses.advertised}. {addresses.advice()}"


def _is_forwarded(advertised: Address) -> bool:
    """Return whether a TCP connection to this node's own advertised address succeeds.

    The caller knows that the node does not listen there itself, so a success means that a proxy or
    tunnel takes the connections.
    """
    try:
        socket.create_connection((advertised.host, advertised.port), CONNECT_SECONDS_MAX).close()
    except OSError, UnicodeError:
        return False
    return True


def known_listening() -> Listening | None:
    """Return the cluster port's addresses, or None if finding them needs a slow DNS lookup.

    `connection_failures` uses this when it explains why a connection to another node has failed.
    """
    advertised = Address.parse(settings.RS3GW_CLUSTER_ADVERTISE_ADDR)
    is_cached = _own_hosts.cache_info().currsize > 0
    is_quick = settings.RS3GW_HAS_BIND_ADDR or is_cached or _is_ip_address(advertised.host)
    return listening() if is_quick else None


# `resettable` registers the cache, so that it is cleared when the process's state is reset.
@process_state.resettable
@lru_cache(maxsize=1)
def _own_hosts(advertised_host: str, seeds: tuple[str, ...]) -> tuple[str, ...]:
    """Return the IP addresses of this machine that the advertised host name stands for.

    Args:
        seeds: The `host:port` addresses of the nodes that this node contacts to join its region.
    """
    resolved = _resolve(advertised_host)
    resolves_only_to_loopback = bool(resolved) and all(map(is_loopback, resolved))
    if resolves_only_to_loopback and not is_loopback(advertised_host):
        # Debian maps a machine's own name to 127.0.1.1. Other machines get its real address for
        # that name. That is most likely the address from which this machine calls the seed nodes.
        resolved += _source_hosts(seeds)
    return tuple(host for host in dict.fromkeys(resolved) if _is_own(host))


def _is_ip_address(host: str) -> bool:
    """Return whether a host is given as an IP address, and not as a name."""
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


def _resolve(host: str) -> list[str]:
    """Return the IP addresses of a host, or an empty list if its name cannot be resolved."""
    if _is_ip_address(host):
        return [host]
    try:
        answers = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except OSError, UnicodeError:
        return []
    return [str(ip_address) for *_, (ip_address, *_) in answers]


def _family_of(host: str) -> socket.AddressFamily:
    """Return the socket family for an IP address: IPv6 or IPv4."""
    return socket.AF_INET6 if ":" in host else socket.AF_INET


def _is_own(host: str) -> bool:
    """Return whether an IP address belongs to this machine, by trying to bind a socket to it."""
    try:
        with socket.socket(_family_of(host)) as probe:
            probe.bind((host, 0))
    except OSError:
        return False
    # A wildcard such as 0.0.0.0 can be bound too, but is no address of this machine.
    return not is_wildcard(host)


def _source_hosts(seeds: tuple[str, ...]) -> Iterator[str]:
    """Yield the source address that this machine would use to reach each seed node.

    Connecting a UDP socket makes the kernel choose the route, and sends no packet.
    """
    for seed in map(Address.parse, seeds):
        for host in _resolve(seed.host):
            with suppress(OSError), socket.socket(_family_of(host), socket.SOCK_DGRAM) as probe:
                probe.connect((host, seed.port))
                source_host, *_ = probe.getsockname()
                yield source_host
