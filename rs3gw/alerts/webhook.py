"""Posts to a webhook, with time limits and only to allowed addresses."""

import http.client
import re
import socket
import ssl
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from typing import Any, NamedTuple
from urllib.parse import unquote, urlsplit

from django.conf import settings

from rs3gw.alerts import server_route
from rs3gw.alerts.core import service_answers
from rs3gw.alerts.core.alert_message import signature
from rs3gw.alerts.core.service_formats import JSON
from rs3gw.alerts.errors import ChannelError
from rs3gw.common import clock, trusted_authorities
from rs3gw.common.connection_errors import failure_reason, printable
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.outgoing_proxy import PROXY_STATUSES

REQUEST_SECONDS_MAX = 10.0
ANSWER_BYTES_MAX = 8192
WEB_PAGE = "a web page"


class Answer(NamedTuple):
    """What a receiver has said. `text` is one short line without secrets, or `WEB_PAGE`."""

    host: str
    status: int
    text: str

    def __str__(self) -> str:
        return f"{self.host} answered with status {self.status}{self.text and ': '}{self.text}."


def signed_headers(secret: str, body: bytes) -> dict[str, str]:
    time = str(int(clock.now()))
    return {
        "Content-Type": "application/json",
        "User-Agent": f"rs3gw/{settings.RS3GW_VERSION}",
        "X-Rs3gw-Webhook-Time": time,
        "X-Rs3gw-Webhook-Signature": signature(secret, time, body),
    }


def post(
    url: str,
    secret: str,
    body: bytes,
    headers: Mapping[str, str] | None = None,
    format_name: str = JSON,
) -> Answer:
    """Send a document, and raise `ChannelError` unless it is taken. Errors name only the host."""
    parts = urlsplit(url)
    host, is_secure = parts.hostname or "", parts.scheme == "https"
    port = parts.port or (443 if is_secure else 80)
    target = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
    headers = {"Connection": "close", **signed_headers(secret, body), **(headers or {})}
    try:
        with (
            connect(host, port, is_secure=is_secure) as connection,
            connection.exchange("POST", target, body, headers) as response,
        ):
            text = _read_text(response)
    except Rs3gwError as error:
        raise ChannelError(error.message) from None
    except (OSError, http.client.HTTPException, UnicodeError) as error:
        raise ChannelError(f"{host} did not accept the message: {failure_reason(error)}.") from None
    answer = Answer(host, response.status, printable(_without_secrets(text, target, headers)))
    if 300 <= answer.status < 400:
        raise ChannelError(f"{host} redirects to another address. Enter that one instead.")
    if answer.status >= 300 or service_answers.reports_failure(
        text, url=url, format_name=format_name
    ):
        header = response.getheader("Retry-After", "")
        wait_seconds = service_answers.retry_after_seconds(header, text, clock.now())
        raise ChannelError(str(answer), retry_after_seconds=wait_seconds)
    return answer


def _read_text(response: http.client.HTTPResponse) -> str:
    try:
        text = response.read(ANSWER_BYTES_MAX).decode(errors="replace")
    except OSError, http.client.HTTPException:
        return ""  # The status has decided already.
    return WEB_PAGE if re.match(r"\s*<(!doctype html|html)", text, re.IGNORECASE) else text


def _without_secrets(text: str, target: str, headers: Mapping[str, str]) -> str:
    """Hide the parts of the address that an answer repeats: every login can read errors."""
    values = re.sub(r"[?&][^=&]*=", " ", f"{target} {headers.get('Authorization', '')}")
    words = set(re.findall(r"[\w%-]{5,}", f"{values} {unquote(values)}"))
    for word in sorted(words, key=len, reverse=True):
        text = text.replace(word, "***")
    return text


class Connection(http.client.HTTPConnection):
    """A connection along a route. It ends with `stack`, or after `REQUEST_SECONDS_MAX`."""

    # The base class would connect again without a check of the address.
    auto_open = 0

    def __init__(self, route: server_route.Route, stack: ExitStack) -> None:
        super().__init__(route.host, route.port)
        self.default_port = 443 if route.is_secure else 80
        self._route, self._stack = route, stack
        stack.callback(self.close)
        sock, is_proxy = route.open()
        self._talks_to_proxy = is_proxy and not route.is_secure
        self._use(sock)

    def _use(self, sock: socket.socket) -> None:
        self._stack.enter_context(sock)
        self._stack.enter_context(server_route.time_limit(sock, REQUEST_SECONDS_MAX))
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.sock = _with_tls(sock, self.host) if self._route.is_secure else sock

    def exchange(
        self, method: str, target: str, body: bytes | None, headers: Mapping[str, str]
    ) -> http.client.HTTPResponse:
        """Send a request. What the proxy does not pass on is sent directly, if that works."""
        if self._talks_to_proxy:
            url = f"http://{self._route.authority}{target}"
            self.request(method, url, body, {**headers, **self._route.proxy_headers})
            response = self.getresponse()
            if response.status not in PROXY_STATUSES:
                return response
            if not (direct := self._route.open_past_proxy(f"it answers {response.status}")):
                return response
            response.close()
            self.close()
            self._talks_to_proxy = False
            self._use(direct)
        self.request(method, target, body, headers)
        return self.getresponse()


def _with_tls(sock: socket.socket, host: str) -> Any:
    context = trusted_authorities.client_ssl_context()
    if not isinstance(sock, ssl.SSLSocket):
        return context.wrap_socket(sock, server_hostname=host)
    # The standard library has no TLS inside the TLS to a proxy.
    from urllib3.util.ssltransport import SSLTransport

    return SSLTransport(sock, context, host)


@contextmanager
def connect(host: str, port: int, *, is_secure: bool) -> Iterator[Connection]:
    with ExitStack() as stack:
        yield Connection(server_route.find(host, port, is_secure=is_secure), stack)
