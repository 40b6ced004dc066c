"""Makes boto3 clients with timeouts, address checks and a limit on the size of responses."""

import base64
import copy
import hashlib
import io
import socket
import threading
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, field
from enum import Enum, auto
from functools import cache, partial
from typing import Any
from urllib.parse import urlsplit

import boto3
from botocore.awsrequest import AWSConnection
from botocore.config import Config
from botocore.exceptions import ConnectionClosedError, HTTPClientError, ProxyConnectionError
from botocore.httpsession import ProxyConfiguration
from django.conf import settings
from urllib3.connection import HTTPConnection, HTTPSConnection
from urllib3.connectionpool import HTTPConnectionPool, HTTPSConnectionPool
from urllib3.exceptions import HTTPError
from urllib3.response import HTTPResponse

from rs3gw.common import connection_guard, node_confirmation, trusted_authorities
from rs3gw.common.allowed_addresses import refusal_reason
from rs3gw.common.connection_errors import failure_reason
from rs3gw.common.outgoing_proxy import proxies_for
from rs3gw.common.s3_client.proxy_first import ProxyFirst

BLOCK_BYTES = 1024 * 1024
# More than a listing of a thousand keys of a kilobyte with every byte escaped.
RESPONSE_BYTES_MAX = 8 * 1024 * 1024
# Each session parses the whole model of S3, so all clients share one. It is not thread-safe.
_session = cache(boto3.session.Session)
_session_lock = threading.Lock()


class Refusal(Enum):
    """Why the client itself ends a request."""

    FORBIDDEN_ADDRESS = auto()
    RESPONSE_TOO_LARGE = auto()
    PROXY_FAILED = auto()
    # A restored or copied node may only read.
    NODE_UNCONFIRMED = auto()


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientOptions:
    """How to connect to an S3 server.

    Attributes:
        url: `http(s)://host` or `http(s)://host:port`; "" for Amazon's in `signing_region`.
        addressing: `path`, `virtual` or `auto`: where the bucket's name is in the URL.
        attempts: How often boto3 sends a request before it gives up.
        make_error: Returns the exception for a refusal and its message.
        also_allowed: Kinds of addresses that are allowed besides those in RS3GW_LOCAL_TARGETS.
        trusts_proxy: Whether the environment's proxy is always used, without a check of the
            address. Only for a URL from the node's own settings; others follow `outgoing_proxy`.
        corrects_region: Whether a request is repeated once for the region that the server names.
        signs_payload: Whether the hash of a body is signed over HTTPS too.
        throttle: Splits the bytes for the socket into pieces, and delays them. boto3 may read a
            body more often than it sends it, so a bandwidth limit cannot count at the body.
    """

    url: str
    signing_region: str
    addressing: str
    access_key: str = field(repr=False)
    secret_key: str = field(repr=False)
    connect_timeout_seconds: float
    send_timeout_seconds: float
    read_timeout_seconds: float
    attempts: int
    connections: int
    make_error: Callable[[Refusal, str], Exception]
    also_allowed: Collection[str] = ()
    trusts_proxy: bool = False
    corrects_region: bool = False
    signs_payload: bool = False
    throttle: Callable[[Iterable[bytes]], Iterable[bytes]] = iter


def make_client(options: ClientOptions) -> Any:
    """Return a new boto3 client for S3."""
    url = options.url or f"https://s3.{options.signing_region}.amazonaws.com"
    proxies = None if options.trusts_proxy else proxies_for(url)
    config = Config(
        signature_version="s3v4",
        s3={"addressing_style": options.addressing}
        | ({"payload_signing_enabled": True} if options.signs_payload else {}),
        connect_timeout=options.connect_timeout_seconds,
        read_timeout=options.read_timeout_seconds,
        retries={"total_max_attempts": options.attempts, "mode": "standard"},
        max_pool_connections=options.connections,
        # Many servers know no checksums beyond MD5.
        request_checksum_calculation="when_required",
        response_checksum_validation="when_required",
        proxies=proxies,
    )
    with _session_lock:
        client = _session().client(
            "s3",
            endpoint_url=options.url or None,
            aws_access_key_id=options.access_key,
            aws_secret_access_key=options.secret_key,
            region_name=options.signing_region,
            config=config,
        )
    trusted_authorities.add_to_boto3(client)
    # boto3 has no options for the class of its connections, or for the size of responses.
    session = client._endpoint.http_session
    session._manager.pool_classes_by_scheme = session._pool_classes_by_scheme = {
        "http": partial(_PlainPool, options=options),
        "https": partial(_SecurePool, options=options),
    }
    if proxies:
        direct = copy.copy(session)
        direct._proxy_config = ProxyConfiguration()
        session.send = ProxyFirst(session.send, direct.send).send
    session.send = partial(_send, options, session.send)
    events = client.meta.events
    events.register("before-call.s3", partial(_require_confirmed_node, options))
    for upload in ("PutObject", "UploadPart"):
        events.register(f"before-call.s3.{upload}", _add_missing_checksum)
    # boto3 asks for a bucket's region with HeadBucket, endlessly if that is redirected too.
    never_redirected = "s3.HeadBucket" if options.corrects_region else "s3"
    events.register(f"before-call.{never_redirected}", _disable_redirects)
    if options.url:
        events.register("before-send.s3", partial(_refuse_other_hosts, options))
    return client


