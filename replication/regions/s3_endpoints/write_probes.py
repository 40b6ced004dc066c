"""Tests that a bucket at an S3 endpoint takes writes, and leaves nothing there."""

import contextlib
import secrets
from bisect import bisect_left
from typing import Any

from botocore.exceptions import ClientError

from cluster.errors import PeerUnreachable
from replication.regions.s3_endpoints.errors import ignoring, is_refusal
from replication.regions.s3_endpoints.reader import md5_of, sha256_of
from rs3gw.common.s3_client.error_responses import status_of
from rs3gw.common.s3_client.multipart_upload import MultipartUpload, Response
from rs3gw.common.s3_client.object_versions import is_delete_refused

CANARY_KEY = "rs3gw-canary"


def write_and_delete(client: Any, bucket: str, data: bytes) -> bool:
    """Write an object, read it back and delete it; return False if the bucket keeps it."""
    named = _new_location(bucket)
    version_id = client.put_object(**named, Body=data).get("VersionId")
    try:
        read_back = client.get_object(**named)["Body"].read(len(data) + 1)
    finally:
        is_deleted = _delete(client, named, version_id)
    if read_back != data:
        raise PeerUnreachable("The test object came back with different data.")
    return is_deleted


def _delete(client: Any, named: dict[str, str], version_id: str | None) -> bool:
    with ignoring(is_delete_refused):
        # With versioning, a plain delete would leave the version and a delete marker.
        client.delete_object(**named, **({"VersionId": version_id} if version_id else {}))
        return True
    # A delete marker at least keeps it out of listings and imports.
    with contextlib.suppress(ClientError):
        client.delete_object(**named)
    return False


def may_abort_uploads(client: Any, bucket: str) -> bool:
    """Return whether the access key may abort uploads, by trying one that does not exist."""
    try:
        MultipartUpload(client, _new_location(bucket), secrets.token_hex(16)).abort()
    except ClientError as error:
        return status_of(error) != 403
    return True


def write_and_abort(client: Any, bucket: str, data: bytes, **arguments: str) -> Response:
    """Upload a part and abort: that needs the rights of a write, but makes no object to lock.

    `arguments` are those of CreateMultipartUpload. Returns both responses as one.
    """
    location = _new_location(bucket)
    begun = client.create_multipart_upload(**location, **arguments)
    upload = MultipartUpload(client, location, str(begun["UploadId"]))
    sha256 = sha256_of(data) if "ChecksumAlgorithm" in arguments else ""
    try:
        return {**begun, **upload.put_part(1, data, md5=md5_of(data), sha256=sha256)}
    finally:
        with ignoring(is_delete_refused):
            upload.abort()


def highest_part_number(client: Any, bucket: str, wanted: int) -> int:
    """Return the highest part number up to `wanted` that the endpoint takes; 0 if it takes none."""
    upload, data = MultipartUpload.begin(client, _new_location(bucket)), b"part"

    def is_refused(number: int) -> bool:
        with ignoring(is_refusal):
            upload.put_part(number, data, md5=md5_of(data))
            return False
        return True

    try:
        return bisect_left(range(1, wanted), True, key=is_refused) if is_refused(wanted) else wanted
    finally:
        with ignoring(is_delete_refused):
            upload.abort()


def _new_location(bucket: str) -> dict[str, str]:
    return {"Bucket": bucket, "Key": f"{CANARY_KEY}/{secrets.token_hex(8)}"}
