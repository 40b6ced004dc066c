"""Connects to an S3 region, and creates buckets there."""

import contextlib
import re
import threading
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlsplit

from botocore.exceptions import ClientError

from replication.core.failure_causes import Cause
from replication.log.core.circuit_breaker import Outcome
from replication.log.errors import DestinationRefused, EventRefused
from replication.log.sending import throttling
from replication.models import ReplicationRegion
from replication.regions.agreed import pairing_keys, region_rows
from replication.regions.core.shares import Share
from replication.regions.s3_endpoints.endpoint_client import EndpointConfig, first_reachable
from replication.regions.s3_endpoints.errors import headers_of, ignoring, is_bucket_missing
from replication.regions.s3_endpoints.feature_detection import KnownCapabilities
from replication.regions.s3_endpoints.parallel_transfers import ParallelTransfers, window_of
from rs3gw.common import process_state
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.s3_client.error_responses import code_of, is_absent
from rs3gw.storage.models import Bucket

DEFAULT_REGION = "us-east-1"
BUCKET_EXISTS_CODES = frozenset({"BucketAlreadyOwnedByYou", "BucketAlreadyExists"})
LOCATION_CODES = frozenset({"IllegalLocationConstraintException", "InvalidLocationConstraint"})
BUCKETS_SAMPLED = 3
# As in s3.eu-central-2.wasabisys.com or s3-eu-west-1.amazonaws.com.
_REGION_IN_HOST = re.compile(r"\bs3[.-]([a-z]{2}-[a-z]+-\d{1,3})\.")
_creation_locks: defaultdict[str, threading.Lock] = process_state.resettable(
    defaultdict(threading.Lock)
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Connection:
    """A connection to an S3 region; `is_shared` if nodes of another region send there too."""

    region: str
    access: EndpointConfig
    client: Any
    features: KnownCapabilities
    creates_buckets: bool
    is_shared: bool = False

    @property
    def address(self) -> str:
        return self.access.endpoint

    def uploads(self) -> ParallelTransfers:
        limit = throttling.current_pacing().bytes_per_second()
        return ParallelTransfers(window_of(self.region, is_upload=True), limit)


@dataclass(frozen=True, slots=True)
class RemoteKey:
    """A key in an S3 region, and the connection that reaches it."""

    connection: Connection
    bucket: str
    key: str

    @property
    def client(self) -> Any:
        return self.connection.client

    @property
    def features(self) -> KnownCapabilities:
        return self.connection.features

    def named(self) -> dict[str, str]:
        return {"Bucket": self.bucket, "Key": self.key}


def endpoint_configs(
    region: ReplicationRegion, *, timeout_seconds: float = 0.0
) -> list[EndpointConfig]:
    """Return the settings of each endpoint; raise `SealError` if the keys cannot be decrypted."""
    access_key, secret_key = region_rows.credentials_of(region)
    return [
        EndpointConfig(
            endpoint=endpoint,
            signing_region=region.signing_region or DEFAULT_REGION,
            addressing=region.addressing,
            access_key=access_key,
            secret_key=secret_key,
            timeout_seconds=timeout_seconds,
        )
        for endpoint in region.endpoints
    ]


def connect(region: ReplicationRegion, bucket: str) -> Connection:
    """Connect to the first endpoint of a region that answers, or raise `PeerError`."""
    try:
        accesses = endpoint_configs(region)
    except Rs3gwError as error:
        raise DestinationRefused(error.message, Outcome.CONFIG_ERROR) from None
    access, client = first_reachable(accesses, bucket)
    return Connection(
        region=region.name,
        access=access,
        client=client,
        features=KnownCapabilities(client, access.endpoint),
        creates_buckets=region.creates_buckets,
        is_shared=bool(region.home or pairing_keys.partners(Share.REGIONS)),
    )


def bucket_exists(connection: Connection, name: str) -> bool:
    """Return whether a bucket exists; this needs fewer permissions than creating it again."""
    with ignoring(is_absent):
        connection.client.head_bucket(Bucket=name)
        return True
    return False


def run_with_bucket_creation[T](remote: RemoteKey, source: Bucket, attempt: Callable[[], T]) -> T:
    """Run `attempt`; if the remote bucket is missing, create it and try again.

    Raises:
        EventRefused: The bucket is missing and may not be created.
    """
    with ignoring(is_bucket_missing):
        return attempt()
    if not remote.connection.creates_buckets:
        raise EventRefused(
            f"{remote.connection.region} has no bucket {remote.bucket}. Create it there, or allow "
            "rs3gw to create buckets in that region, then retry.",
            Cause.NO_BUCKET,
        )
    # Many threads get here at once, and Amazon S3 refuses a creation while another is under way.
    lock = _creation_locks[f"{remote.connection.region}/{remote.bucket}"]
    if not lock.acquire(blocking=False):
        with lock:
            pass
        return run_with_bucket_creation(remote, source, attempt)
    try:
        create_bucket(remote.connection, remote.bucket, source)
    finally:
        lock.release()
    return attempt()


def create_bucket(connection: Connection, name: str, source: Bucket) -> None:
    """Create a remote bucket, with versioning if its source has that."""
    create_in_accepted_location(connection, name)
    if source.versioning == "Enabled":
        # An endpoint without versioning still accepts objects; the connection test warns about it.
        with contextlib.suppress(ClientError):
            connection.client.put_bucket_versioning(
                Bucket=name, VersioningConfiguration={"Status": "Enabled"}
            )


def create_in_accepted_location(connection: Connection, name: str) -> str:
    """Create a bucket in a location that the endpoint accepts; return that, "" for none.

    Raises:
        EventRefused: The endpoint accepts none of the known locations.
    """
    tried: list[str] = []
    to_try = _locations(connection)
    while to_try:
        location = to_try.pop(0)
        tried.append(location)
        wanted = {"CreateBucketConfiguration": {"LocationConstraint": location}}
        try:
            connection.client.create_bucket(Bucket=name, **(wanted if location else {}))
        except ClientError as error:
            if code_of(error) in BUCKET_EXISTS_CODES:
                return location
            if code_of(error) not in LOCATION_CODES:
                raise
            suggested = _suggested_locations(connection, error)
            to_try += [one for one in suggested if one not in (*tried, *to_try)]
        else:
            if location != connection.features.known.location:
                connection.features.learn(location=location)
            return location
    named = ", ".join(filter(None, tried)) or "none"
    raise EventRefused(
        f"{connection.address} needs a location for new buckets, and refused these: {named}. "
        f"Enter the endpoint's own region as the signing region, or create {name} there.",
        Cause.NO_BUCKET,
    )


def _locations(connection: Connection) -> list[str]:
    """Return the locations to try for a new bucket, the likeliest first; "" names none."""
    region = connection.access.signing_region
    signed = "" if region == DEFAULT_REGION else region
    known = connection.features.known.location
    return list(dict.fromkeys([signed if known is None else known, signed, ""]))


def _suggested_locations(connection: Connection, error: ClientError) -> list[str]:
    """Return the locations that an endpoint names itself, or that are in its host name."""
    in_header = headers_of(error).get("x-amz-bucket-region", "")
    suggested = [in_header, error.response["Error"].get("Region", "")]
    with contextlib.suppress(ClientError):
        for bucket in connection.client.list_buckets().get("Buckets", [])[:BUCKETS_SAMPLED]:
            answer = connection.client.get_bucket_location(Bucket=bucket["Name"])
            suggested.append(answer.get("LocationConstraint") or "")
    host = urlsplit(connection.address).hostname or ""
    in_name = _REGION_IN_HOST.search(host)
    return [*filter(None, suggested), *([in_name[1]] if in_name else [])]