class _ForbiddenAddress(Exception):
    pass


class _CheckedConnection(HTTPConnection):
    def __init__(self, *args: Any, options: ClientOptions, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._options = options
        self.blocksize = BLOCK_BYTES

    def _new_conn(self) -> socket.socket:
        """Connect, and check the address: DNS may give another one at each lookup."""
        # `_require_confirmed_node` refuses all but reads.
        with connection_guard.only_reading():
            sock = super()._new_conn()
        allowed = [*settings.RS3GW_LOCAL_TARGETS, *self._options.also_allowed]
        host, addresses = self.host, [str(sock.getpeername()[0])]
        if self.proxy:
            # The operator has chosen the proxy, so the check is for the server behind it.
            host = urlsplit(self._options.url).hostname or ""
            addresses = [] if self._options.trusts_proxy else _known_addresses(host)
        for address in addresses:
            if reason := refusal_reason(address, allowed):
                sock.close()
                raise _ForbiddenAddress(
                    f"Nothing is sent to {host}: {reason}. RS3GW_LOCAL_TARGETS can allow it."
                )
        return sock

    def send(self, data: Any) -> None:
        for piece in self._options.throttle([data]):
            if self.sock is not None:
                # Without this, the short timeout for connecting would count for sending too.
                self.sock.settimeout(self._options.send_timeout_seconds)
            super().send(piece)


class _PlainConnection(AWSConnection, _CheckedConnection):  # type: ignore[misc]
    pass


class _SecureConnection(AWSConnection, _CheckedConnection, HTTPSConnection):  # type: ignore[misc]
    pass


class _PlainPool(HTTPConnectionPool):
    ConnectionCls = _PlainConnection


class _SecurePool(HTTPSConnectionPool):
    ConnectionCls = _SecureConnection


def _known_addresses(host: str) -> list[str]:
    """Return the addresses of a host; none if only the proxy can resolve its name."""
    try:
        return [str(entry[4][0]) for entry in socket.getaddrinfo(host, 0, type=socket.SOCK_STREAM)]
    except OSError, UnicodeError:
        return []


def _send(options: ClientOptions, send: Callable[[Any], Any], request: Any) -> Any:
    """Send a request. Unless its response is streamed, read that up to `RESPONSE_BYTES_MAX`."""
    is_streamed, request.stream_output = request.stream_output, True
    try:
        response = send(request)
    except ProxyConnectionError as error:
        if options.trusts_proxy:
            raise
        url, cause = urlsplit(request.url), error.kwargs["error"]
        raise options.make_error(
            Refusal.PROXY_FAILED,
            f"{url.hostname} cannot be reached through the proxy in {url.scheme.upper()}_PROXY: "
            f"{failure_reason(cause.original_error)}.",
        ) from None
    except HTTPClientError as error:
        if isinstance(cause := error.kwargs.get("error"), _ForbiddenAddress):
            raise options.make_error(Refusal.FORBIDDEN_ADDRESS, str(cause)) from None
        raise
    if not is_streamed or response.status_code >= 300:
        content = _read_bounded(options, response.raw, request.url)
        response.raw = HTTPResponse(io.BytesIO(content), preload_content=False)
    return response


def _read_bounded(options: ClientOptions, raw: Any, url: str) -> bytes:
    content = bytearray()
    try:
        for piece in raw.stream(64 * 1024):
            content += piece
            if len(content) > RESPONSE_BYTES_MAX:
                raw.close()
                raise options.make_error(
                    Refusal.RESPONSE_TOO_LARGE,
                    f"{url.partition('?')[0]} answers with more than {RESPONSE_BYTES_MAX} bytes.",
                )
    except HTTPError as error:
        raise ConnectionClosedError(endpoint_url=url, error=error) from None
    return bytes(content)


def _add_missing_checksum(params: dict[str, Any], **_: Any) -> None:
    """Amazon S3 and Backblaze B2 refuse a body without a checksum if the bucket locks it."""
    headers, body = params["headers"], params["body"]
    checksums = ("content-md5", "x-amz-checksum-", "x-amz-sdk-checksum-")
    if any(name.lower().startswith(checksums) for name in headers):
        return
    md5 = hashlib.md5(usedforsecurity=False)
    if hasattr(body, "read"):
        start = body.tell()
        while block := body.read(BLOCK_BYTES):
            md5.update(block)
        body.seek(start)
    else:
        md5.update(body)
    headers["Content-MD5"] = base64.b64encode(md5.digest()).decode()


def _require_confirmed_node(options: ClientOptions, model: Any, **_: Any) -> None:
    if not node_confirmation.allows_s3_operation(model.name):
        raise options.make_error(Refusal.NODE_UNCONFIRMED, node_confirmation.why_nothing_is_sent())


def _disable_redirects(context: dict[str, Any], **_: Any) -> None:
    context.setdefault("s3_redirect", {})["redirected"] = True


def _refuse_other_hosts(options: ClientOptions, request: Any, **_: Any) -> None:
    host, wanted = urlsplit(options.url).hostname or "", urlsplit(request.url).hostname or ""
    if wanted != host and not wanted.endswith(f".{host}"):
        raise options.make_error(
            Refusal.FORBIDDEN_ADDRESS,
            f"{options.url} redirects to {wanted}. Use that endpoint instead.",
        )
