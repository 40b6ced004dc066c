"""Signature version 2, in presigned URLs only.

boto3, the AWS command line, s3fs and s3cmd make such URLs unless they are configured otherwise. The
Authorization header of version 2 is always refused.
"""

import base64
import hmac
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from rs3gw.s3.core import signature_v4
from rs3gw.s3.core.errors import S3Error

ALGORITHM = "AWS"
KEY_PARAMETER = "AWSAccessKeyId"
# Only these query parameters are signed; anyone may change the others.
SIGNED_PARAMETERS = frozenset(
    {
        "accelerate", "acl", "analytics", "cors", "defaultObjectAcl", "delete", "inventory",
        "lifecycle", "location", "logging", "metrics", "notification", "object-lock", "partNumber",
        "policy", "replication", "requestPayment", "response-cache-control",
        "response-content-disposition", "response-content-encoding", "response-content-language",
        "response-content-type", "response-expires", "restore", "select", "select-type",
        "storageClass", "tagging", "torrent", "uploadId", "uploads", "versionId", "versioning",
        "versions", "website",
    }
)  # fmt: skip
# Headers that may be in the URL, besides all `x-amz-` headers.
HEADERS_IN_URLS = frozenset(
    {
        "cache-control", "content-disposition", "content-encoding", "content-language",
        "content-md5", "content-type",
    }
)  # fmt: skip
# Added by proxies on the way.
_NOT_SIGNED = frozenset({"x-amz-cf-id"})
_SECONDS = re.compile(r"[0-9]{1,12}")
_BUCKET_PATH = re.compile(r"/[^/]+/?")


@dataclass(frozen=True, slots=True)
class SignatureParams:
    """A URL's unverified access key, signature (Base64 of an HMAC-SHA1) and expiry."""

    access_key_id: str
    signature: str
    expires: str


def parse_query_signature(query: Mapping[str, str]) -> SignatureParams:
    access_key_id, signature = query.get(KEY_PARAMETER, ""), query.get("Signature", "")
    expires = query.get("Expires", "")
    if not (access_key_id and signature and expires):
        raise S3Error(
            "AccessDenied",
            "Query-string authentication requires the Signature, Expires and AWSAccessKeyId "
            "parameters",
        )
    if not _SECONDS.fullmatch(expires):
        message = f"Invalid date (should be seconds since epoch): {expires[:40]}"
        raise S3Error("AccessDenied", message)
    # An unencoded plus arrives as a space.
    return SignatureParams(access_key_id, signature.replace(" ", "+"), expires)


def check_time(claim: SignatureParams, now: float) -> None:
    if now >= int(claim.expires):
        raise signature_v4.expired_error(int(claim.expires), now)


def strings_to_sign(
    *,
    method: str,
    path: str,
    pairs: Iterable[tuple[str, str]],
    headers: Mapping[str, str],
    expires: str,
) -> Sequence[str]:
    """Return the texts that may have been signed for a request, the likeliest first.

    Clients and proxies encode paths differently, and sign a bucket with or without a final slash.

    Args:
        path: `/bucket/key`, encoded as it was sent.
        headers: Values by lower-case name, also those in the URL.
    """
    lines = [method, headers.get("content-md5", ""), headers.get("content-type", ""), expires]
    lines += [
        f"{name}:{value.strip()}"
        for name, value in sorted(headers.items())
        if name.startswith("x-amz-") and name not in _NOT_SIGNED
    ]
    signed = sorted((pair for pair in pairs if pair[0] in SIGNED_PARAMETERS), key=lambda p: p[0])
    query = "&".join(f"{name}={value}" if value else name for name, value in signed)
    paths = dict.fromkeys((path, signature_v4.canonical_path(path)))
    if _BUCKET_PATH.fullmatch(path):
        paths[path[:-1] if path.endswith("/") else path + "/"] = None
    return ["\n".join([*lines, f"{form}?{query}" if query else form]) for form in paths]


def sign(secret: str, text: str) -> str:
    digest = hmac.digest(secret.encode(), text.encode("utf-8", "surrogateescape"), "sha1")
    return base64.b64encode(digest).decode()
