"""boto3 clients for S3 regions, with timeouts, bandwidth limits and address checks.

boto3 may read a body more often than it sends it, for example to sign it. So bandwidth limits count
the bytes that go to the socket, headers included.

boto3 reads responses without a streamed body into memory, so their size is limited here.
"""

import io
import socket
import threading
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import cache, lru_cache
from typing import Any
from urllib.parse import urlsplit

import boto3
from botocore.awsrequest import AWSConnection
from botocore.config import Config
from botocore.exceptions import ConnectionClosedError
from django.conf import settings
from urllib3.connection import HTTPConnection, HTTPSConnection
from urllib3.connectionpool import HTTPConnectionPool, HTTPSConnectionPool
from urllib3.exceptions import HTTPError
from urllib3.response import HTTPResponse

from cluster.errors import PeerError, PeerUnreachable
from replication.log import throttling
from replication.log.core.circuit_breaker import Outcome
from replication.log.errors import DestinationRefused
from replication.regions import addresses
from replication.regions.s3_endpoints.errors import ignoring, is_absent, translated
from rs3gw.common import confirmation, trust
from rs3gw.common.allowed_addresses import refusal_of
from rs3gw.common.database import wait_for_sync

BLOCK_BYTES = 1024 * 1024
# More than a listing of a thousand keys of a kilobyte with every byte escaped.
ANSWER_BYTES_MAX = 8 * 1024 * 1024
CONNECT_SECONDS = 5.0
# Attempts of boto3 itself; lanes and circuit breakers repeat requests too.
ATTEMPTS = 2
CLIENTS_MAX = 32
_session_lock = threading.Lock()


