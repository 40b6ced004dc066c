"""Make presigned URLs (signature version 4)."""

from collections.abc import Mapping
from dataclasses import dataclass
from urllib.parse import quote

from rs3gw.s3.core import signature_v4

_DOTS = frozenset({".", ".."})


@dataclass(frozen=True, slots=True)
class Signer:
    """An access key, and the region and endpoint (`http://host:port`) that it signs for."""

    access_key_id: str
    secret_key: str
    region: str
    endpoint: str


def presigned_url(
    *,
    signer: Signer,
    method: str,
    path: str,
    amz_date: str,
    expires_seconds: int,
    query: Mapping[str, str],
) -> str:
    """Return a URL that anyone may use until it expires.

    Args:
        path: `/bucket/key`, not encoded.
        amz_date: Now, `YYYYMMDDTHHMMSSZ`.
        expires_seconds: 1 to 604,800.
        query: Further parameters, such as `versionId`.
    """
    scope = f"{amz_date[:8]}/{signer.region}/s3/aws4_request"
    pairs = {
        "X-Amz-Algorithm": signature_v4.ALGORITHM,
        "X-Amz-Credential": f"{signer.access_key_id}/{scope}",
        "X-Amz-Date": amz_date,
        "X-Amz-Expires": str(expires_seconds),
        "X-Amz-SignedHeaders": "host",
        **query,
    }
    raw_path = quote(path, safe=signature_v4.SAFE + "/")
    canonical_query = signature_v4.canonical_query(pairs.items())
    canonical = signature_v4.canonical_request(
        method=method,
        path=raw_path,
        query=canonical_query,
        headers={"host": signer.endpoint.partition("://")[2]},
        signed_headers=("host",),
        payload_hash=signature_v4.UNSIGNED_PAYLOAD,
    )
    key = signature_v4.signing_key(signer.secret_key, scope)
    signature = signature_v4.sign(key, signature_v4.string_to_sign(amz_date, scope, canonical))
    address = signer.endpoint + _protect_dot_segments(raw_path)
    return f"{address}?{canonical_query}&X-Amz-Signature={signature}"


def _protect_dot_segments(raw_path: str) -> str:
    """Return a path that browsers do not shorten.

    They resolve `.` and `..` between slashes, also encoded ones, but not between encoded slashes.
    The signature is the same for both.
    """
    if _DOTS.isdisjoint(raw_path.split("/")):
        return raw_path
    return "/" + raw_path[1:].replace("/", "%2F")
