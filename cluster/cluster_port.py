"""Finds the addresses of this machine on which the cluster port listens.

Without a bind address, the port listens on the advertised address. It listens on loopback too,
because proxies and tunnels on the same machine forward to that.
"""

import ipaddress
import socket
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache

from django.conf import settings

from cluster.core.listening import Address, Listening, is_loopback, is_wildcard
from rs3gw.common import process_state

CONNECT_SECONDS_MAX = 3.0
CLOSED = (
    "This node's cluster port is closed, so no other node or region can connect to it. To open it, "
    "set RS3GW_CLUSTER_ENABLED=true, RS3GW_CLUSTER_ADVERTISE_ADDR to the host:port at which others "
    "reach this node, and RS3GW_CLUSTER_SECRET to the output of `openssl rand -hex 32`; then "
    "restart. On a node that `rs3gw setup` has made, run "
    "`rs3gw setup --set RS3GW_CLUSTER_ENABLED=true`."
)


def listening() -> Listening:
    """Return where the cluster port listens with this node's settings. It may resolve names."""
    advertised = Address.parse(settings.RS3GW_CLUSTER_ADVERTISE_ADDR)
    bound = Address.parse(settings.RS3GW_CLUSTER_BIND_ADDR)
    if settings.RS3GW_HAS_BIND_ADDR:
        return Listening(advertised=advertised, bound=bound, is_bind_set=True)
    port = bound.port if settings.RS3GW_HAS_CLUSTER_PORT else advertised.port
    hosts = _own_hosts(advertised.host, tuple(settings.RS3GW_CLUSTER_SEED_NODES))
    added = [Address(host, port) for host in hosts if Address(host, port) != bound]
    return Listening(advertised=advertised, bound=bound, added=added)


def why_unreachable() -> str:
    """Return why no other node or region can call this node, and how to change that; else "".

    A loopback address may be advertised: it serves nodes and regions on the same machine.
    """
    if not settings.RS3GW_CLUSTER_ENABLED:
        return CLOSED
    found = listening()
    if is_wildcard(found.advertised.host):
        return (
            f"This node advertises {found.advertised}, which names no machine. Set "
            "RS3GW_CLUSTER_ADVERTISE_ADDR to the address at which others reach it, and restart."
        )
    problem = found.loopback_problem() or found.port_problem()
    if not problem:
        return ""
    # A name such as Debian's host name leads back to this node's own port, and not to a proxy.
    if any(address.port == found.advertised.port for address in found.added):
        return f"{problem} {found.advice()}"
    if _is_forwarded(found.advertised):
        return ""
    return f"{problem} Nothing answers at {found.advertised}. {found.advice()}"


def _is_forwarded(advertised: Address) -> bool:
    """Return whether a proxy or tunnel takes connections at this node's own advertised address."""
    try:
        socket.create_connection((advertised.host, advertised.port), CONNECT_SECONDS_MAX).close()
    except (OSError, UnicodeError):
        return False
    return True


def known_listening() -> Listening | None:
    """Return what `listening` does; None if a name would have to be resolved, which can be slow."""
    advertised = Address.parse(settings.RS3GW_CLUSTER_ADVERTISE_ADDR)
    is_resolved = _own_hosts.cache_info().currsize > 0 or _is_ip_address(advertised.host)
    return listening() if settings.RS3GW_HAS_BIND_ADDR or is_resolved else None


@process_state.resettable
@lru_cache(maxsize=1)
def _own_hosts(advertised_host: str, seeds: tuple[str, ...]) -> tuple[str, ...]:
    """Return the IP addresses of this machine that the advertised host stands for."""
    resolved = _resolve(advertised_host)
    if resolved and all(map(is_loopback, resolved)) and not is_loopback(advertised_host):
        # Debian maps a machine's own name to 127.0.1.1. Other machines get its real address for
        # that name, which is most likely the one from which this machine calls them.
        resolved += _source_hosts(seeds)
    return tuple(host for host in dict.fromkeys(resolved) if _is_own(host))


def _is_ip_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


def _resolve(host: str) -> list[str]:
    if _is_ip_address(host):
        return [host]
    try:
        found = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except (OSError, UnicodeError):
        return []
    return [str(address[0]) for *_, address in found]


def _family_of(host: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ":" in host else socket.AF_INET


def _is_own(host: str) -> bool:
    try:
        with socket.socket(_family_of(host)) as probe:
            probe.bind((host, 0))
    except OSError:
        return False
    return not is_wildcard(host)


def _source_hosts(seeds: tuple[str, ...]) -> Iterator[str]:
    """Yield this machine's address on the route to each seed. Connecting by UDP sends nothing."""
    for seed in map(Address.parse, seeds):
        for host in _resolve(seed.host):
            with suppress(OSError), socket.socket(_family_of(host), socket.SOCK_DGRAM) as probe:
                probe.connect((host, seed.port))
                yield probe.getsockname()[0]
