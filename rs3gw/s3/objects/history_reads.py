"""Serves S3 requests to `photos--at-20261222-1000`: the bucket `photos` as it was then.

They need the permissions for versions of the real bucket.
"""

from datetime import datetime

from replication.repair import read_repair
from rs3gw.s3 import authorization
from rs3gw.s3.authorization import Target
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.request import S3Request
from rs3gw.storage import past_versions, selectors
from rs3gw.storage.core.bucket_name_rules import parse_point_in_time_name
from rs3gw.storage.errors import NoSuchKey
from rs3gw.storage.models import Bucket

_OBJECT_OPERATIONS = frozenset(
    {"GetObject", "GetObjectAcl", "GetObjectAttributes", "GetObjectTagging", "HeadObject"}
)
# Each one needs the permissions of the operation on its right.
_BUCKET_OPERATIONS = {
    "GetBucketLocation": "GetBucketLocation",
    "HeadBucket": "HeadBucket",
    "ListObjects": "ListObjectVersions",
}


def resolve_snapshot(name: str) -> tuple[Bucket, datetime] | None:
    """Return the bucket and the time that a name encodes; None for an ordinary name."""
    # Stored before 319fd02: a bucket may have such a name.
    if selectors.find_bucket(name) is not None:
        return None
    try:
        parts = parse_point_in_time_name(name)
    except ValueError:
        message = "Write a valid time in UTC, such as photos--at-20261222-1000."
        raise S3Error("InvalidBucketName", message) from None
    return parts and (selectors.get_bucket(parts[0]), parts[1])


def authorize(request: S3Request, operation: str) -> None:
    """Point a request to the real bucket and the version of that time, and check permissions."""
    snapshot = None if operation == "CreateBucket" else resolve_snapshot(request.target.bucket)
    if snapshot is None:
        authorization.authorize(request, operation)
        return
    request.bucket, request.as_of = bucket, moment = snapshot
    if operation in _OBJECT_OPERATIONS:
        target = Target(bucket, request.target.key, request.version_id)
        request.version_id = version_at(request, target, moment)
    elif operation not in _BUCKET_OPERATIONS:
        raise S3Error(
            "AccessDenied",
            f"This is a read-only view of {bucket.name}: you can list and download objects. "
            f"Send {operation} to {bucket.name}.",
        )
    authorization.authorize(request, _BUCKET_OPERATIONS.get(operation, operation))
    past_versions.validate_point_in_time(bucket, moment)


def version_at(request: S3Request, target: Target, moment: datetime) -> str:
    """Return the id of the version that a key had at a time."""
    bucket, key = target.bucket, target.key
    read_repair.prepare_read(bucket, key, is_behind=request.is_behind)
    entry = past_versions.entry_at(bucket, key, moment)
    if entry is None or target.version_id not in (None, entry.version_id):
        authorization.require_action(request, "s3:ListBucketVersions", Target(bucket, prefix=key))
        past_versions.validate_point_in_time(bucket, moment)
        raise NoSuchKey
    return entry.version_id
