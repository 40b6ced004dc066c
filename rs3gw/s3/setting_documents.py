"""The settings of a bucket as S3's documents, for the admin and the REST API.

They go through the S3 operations, in the name of the bucket's owner, so the same checks apply.
"""

import io
import json

from rs3gw.s3 import bucket_settings
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.lifecycle.operations import MINIMUM_HEADER
from rs3gw.s3.operations import OPERATIONS
from rs3gw.s3.request import ANONYMOUS, S3Request
from rs3gw.storage.models import Bucket

# The query parameter of each setting in S3.
PARAMETERS = {
    "versioning": "versioning",
    "lifecycle": "lifecycle",
    "object_lock": "object-lock",
    "encryption": "encryption",
    "public_access_block": "publicAccessBlock",
    "policy": "policy",
    "acl": "acl",
    "ownership": "ownershipControls",
    "cors": "cors",
    "tagging": "tagging",
    "logging": "logging",
    "notification": "notification",
}
_PERMANENT = {
    "versioning": "Versioning can be suspended, but not removed.",
    "object_lock": "Object Lock cannot be turned off.",
    "acl": "A bucket always has an access control list. Remove its grants instead.",
}


def read(bucket: Bucket, name: str) -> str:
    """Return the document of a setting; "" if it is not set."""
    is_set = name in bucket_settings.of(bucket).texts or name == "acl"
    return _call("GET", bucket, name) if is_set else ""


def write(bucket: Bucket, name: str, document: str, *, author: str) -> None:
    """Set a setting on every node; an empty document removes it."""
    if not document and name in _PERMANENT:
        raise S3Error("InvalidRequest", _PERMANENT[name])
    if not document and name == "logging":
        document = "<BucketLoggingStatus/>"
    if not document and name == "notification":
        document = "<NotificationConfiguration/>"
    _call("PUT" if document else "DELETE", bucket, name, document.encode(), author)


def _call(method: str, bucket: Bucket, name: str, body: bytes = b"", author: str = "") -> str:
    headers = {"content-length": str(len(body))}
    if name == "lifecycle" and (former := bucket_settings.of(bucket).texts.get(name)):
        headers[MINIMUM_HEADER] = json.loads(former)["minimum"]
    environ = {"wsgi.input": io.BytesIO(body)}
    request = S3Request(method, f"/{bucket.name}", PARAMETERS[name], headers, environ)
    owner = bucket.owner
    request.caller = ANONYMOUS._replace(access_key_id=author, user_id=owner, owner=owner)
    answer = OPERATIONS[request.operation](request)
    return getattr(answer, "content", b"").decode()
