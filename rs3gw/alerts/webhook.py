"""Posts to a webhook, with time limits and only to allowed addresses."""

import http.client
import socket
import ssl
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from urllib.parse import urlsplit

from django.conf import settings

from replication.regions import address_checks
from rs3gw.alerts.core.alert_message import signature
from rs3gw.alerts.errors import ChannelError
from rs3gw.common import clock, node_confirmation, trusted_authorities
from rs3gw.common.connection_errors import failure_reason
from rs3gw.common.errors import Rs3gwError

CONNECT_SECONDS = 5.0
REQUEST_SECONDS_MAX = 10.0
ADDRESSES_MAX = 2


def signed_headers(secret: str, body: bytes) -> dict[str, str]:
    time = str(int(clock.now()))
    return {
        "Content-Type": "application/json",
        "User-Agent": f"rs3gw/{settings.RS3GW_VERSION}",
        "X-Rs3gw-Webhook-Time": time,
        "X-Rs3gw-Webhook-Signature": signature(secret, time, body),
    }


def post(url: str, secret: str, body: bytes) -> None:
    """Send a document; a status from 200 to 299 is a success. Errors name only the host."""
    parts = urlsplit(url)
    host, is_secure = parts.hostname or "", parts.scheme == "https"
    port = parts.port or (443 if is_secure else 80)
    target = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
    headers = {"Connection": "close", **signed_headers(secret, body)}
    try:
        with connect(host, port, is_secure=is_secure) as connection:
            connection.request("POST", target, body, headers)
            with connection.getresponse() as answer:
                status = answer.status
    except Rs3gwError as error:
        raise ChannelError(error.message) from None
    except (OSError, http.client.HTTPException) as error:
        raise ChannelError(f"{host} did not accept the message: {failure_reason(error)}.") from None
    if 300 <= status < 400:
        raise ChannelError(f"{host} redirects to another address. Enter that one instead.")
    if status >= 300:
        raise ChannelError(f"{host} answered with status {status}.")


@contextmanager
def connect(host: str, port: int, *, is_secure: bool) -> Iterator[http.client.HTTPConnection]:
    """Connect to the address that was checked: the name may resolve to another one by now."""
    node_confirmation.require_confirmed()
    context = trusted_authorities.client_ssl_context() if is_secure else None
    sock = connect_to_any(address_checks.resolve_and_check_host(host, port, called=host), port)
    connection = http.client.HTTPConnection(host, port)
    if context:
        sock = context.wrap_socket(sock, server_hostname=host, do_handshake_on_connect=False)
        connection = http.client.HTTPSConnection(host, port, context=context)
    # The socket timeout limits each read; the timer stops a server that answers byte by byte.
    sock.settimeout(REQUEST_SECONDS_MAX)
    timer = threading.Timer(REQUEST_SECONDS_MAX, shutdown_socket, [sock])
    timer.daemon = True
    timer.start()
    try:
        if isinstance(sock, ssl.SSLSocket):
            sock.do_handshake()
        connection.sock = sock
        yield connection
    finally:
        timer.cancel()
        sock.close()


def connect_to_any(ip_addresses: Sequence[str], port: int) -> socket.socket:
    failure = OSError("its name does not resolve to an address")
    for address in ip_addresses[:ADDRESSES_MAX]:
        try:
            return socket.create_connection((address, port), CONNECT_SECONDS)
        except OSError as error:
            failure = error
    raise failure


def shutdown_socket(sock: socket.socket) -> None:
    with suppress(OSError):  # The connection is already closed.
        socket.socket.shutdown(sock, socket.SHUT_RDWR)
