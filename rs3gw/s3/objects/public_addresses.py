"""Whether anybody may read an object, and its address then."""

from urllib.parse import quote, urlsplit

from rs3gw.common.web import proxy_headers
from rs3gw.s3 import authorization
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.operation_routing import Target
from rs3gw.s3.encryption import CUSTOMER_KIND
from rs3gw.s3.request import S3Request
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket


def is_public(bucket: Bucket, entry: Entry, scheme: str) -> bool:
    """Return whether a request without a signature, from any address, gets this version."""
    needs_key = entry.headers.encryption.get("alg") == CUSTOMER_KIND
    if entry.is_delete_marker or not entry.is_latest or needs_key:
        return False
    request = S3Request("HEAD", "", "", {}, {})
    request.operation, request.bucket = "GetObject", bucket
    request.target = Target(bucket.name, entry.key)
    request.client = proxy_headers.Client("", scheme, "")
    request.remember(entry, None)
    try:
        authorization.authorize(request, request.operation)
    except S3Error:
        return False
    return True


def address_of(bucket: Bucket, entry: Entry, endpoint: str) -> str:
    """Return the URL of a public object at an S3 endpoint; "" for any other."""
    if not is_public(bucket, entry, urlsplit(endpoint).scheme):
        return ""
    return f"{endpoint}/{bucket.name}/{path_of(entry.key)}"


def path_of(key: str) -> str:
    # Browsers would resolve a folder named `..`.
    has_dots = not {".", ".."}.isdisjoint(key.split("/"))
    return quote(key, safe="" if has_dots else "/")
