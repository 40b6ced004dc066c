"""Opens clients for S3 regions, which send within the bandwidth limits."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any
from urllib.parse import urlsplit

from django.conf import settings

from cluster.errors import PeerError, PeerUnreachable
from cluster.rpc.peer_threads import release_database
from replication.log.core.circuit_breaker import Outcome
from replication.log.errors import DestinationRefused
from replication.log.sending import throttling
from replication.regions import address_checks
from replication.regions.s3_endpoints.errors import ignoring, translate_errors
from rs3gw.common.database import wait_for_sync
from rs3gw.common.outgoing_proxy import proxies_for
from rs3gw.common.s3_client.client_factory import ClientOptions, Refusal, make_client
from rs3gw.common.s3_client.error_responses import is_absent

CONNECT_SECONDS = 5.0
# Attempts of boto3 itself; lanes and circuit breakers repeat requests too.
ATTEMPTS = 2
CLIENTS_MAX = 32
# Asking whether the server will take a body costs a round trip, so smaller ones just go.
EXPECT_BYTES_MIN = 4 * 2**20


@dataclass(frozen=True, slots=True, kw_only=True)
class EndpointConfig:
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


def open_client(access: EndpointConfig) -> Any:
    """Return a boto3 client for an endpoint.

    Raises:
        PeerUnreachable: Its host name cannot be resolved.
        DestinationRefused: Its address is forbidden.
    """
    url = urlsplit(access.endpoint)
    # With a proxy this machine need not know the name, and the client checks what it can.
    if not proxies_for(access.endpoint):
        address_checks.resolve_and_check_host(
            url.hostname or "", url.port or 443, called=access.endpoint
        )
    with translate_errors(access.endpoint):
        return _client(access)


@lru_cache(maxsize=CLIENTS_MAX)
def _client(access: EndpointConfig) -> Any:
    timeout_seconds = settings.RS3GW_S3_REGION_TIMEOUT_SECONDS
    options = ClientOptions(
        url=access.endpoint,
        signing_region=access.signing_region,
        addressing=access.addressing,
        access_key=access.access_key,
        secret_key=access.secret_key,
        connect_timeout_seconds=CONNECT_SECONDS,
        send_timeout_seconds=timeout_seconds,
        read_timeout_seconds=access.timeout_seconds or timeout_seconds,
        attempts=access.attempts,
        # A lane and a job may work at the same time.
        connections=2 * settings.RS3GW_S3_REGION_CONNECTIONS,
        make_error=_error_for,
        throttle=_throttled,
    )
    client = make_client(options)
    client.meta.events.register_last("before-call.s3", _before_request)
    return client


def _before_request(params: dict[str, Any], **_: object) -> None:
    if int(params["headers"].get("Content-Length", 0)) < EXPECT_BYTES_MIN:
        params["headers"].pop("Expect", None)
    wait_for_sync()
    release_database()


def _throttled(chunks: Iterable[bytes]) -> Iterator[bytes]:
    # Small pieces under a low limit keep the server from timing out.
    for piece in throttling.throttle_chunks(chunks, is_whole=True):
        release_database()
        yield piece
    release_database()


def _error_for(refusal: Refusal, message: str) -> PeerError:
    if refusal in {Refusal.NODE_UNCONFIRMED, Refusal.PROXY_FAILED}:
        return PeerUnreachable(message)
    is_address = refusal is Refusal.FORBIDDEN_ADDRESS
    return DestinationRefused(message, Outcome.CONFIG_ERROR if is_address else Outcome.FAILED)


def first_reachable(accesses: Sequence[EndpointConfig], bucket: str) -> tuple[EndpointConfig, Any]:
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
    with translate_errors(address), ignoring(is_absent):
        client.head_bucket(Bucket=bucket)
