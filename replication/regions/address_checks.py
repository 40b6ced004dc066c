"""Resolves host names, and refuses addresses that this node may not connect to."""

import ipaddress
import socket
from collections.abc import Iterable, Sequence
from contextlib import suppress
from urllib.parse import urlsplit

from django.conf import settings

from cluster.errors import PeerUnreachable
from replication.log.core.circuit_breaker import Outcome
from replication.log.errors import DestinationRefused
from rs3gw.common.allowed_addresses import LOOPBACK, refusal_reason


def resolve_and_check_host(
    host: str, port: int, *, called: str, has_proxy: bool = False
) -> list[str]:
    """Return the addresses of a host; error messages name it as `called`.

    Raises:
        PeerUnreachable: The name cannot be resolved, and no proxy could know it.
        DestinationRefused: One of its addresses is forbidden.
    """
    try:
        entries = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    except OSError, UnicodeError:
        if has_proxy:
            return []
        raise PeerUnreachable(f"{host} cannot be resolved. Check the name.") from None
    addresses = list(dict.fromkeys(str(entry[4][0]) for entry in entries))
    for address in addresses:
        reason = refusal_reason(address, settings.RS3GW_LOCAL_TARGETS)
        if reason:
            raise DestinationRefused(
                f"Nothing is sent to {called}: {reason}. RS3GW_LOCAL_TARGETS can allow it.",
                Outcome.CONFIG_ERROR,
            )
    return addresses


def allowed_node_addresses(reported: Sequence[str], *, beside: Sequence[str]) -> list[str]:
    """Return the addresses that may be tried of those that another region reports.

    They may be on this machine only if one that was entered for the region, in `beside`, is too.
    """
    allowed = set(settings.RS3GW_LOCAL_TARGETS)
    if reported and any(ipaddress.ip_address(ip).is_loopback for ip, _ in _targets(beside)):
        allowed.add(LOOPBACK)
    return [
        address
        for address in reported
        if (targets := _targets([address]))
        and not any(refusal_reason(ip, allowed) for ip, _ in targets)
    ]


def have_common_target(first: Iterable[str], second: Iterable[str]) -> bool:
    return not _targets(first).isdisjoint(_targets(second))


def _targets(addresses: Iterable[str]) -> set[tuple[str, int]]:
    """Return the IP addresses and ports of those cluster addresses that can be resolved."""
    found = set[tuple[str, int]]()
    for address in addresses:
        with suppress(OSError, ValueError):
            url = urlsplit(address if "://" in address else f"//{address}")
            entries = socket.getaddrinfo(url.hostname, url.port, type=socket.SOCK_STREAM)
            found.update((str(entry[4][0]), url.port or 0) for entry in entries)
    return found
