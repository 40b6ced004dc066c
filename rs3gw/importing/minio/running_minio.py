"""Asks a running MinIO for the facts that its export files lack.

To import a running MinIO, the operator supplies MinIO's export files, which have the bucket
settings and the users. The import (`services.run_import`) also needs the present buckets and their
sizes, the server's configuration, and how many drives may fail. These come from MinIO's S3 API and
its admin API. The admin API may be unreachable, so the import can do without its answers.
"""

from collections.abc import Collection
from contextlib import suppress
from typing import Any

from cluster.errors import PeerError
from replication.log.errors import ControlError, EventRefused
from replication.regions.s3_endpoints.endpoint_client import EndpointConfig, open_client
from replication.regions.s3_endpoints.errors import translate_errors
from rs3gw.common import clock
from rs3gw.importing.minio.core.server_config import ServerConfig
from rs3gw.importing.minio.import_request import ImportRequest
from rs3gw.importing.s3_source import minio_admin_api
from rs3gw.importing.s3_source.minio_admin_api import AdminApiUnavailable

# How long `sizes` may list objects, for all buckets together. For the buckets that remain, it uses
# the possibly outdated figures of MinIO's background scanner.
COUNT_SECONDS_MAX = 15.0
# The errors of a request without a useful answer. `translate_errors` turns boto3's errors into
# `PeerError` (MinIO accepts no requests now) and `EventRefused` (MinIO refuses this request).
_NOT_ANSWERED = (AdminApiUnavailable, PeerError, EventRefused)


class RunningMinio:
    """A client of the S3 API and the admin API of one MinIO.

    Args:
        spec: The operator's request for the import, which has the credentials for MinIO.
        endpoint: MinIO's URL.
    """

    def __init__(self, spec: ImportRequest, endpoint: str) -> None:
        access = EndpointConfig(
            endpoint=endpoint,
            signing_region=spec.signing_region,
            addressing="path",
            access_key=spec.access_key,
            secret_key=spec.secret_key,
        )
        self._endpoint, self._secret_key = endpoint, spec.secret_key
        # This is a boto3 S3 client. The requests to the admin API use it too.
        self._client: Any = open_client(access)

    def bucket_names(self) -> set[str]:
        """Return the names of MinIO's buckets, or raise `ControlError` if they cannot be listed."""
        try:
            with translate_errors(self._endpoint):
                answer = self._client.list_buckets()
        except (PeerError, EventRefused) as error:
            raise ControlError(f"MinIO's buckets cannot be listed. {error.message}") from None
        # A web server that is no S3 endpoint can answer with success, but without this field.
        if "Buckets" not in answer:
            raise ControlError(
                f"{self._endpoint} is not an S3 endpoint. Use MinIO's API port, not its console."
            )
        return {str(bucket.get("Name")) for bucket in answer["Buckets"]}

    def config(self) -> ServerConfig | None:
        """Return the server's configuration, or None if the admin API does not give it."""
        with suppress(*_NOT_ANSWERED):
            # MinIO encrypts this answer with the caller's secret key.
            return ServerConfig.parse(minio_admin_api.read_config(self._client, self._secret_key))
        return None

    def parity(self) -> int | None:
        """Return how many of MinIO's drives may fail, or None if the admin API does not say."""
        with suppress(*_NOT_ANSWERED):
            return minio_admin_api.read_parity(self._client)
        return None

    def sizes(self, buckets: Collection[str]) -> dict[str, int]:
        """Return the total bytes of all versions in each bucket.

        A size may be too low if the bucket could not be listed completely in time.
        """
        # All buckets share this one deadline.
        deadline = clock.monotonic() + COUNT_SECONDS_MAX
        scanner_sizes = {}
        with suppress(*_NOT_ANSWERED):
            scanner_sizes = minio_admin_api.read_sizes(self._client)
        return {
            bucket: self._size_of(bucket, deadline, scanner_sizes.get(bucket, 0))
            for bucket in sorted(buckets)
        }

    def _size_of(self, bucket: str, deadline: float, scanned_bytes: int) -> int:
        """Add up the sizes of a bucket's versions by listing them.

        If the listing fails or passes the deadline, return the larger of the sum so far and
        `scanned_bytes`, which is the figure of MinIO's scanner.
        """
        size_bytes = 0
        pages = iter(self._client.get_paginator("list_object_versions").paginate(Bucket=bucket))
        with suppress(*_NOT_ANSWERED), translate_errors(self._endpoint):
            while clock.monotonic() < deadline:
                page = next(pages, None)
                if page is None:
                    # The listing is complete, so the sum is exact.
                    return size_bytes
                size_bytes += sum(version.get("Size", 0) for version in page.get("Versions", ()))
        return max(size_bytes, scanned_bytes)
