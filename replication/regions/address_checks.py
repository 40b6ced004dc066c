"""Resolves host names, and refuses addresses that this node may not connect to."""

import socket

from django.conf import settings

from cluster.errors import PeerUnreachable
from replication.log.core.circuit_breaker import Outcome
from replication.log.errors import DestinationRefused
from rs3gw.common.allowed_addresses import refusal_reason


def resolve_and_check_host(host: str, port: int, *, called: str) -> list[str]:
    """Return the addresses of a host; error messages name it as `called`.

    Raises:
        PeerUnreachable: The name cannot be resolved.
        DestinationRefused: One of its addresses is forbidden.
    """
    try:
        entries = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    except (OSError, UnicodeError):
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