class _PacedConnection(HTTPConnection):
    """Sends within the bandwidth limits of its thread's flow."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.blocksize = BLOCK_BYTES

    def _new_conn(self) -> socket.socket:
        """Connect, and check that the peer's address is allowed.

        The name was looked up and checked before, but DNS may answer something else the second
        time.

        Raises:
            DestinationRefused: The address is forbidden; nothing was sent.
        """
        sock = super()._new_conn()
        reason = refusal_of(str(sock.getpeername()[0]), settings.RS3GW_LOCAL_TARGETS)
        if reason:
            sock.close()
            raise DestinationRefused(
                f"Nothing is sent to {self.host}: {reason}. RS3GW_LOCAL_TARGETS can allow it.",
                Outcome.CONFIG_ERROR,
            )
        return sock

    def send(self, data: Any) -> None:
        """Send bytes in small pieces under a low limit, so that the server does not time out.

        Raises:
            Halted: The request is given up, to be made again later.
        """
        for piece in throttling.paced([data], is_whole=True):
            if self.sock is not None:
                # Without this, the short timeout for connecting would count for sending too.
                self.sock.settimeout(settings.RS3GW_S3_REGION_TIMEOUT_SECONDS)
            super().send(piece)


class _Plain(AWSConnection, _PacedConnection):  # type: ignore[misc]
    pass


class _Secure(AWSConnection, _PacedConnection, HTTPSConnection):  # type: ignore[misc]
    pass


class _PlainPool(HTTPConnectionPool):
    ConnectionCls = _Plain


class _SecurePool(HTTPSConnectionPool):
    ConnectionCls = _Secure


def _use_paced_connections(client: Any) -> None:
    # boto3 has no option for the class of its connections.
    manager = client._endpoint.http_session._manager
    manager.pool_classes_by_scheme = {"http": _PlainPool, "https": _SecurePool}


def _limit_responses(client: Any) -> None:
    """Limit the responses that a boto3 client reads into memory to `ANSWER_BYTES_MAX`."""
    session = client._endpoint.http_session
    send = session.send

    def send_bounded(request: Any) -> Any:
        is_streamed, request.stream_output = request.stream_output, True
        response = send(request)
        if not is_streamed or response.status_code >= 300:
            content = io.BytesIO(_whole(response.raw, request.url))
            response.raw = HTTPResponse(content, preload_content=False)
        return response

    session.send = send_bounded


def _whole(raw: Any, url: str) -> bytes:
    """Read a response; raise `DestinationRefused` if it is too large."""
    content = bytearray()
    try:
        for piece in raw.stream(64 * 1024):
            content += piece
            if len(content) > ANSWER_BYTES_MAX:
                raw.close()
                raise DestinationRefused(
                    f"{url.partition('?')[0]} answers with more than {ANSWER_BYTES_MAX} bytes.",
                    Outcome.FAILED,
                )
    except HTTPError as error:
        raise ConnectionClosedError(endpoint_url=url, error=error) from None
    return bytes(content)


@dataclass(frozen=True, slots=True, kw_only=True)
class Access:
    """One endpoint and how to connect to it.

    Attributes:
        endpoint: `http(s)://host` or `http(s)://host:port`.
        addressing: `path` or `virtual`: where the bucket's name is in the URL.
        timeout_seconds: Read timeout; 0 for `RS3GW_S3_REGION_TIMEOUT_SECONDS`.
    """

    endpoint: str
    signing_region: str
    addressing: str
    access_key: str = field(repr=False)
    secret_key: str = field(repr=False)
    timeout_seconds: float = 0.0
    attempts: int = ATTEMPTS


def open_client(access: Access) -> Any:
    """Return a boto3 client for an endpoint.

    Raises:
        PeerUnreachable: Its host name cannot be resolved.
        DestinationRefused: Its address is forbidden.
    """
    url = urlsplit(access.endpoint)
    addresses.allowed(url.hostname or "", url.port or 443, called=access.endpoint)
    with _session_lock, translated(access.endpoint):
        return _client(access)


# Each session parses the whole model of S3, so all clients share one. It is not thread-safe.
_session = cache(boto3.session.Session)


@lru_cache(maxsize=CLIENTS_MAX)
def _client(access: Access) -> Any:
    client = _session().client(
        "s3",
        endpoint_url=access.endpoint,
        aws_access_key_id=access.access_key,
        aws_secret_access_key=access.secret_key,
        region_name=access.signing_region,
        config=Config(
            signature_version="s3v4",
            s3={"addressing_style": access.addressing},
            connect_timeout=CONNECT_SECONDS,
            read_timeout=access.timeout_seconds or settings.RS3GW_S3_REGION_TIMEOUT_SECONDS,
            retries={"total_max_attempts": access.attempts, "mode": "standard"},
            max_pool_connections=settings.RS3GW_S3_REGION_CONNECTIONS,
            # Many servers know no checksums beyond MD5, which is always sent.
            request_checksum_calculation="when_required",
            response_checksum_validation="when_required",
            # A proxy would connect to another address than the one that was checked.
            proxies={},
        ),
    )
    trust.add_to_boto3(client)
    _use_paced_connections(client)
    _limit_responses(client)
    host = urlsplit(access.endpoint).hostname or ""

    def refuse_other_hosts(request: Any, **_: Any) -> None:
        wanted = urlsplit(request.url).hostname or ""
        if wanted != host and not wanted.endswith(f".{host}"):
            raise DestinationRefused(
                f"{access.endpoint} redirects to {wanted}. Use that endpoint instead.",
                Outcome.CONFIG_ERROR,
            )

    client.meta.events.register("before-send.s3", refuse_other_hosts)
    client.meta.events.register("before-call.s3", _require_confirmed)
    client.meta.events.register("before-call.s3", _disable_redirects)
    client.meta.events.register("before-call.s3", lambda **_: wait_for_sync())
    return client


def _require_confirmed(model: Any, **_: Any) -> None:
    """Let a restored or copied node only read."""
    if not confirmation.allows_s3_operation(model.name):
        raise PeerUnreachable(confirmation.NOTHING_SENT)


def _disable_redirects(context: dict[str, Any], **_: Any) -> None:
    """Keep boto3 from following redirects.

    Otherwise it asks the server for the bucket's region, and loops forever if the answer is a
    redirect too.
    """
    context.setdefault("s3_redirect", {})["redirected"] = True


def first_that_answers(accesses: Sequence[Access], bucket: str) -> tuple[Access, Any]:
    """Return the first usable endpoint and its client, or raise the last one's `PeerError`."""
    failure: PeerError = PeerUnreachable("The region has no endpoint.")
    for access in accesses:
        try:
            client = open_client(access)
            if len(accesses) > 1:
                ping(client, access.endpoint, bucket)
        except PeerError as error:
            failure = error
        else:
            return access, client
    raise failure


def ping(client: Any, address: str, bucket: str) -> None:
    """Send HeadBucket, the cheapest request that checks the credentials.

    Raises:
        PeerError: The endpoint does not answer, or refuses this node. A missing bucket is fine.
    """
    with translated(address), ignoring(is_absent):
        client.head_bucket(Bucket=bucket)
