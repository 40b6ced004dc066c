"""Recognises the requests of S3 Control. Of that API, only the tags of buckets are served."""

import re
from urllib.parse import unquote

from rs3gw.s3.core.errors import S3Error

# A request needs both, so a bucket may have this name.
PATH_PREFIX = "/v20180820/"
ACCOUNT_HEADER = "x-amz-account-id"
OPERATIONS = {"GET": "ListTagsForResource", "POST": "TagResource", "DELETE": "UntagResource"}
# The actions by which S3 itself does the same.
TWIN_ACTIONS = {
    "ListTagsForResource": "s3:GetBucketTagging",
    "TagResource": "s3:PutBucketTagging",
    "UntagResource": "s3:PutBucketTagging",
}
_BUCKET_TAGS = re.compile(rf"{PATH_PREFIX}tags/arn:[a-z-]+:s3:::([\w.-]+)", re.ASCII)


def bucket_in(raw_path: str) -> str:
    """Return the bucket whose tags a path names; "" for any other path."""
    found = _BUCKET_TAGS.fullmatch(unquote(raw_path))
    return found[1] if found else ""


def resolve_operation(method: str, bucket: str) -> str:
    if not bucket or method not in OPERATIONS:
        raise S3Error(
            "NotImplemented",
            f"Of S3 Control, only {', '.join(OPERATIONS.values())} are implemented, for "
            "arn:aws:s3:::BUCKET. Nothing was done.",
        )
    return OPERATIONS[method]


def wrap_error(document: bytes) -> bytes:
    """Return an error document of S3 as the clients of S3 Control expect it."""
    return document.replace(b"<Error>", b"<ErrorResponse><Error>", 1) + b"</ErrorResponse>"
