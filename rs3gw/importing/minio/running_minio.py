"""Asks a running MinIO what its exports do not say."""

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

# For all buckets together. After that, the figures of MinIO's scanner must do.
COUNT_SECONDS_MAX = 15.0
_NOT_ANSWERED = (AdminApiUnavailable, PeerError, EventRefused)


class RunningMinio:
    def __init__(self, spec: ImportRequest, endpoint: str) -> None:
        access = EndpointConfig(
            endpoint=endpoint,
            signing_region=spec.signing_region,
            addressing="path",
            access_key=spec.access_key,
            secret_key=spec.secret_key,
        )
        self._endpoint, self._secret_key = endpoint, spec.secret_key
        self._client: Any = open_client(access)

    def bucket_names(self) -> set[str]:
        try:
            with translate_errors(self._endpoint):
                answer = self._client.list_buckets()
        except (PeerError, EventRefused) as error:
            raise ControlError(f"MinIO's buckets cannot be listed. {error.message}") from None
        if "Buckets" not in answer:
            raise ControlError(
                f"{self._endpoint} is not an S3 endpoint. Use MinIO's API port, not its console."
            )
        return {str(bucket.get("Name")) for bucket in answer["Buckets"]}

    def config(self) -> ServerConfig | None:
        with suppress(*_NOT_ANSWERED):
            return ServerConfig.parse(minio_admin_api.read_config(self._client, self._secret_key))
        return None

    def parity(self) -> int | None:
        with suppress(*_NOT_ANSWERED):
            return minio_admin_api.read_parity(self._client)
        return None

    def sizes(self, buckets: Collection[str]) -> dict[str, int]:
        """Return the bytes of all versions of each bucket; they may be too low."""
        deadline, scanned = clock.monotonic() + COUNT_SECONDS_MAX, {}
        with suppress(*_NOT_ANSWERED):
            scanned = minio_admin_api.read_sizes(self._client)
        return {name: self._count(name, deadline, scanned.get(name, 0)) for name in sorted(buckets)}

    def _count(self, bucket: str, deadline: float, scanned_bytes: int) -> int:
        size_bytes = 0
        pages = iter(self._client.get_paginator("list_object_versions").paginate(Bucket=bucket))
        with suppress(*_NOT_ANSWERED), translate_errors(self._endpoint):
            while clock.monotonic() < deadline:
                if (page := next(pages, None)) is None:
                    return size_bytes
                size_bytes += sum(row.get("Size", 0) for row in page.get("Versions", ()))
        return max(size_bytes, scanned_bytes)
