"""Reads from MinIO's admin API, with an S3 client that has MinIO's root key.

All functions raise `PeerError` if MinIO does not answer now, and `AdminApiUnavailable` if a retry
will not help.
"""

import json
from contextlib import closing
from typing import Any
from urllib.parse import quote, unquote, urlencode

from botocore.exceptions import ClientError

from replication.regions.s3_endpoints.errors import translate_errors
from rs3gw.common.errors import Rs3gwError
from rs3gw.importing.core import minio_formats
from rs3gw.importing.core.import_plan import ListedVersion

RESPONSE_BYTES_MAX = 64 * 2**20
# To the S3 client, the API's paths are keys in a bucket whose name MinIO reserves.
_BUCKET, _FOLDER = "minio", "admin/v3/"
_BUSY = (429, 502, 503, 504)


class AdminApiUnavailable(Rs3gwError):
    """MinIO or its proxy refuses the request, or the response cannot be read."""


def read_config(client: Any, secret_key: str) -> str:
    """Return the text of `mc admin config export`, which includes environment variables."""
    try:
        return minio_formats.decrypt_with_password(_get(client, "config"), secret_key).decode()
    except ValueError:
        raise AdminApiUnavailable("MinIO's configuration has an unknown format.") from None


def read_parity(client: Any) -> int:
    """Return how many of MinIO's drives may fail, or raise `AdminApiUnavailable`."""
    try:
        return max(0, int(json.loads(_get(client, "info"))["backend"]["standardSCParity"]))
    except ValueError, LookupError, TypeError:
        raise AdminApiUnavailable("MinIO does not say how many drives may fail.") from None


def read_sizes(client: Any) -> dict[str, int]:
    """Return the bytes of each bucket, as MinIO's scanner has last counted them."""
    try:
        buckets = json.loads(_get(client, "datausageinfo"))["bucketsUsageInfo"] or {}
        return {str(name): int(usage["size"]) for name, usage in buckets.items()}
    except ValueError, LookupError, TypeError, AttributeError:
        raise AdminApiUnavailable("MinIO does not say how large its buckets are.") from None


def inspect(client: Any, bucket: str, pattern: str, prefix: str) -> dict[str, list[ListedVersion]]:
    """Return the versions of the keys whose files match a pattern, as `mc support inspect` does."""
    response = _get(client, "inspect-data", volume=bucket, file=pattern)
    try:
        return minio_formats.parse_inspect_response(response, bucket, prefix)
    except ValueError:
        raise AdminApiUnavailable("MinIO's metadata has an unknown format.") from None


def _get(client: Any, operation: str, **query: str) -> bytes:
    client.meta.events.register("before-sign.s3.GetObject", _restore_query, unique_id=__name__)
    key = _FOLDER + operation + (f"?{urlencode(query, quote_via=quote)}" if query else "")
    with translate_errors(client.meta.endpoint_url):
        try:
            response = client.get_object(Bucket=_BUCKET, Key=key)
        except ClientError as error:
            if (status := error.response["ResponseMetadata"]["HTTPStatusCode"]) in _BUSY:
                raise
            raise AdminApiUnavailable(f"MinIO's admin API responds with {status}.") from None
        with closing(response["Body"]) as body:
            data: bytes = body.read(RESPONSE_BYTES_MAX + 1)
    if len(data) > RESPONSE_BYTES_MAX:
        raise AdminApiUnavailable("The response of MinIO's admin API is too large.")
    return data


def _restore_query(request: Any, **_: Any) -> None:
    """Turn the end of the key, which boto3 has quoted, into the URL's query."""
    path, mark, query = request.url.partition("%3F")
    if mark and path.split("/", 3)[3].startswith(f"{_BUCKET}/{_FOLDER}"):
        request.url = f"{path}?{unquote(query)}"
