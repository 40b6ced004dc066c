"""Connecting to an S3 region, and making buckets there."""

import contextlib
import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any, TypeVar
from urllib.parse import urlsplit

from botocore.exceptions import ClientError

from replication.core.failures import Cause
from replication.log.core.circuit_breaker import Outcome
from replication.log.errors import DestinationRefused, EventRefused
from replication.models import ReplicationRegion
from replication.regions import pairing_keys, region_rows
from replication.regions.core.shared_settings import Share
from replication.regions.s3_endpoints.capabilities import KnownCapabilities
from replication.regions.s3_endpoints.endpoint import Access, first_that_answers, open_client
from replication.regions.s3_endpoints.errors import code_of, is_absent
from replication.regions.s3_endpoints.uploads import RemoteKey
from rs3gw.common.errors import Rs3gwError
from rs3gw.storage.models import Bucket

T = TypeVar("T")
DEFAULT_REGION = "us-east-1"
OURS_CODES = frozenset({"BucketAlreadyOwnedByYou", "BucketAlreadyExists"})
LOCATION_CODES = frozenset({"IllegalLocationConstraintException", "InvalidLocationConstraint"})
BUCKETS_ASKED = 3
# As in s3.eu-central-2.wasabisys.com or s3-eu-west-1.amazonaws.com.
_REGION_IN_HOST = re.compile(r"\bs3[.-]([a-z]{2}-[a-z]+-\d{1,3})\.")


@dataclass(frozen=True, slots=True, kw_only=True)
class Place:
    """A connection to an S3 region.

    Attributes:
        is_shared: Whether nodes of another region send there as well.
    """

    region: str
    access: Access
    client: Any
    knowledge: KnownCapabilities
    creates_buckets: bool
    is_shared: bool = False

    @property
    def address(self) -> str:
        return self.access.endpoint

    @property
    def signing_region(self) -> str:
        return self.access.signing_region

    def client_asking_once(self) -> Any:
        """Return a client without retries, for requests that are not idempotent."""
        return open_client(replace(self.access, attempts=1))

    def at(self, bucket: str, key: str) -> RemoteKey:
        return RemoteKey(
            client=self.client,
            knowledge=self.knowledge,
            region=self.region,
            bucket=bucket,
            key=key,
        )


def accesses_of(region: ReplicationRegion, *, timeout_seconds: float = 0.0) -> list[Access]:
    """Return the connection settings of each endpoint of a region.

    Raises:
        SealError: The credentials were sealed with another key of this node.
    """
    access_key, secret_key = region_rows.credentials_of(region)
    return [
        Access(
            endpoint=endpoint,
            signing_region=region.signing_region or "us-east-1",
            addressing=region.addressing,
            access_key=access_key,
            secret_key=secret_key,
            timeout_seconds=timeout_seconds,
        )
        for endpoint in region.endpoints
    ]


def connect(region: ReplicationRegion, bucket: str) -> Place:
    """Connect to the first endpoint of a region that answers.

    Raises:
        PeerError: No endpoint answers as it should.
    """
    try:
        accesses = accesses_of(region)
    except Rs3gwError as error:
        raise DestinationRefused(error.message, Outcome.CONFIG_ERROR) from None
    access, client = first_that_answers(accesses, bucket)
    return Place(
        region=region.name,
        access=access,
        client=client,
        knowledge=KnownCapabilities(client, access.endpoint),
        creates_buckets=region.creates_buckets,
        is_shared=bool(region.home or pairing_keys.partners(Share.REGIONS)),
    )


def is_missing(error: ClientError) -> bool:
    return code_of(error) == "NoSuchBucket"


def is_there(place: Place, name: str) -> bool:
    """Return whether a bucket exists; this needs fewer permissions than creating it again."""
    try:
        place.client.head_bucket(Bucket=name)
    except ClientError as error:
        if not is_absent(error):
            raise
        return False
    return True


def or_create(place: Place, name: str, source: Bucket, attempt: Callable[[], T]) -> T:
    """Run `attempt`; if the remote bucket is missing, create it and try again.

    If the bucket here keeps versions, the new one does too.

    Raises:
        EventRefused: The bucket is missing and may not be made.
    """
    try:
        return attempt()
    except ClientError as error:
        if not is_missing(error):
            raise
    if not place.creates_buckets:
        raise EventRefused(
            f"{place.region} has no bucket {name}. Make it there, or let the region make buckets, "
            "then retry.",
            Cause.NO_BUCKET,
        )
    create(place, name, source)
    return attempt()


def create(place: Place, name: str, source: Bucket) -> None:
    """Create a remote bucket, with versioning if its source has that."""
    make(place, name)
    if source.versioning == "Enabled":
        # An endpoint without versions still takes objects; the connection test warns about it.
        with contextlib.suppress(ClientError):
            place.client.put_bucket_versioning(
                Bucket=name, VersioningConfiguration={"Status": "Enabled"}
            )


def make(place: Place, name: str) -> str:
    """Create a bucket in a location that the endpoint accepts; return that, "" for none.

    Raises:
        EventRefused: The endpoint takes none of the locations that are known.
    """
    tried: list[str] = []
    to_try = _locations(place)
    while to_try:
        location = to_try.pop(0)
        tried.append(location)
        wanted = {"CreateBucketConfiguration": {"LocationConstraint": location}}
        try:
            place.client.create_bucket(Bucket=name, **(wanted if location else {}))
        except ClientError as error:
            if code_of(error) in OURS_CODES:
                return location
            if code_of(error) not in LOCATION_CODES:
                raise
            to_try += [
                one for one in _suggested_locations(place, error) if one not in (*tried, *to_try)
            ]
        else:
            if location != place.knowledge.now.location:
                place.knowledge.learn(location=location)
            return location
    named = ", ".join(filter(None, tried)) or "none"
    raise EventRefused(
        f"{place.address} makes buckets only in a location of its own, and takes none of those "
        f"tried: {named}. Enter the endpoint's own region as the signing region, or make {name} "
        "there.",
        Cause.NO_BUCKET,
    )


def _locations(place: Place) -> list[str]:
    """Return where a bucket can be made, the likeliest first; "" names no location."""
    signed = "" if place.signing_region == DEFAULT_REGION else place.signing_region
    known = place.knowledge.now.location
    return list(dict.fromkeys([signed if known is None else known, signed, ""]))


def _suggested_locations(place: Place, error: ClientError) -> list[str]:
    """Return the locations that an endpoint names itself, or that are in its host name."""
    headers = error.response.get("ResponseMetadata", {}).get("HTTPHeaders", {})
    suggested = [headers.get("x-amz-bucket-region", ""), error.response["Error"].get("Region", "")]
    with contextlib.suppress(ClientError):
        for bucket in place.client.list_buckets().get("Buckets", [])[:BUCKETS_ASKED]:
            answer = place.client.get_bucket_location(Bucket=bucket["Name"])
            suggested.append(answer.get("LocationConstraint") or "")
    host = urlsplit(place.address).hostname or ""
    in_name = _REGION_IN_HOST.search(host)
    return [*filter(None, suggested), *([in_name[1]] if in_name else [])]
