"""Opens a socket to a webhook or a mail server: through the outgoing proxy, or directly."""

import base64
import http.client
import socket
import threading
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from urllib.parse import SplitResult, unquote, urlsplit

from replication.regions import address_checks
from rs3gw.common import (
    clock,
    node_confirmation,
    outgoing_proxy,
    process_state,
    trusted_authorities,
)
from rs3gw.common.connection_errors import failure_reason

CONNECT_SECONDS = 5.0
ADDRESSES_MAX = 2
REMEMBERED_MAX = 256
_direct_until: dict[tuple[str, int], float] = process_state.resettable({})


@dataclass(frozen=True, slots=True)
class Route:
    """The ways to a server.

    Attributes:
        addresses: Those that were checked: the name may resolve to another one by now. There are
            none if only the proxy knows the name.
    """

    host: str
    port: int
    is_secure: bool
    addresses: Sequence[str]
    proxy: SplitResult | None

    @property
    def authority(self) -> str:
        return _authority(self.host, self.port)

    @property
    def proxy_headers(self) -> dict[str, str]:
        if not self.proxy or not self.proxy.username:
            return {}
        login = unquote(f"{self.proxy.username}:{self.proxy.password or ''}")
        return {"Proxy-Authorization": f"Basic {base64.b64encode(login.encode()).decode()}"}

    def open(self) -> tuple[socket.socket, bool]:
        """Return a socket, and whether it leads to the proxy; with `is_secure`, through it."""
        if not self.proxy:
            return connect_to_any(self.addresses, self.port), False
        if clock.monotonic() < _direct_until.get((self.host, self.port), 0.0):
            with suppress(OSError):
                return connect_to_any(self.addresses, self.port), False
        try:
            return self._open_proxy(self.proxy), True
        except (OSError, http.client.HTTPException, UnicodeError) as error:
            reason = failure_reason(error)
        if direct := self.open_past_proxy(reason):
            return direct, False
        variable = "HTTPS_PROXY" if self.is_secure else "HTTP_PROXY"
        raise OSError(f"the proxy in {variable} fails ({reason})")

    def open_past_proxy(self, reason: str) -> socket.socket | None:
        """Return a direct connection after the proxy has failed; None if that fails too."""
        try:
            sock = connect_to_any(self.addresses, self.port)
        except OSError:
            return None
        if len(_direct_until) >= REMEMBERED_MAX:
            _direct_until.clear()
        _direct_until[self.host, self.port] = clock.monotonic() + outgoing_proxy.DIRECT_SECONDS
        outgoing_proxy.warn_of_direct_connection(self.host, reason)
        return sock

    def _open_proxy(self, proxy: SplitResult) -> socket.socket:
        host, has_tls = proxy.hostname or "", proxy.scheme == "https"
        sock = connect_to_any([host], proxy.port or (443 if has_tls else 80))
        with ExitStack() as on_error, time_limit(on_error.enter_context(sock), CONNECT_SECONDS):
            if has_tls:
                context = trusted_authorities.client_ssl_context()
                sock = on_error.enter_context(context.wrap_socket(sock, server_hostname=host))
            if self.is_secure:
                self._ask_for_tunnel(sock)
            on_error.pop_all()
        return sock

    def _ask_for_tunnel(self, sock: socket.socket) -> None:
        server = _authority(self.host.encode("idna").decode(), self.port)
        headers = map(": ".join, {"Host": server, **self.proxy_headers}.items())
        sock.sendall("\r\n".join([f"CONNECT {server} HTTP/1.1", *headers, "", ""]).encode())
        with http.client.HTTPResponse(sock, method="CONNECT") as answer:
            # A buffer would swallow the greeting of a mail server.
            answer.fp.close()
            answer.fp = sock.makefile("rb", buffering=1)
            answer.begin()
        if not 200 <= answer.status < 300:
            raise OSError(f"it answers {answer.status} {answer.reason}")


def find(host: str, port: int, *, is_secure: bool, is_trusted: bool = False) -> Route:
    """Return the route to a server; only one from the node's own settings `is_trusted`.

    Raises:
        PeerUnreachable: Its name cannot be resolved, and there is no proxy.
        DestinationRefused: One of its addresses is forbidden.
        NodeUnconfirmed: This node sends nothing.
    """
    node_confirmation.require_confirmed()
    scheme, proxy, addresses = "https" if is_secure else "http", None, [host]
    with suppress(ValueError):  # What is no host fails below.
        proxy = outgoing_proxy.proxies_for(f"{scheme}://{_authority(host, port)}").get(scheme)
    if not is_trusted:
        addresses = address_checks.resolve_and_check_host(
            host, port, called=host, has_proxy=bool(proxy)
        )
    return Route(host, port, is_secure, addresses, urlsplit(proxy) if proxy else None)


def _authority(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def connect_to_any(addresses: Sequence[str], port: int) -> socket.socket:
    """Try the first addresses of each family: a machine may have no route for IPv6."""
    failure = OSError("its name does not resolve to an address")
    others = [one for one in addresses if (":" in one) != (":" in addresses[0])]
    for address in dict.fromkeys([*addresses[:ADDRESSES_MAX], *others[:ADDRESSES_MAX]]):
        try:
            return socket.create_connection((address, port), CONNECT_SECONDS)
        except OSError as error:
            failure = error
    raise failure


@contextmanager
def time_limit(sock: socket.socket, seconds: float) -> Iterator[None]:
    """End the connection after a time, even if the server answers byte by byte."""
    sock.settimeout(seconds)
    # TLS takes the descriptor away from `sock`.
    with socket.fromfd(sock.fileno(), sock.family, sock.type) as twin:
        timer = threading.Timer(seconds, shutdown_socket, [twin])
        timer.daemon = True
        timer.start()
        try:
            yield
        finally:
            timer.cancel()


def shutdown_socket(sock: socket.socket) -> None:
    with suppress(OSError):  # The connection is already closed.
        socket.socket.shutdown(sock, socket.SHUT_RDWR)
