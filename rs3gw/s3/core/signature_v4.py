"""Signature version 4: parsing, the canonical request, and signing.

Paths are taken as they were sent: S3, unlike other services, does not normalise them.
"""

import hashlib
import hmac
import re
from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from functools import lru_cache, partial
from typing import NamedTuple
from urllib.parse import quote, unquote_to_bytes

from rs3gw.s3.core.errors import S3Error

ALGORITHM = "AWS4-HMAC-SHA256"
SERVICE = "s3"
UNSIGNED_PAYLOAD = "UNSIGNED-PAYLOAD"
SKEW_SECONDS_MAX = 900
EXPIRES_SECONDS_MAX = 604_800
EMPTY_SHA256 = hashlib.sha256(b"").hexdigest()
SAFE = "-_.~"
REGION_HEADER = "x-amz-bucket-region"
# These are in the signed text anyway, or are added by proxies.
_NEED_NO_SIGNATURE = frozenset({"x-amz-cf-id", "x-amz-content-sha256", "x-amz-date"})
# Servers drop these when they are empty, but they may have been signed.
_MAY_BE_EMPTY = frozenset({"content-length", "content-type"})
# Proxies drop these because they concern one connection, but some clients sign them.
_HOP_BY_HOP = {"connection": "keep-alive", "expect": "100-continue", "transfer-encoding": "chunked"}
_AMZ_DATE = re.compile(r"[0-9]{8}T[0-9]{6}Z")
# It may be empty; the error then names the right region.
_REGION = re.compile(r"[A-Za-z0-9._-]{0,64}")
_SECONDS = re.compile(r"-?[0-9]{1,18}")
_SPACES = re.compile(r" +")
_PLAIN_PATH = re.compile(r"[A-Za-z0-9/._~-]+")
_HEADER = re.compile(
    r"AWS4-HMAC-SHA256\s+Credential=([^,\s]+)\s*,\s*SignedHeaders=([^,\s]+)\s*,\s*"
    r"Signature=([0-9a-f]{64})\s*"
)


class SignatureParams(NamedTuple):
    """The unverified signature of a request: its access key, scope, headers and time.

    Attributes:
        scope: `date/region/service/aws4_request`.
        amz_date: Time of signing, `YYYYMMDDTHHMMSSZ`.
        expires_seconds: Lifetime of a presigned URL; None for a signed header.
    """

    access_key_id: str
    scope: str
    signed_headers: tuple[str, ...]
    signature: str
    amz_date: str
    expires_seconds: int | None = None

    def is_presigned(self) -> bool:
        return self.expires_seconds is not None


def parse_query(query: str) -> list[tuple[str, str]]:
    pairs = []
    for piece in query.split("&") if query else ():
        name, _, value = piece.partition("=")
        is_plain = "%" not in piece and "+" not in piece
        pairs.append((name, value) if is_plain else (_decode(name), _decode(value)))
    return pairs


def _decode(text: str) -> str:
    return unquote_to_bytes(text.replace("+", "%20")).decode("utf-8", "surrogateescape")


def _request_date(headers: Mapping[str, str]) -> str:
    text = headers.get("x-amz-date") or headers.get("date", "")
    if _AMZ_DATE.fullmatch(text):
        return text
    try:
        date = parsedate_to_datetime(text)
        # A date with the zone -0000 has no tzinfo, and is UTC.
        date = date.astimezone(UTC) if date.tzinfo else date
        return date.strftime("%Y%m%dT%H%M%SZ")
    except TypeError, ValueError, OverflowError:
        raise S3Error(
            "AccessDenied", "AWS authentication requires a valid Date or x-amz-date header"
        ) from None


def parse_header_signature(headers: Mapping[str, str]) -> SignatureParams:
    authorization, amz_date = headers["authorization"], headers.get("x-amz-date", "")
    if not _AMZ_DATE.fullmatch(amz_date):
        amz_date = _request_date(headers)
    if authorization.startswith("AWS4-ECDSA"):
        raise S3Error("NotImplemented", "Sign with AWS4-HMAC-SHA256: ECDSA is not supported.")
    match = _HEADER.fullmatch(authorization.strip())
    if not match:
        raise S3Error(
            "AuthorizationHeaderMalformed",
            "The authorization header is not a signature of version 4 (AWS4-HMAC-SHA256).",
        )
    return SignatureParams(*_parse_credential(match[1], match[2]), match[3], amz_date)


def parse_query_signature(pairs: Sequence[tuple[str, str]]) -> SignatureParams:
    values = dict(pairs)
    names = ("Credential", "SignedHeaders", "Signature", "Date", "Expires")
    found = [values.get(f"X-Amz-{name}", "") for name in names]
    if values.get("X-Amz-Algorithm", "").startswith("AWS4-ECDSA"):
        raise S3Error("NotImplemented", "Sign with AWS4-HMAC-SHA256: ECDSA is not supported.")
    is_complete = all(found) and re.fullmatch(r"[0-9a-f]{64}", found[2])
    if values.get("X-Amz-Algorithm") != ALGORITHM or not is_complete:
        raise S3Error(
            "AuthorizationQueryParametersError",
            "A presigned URL needs X-Amz-Algorithm=AWS4-HMAC-SHA256, X-Amz-Credential, "
            "X-Amz-SignedHeaders, X-Amz-Signature, X-Amz-Date and X-Amz-Expires.",
        )
    if not _AMZ_DATE.fullmatch(found[3]):
        raise S3Error(
            "AuthorizationQueryParametersError",
            "X-Amz-Date must be in the ISO8601 Long Format \"yyyyMMdd'T'HHmmss'Z'\"",
        )
    seconds = _parse_expires(found[4])
    return SignatureParams(
        *_parse_credential(found[0], found[1], is_presigned=True), found[2], found[3], seconds
    )


def _parse_expires(text: str) -> int:
    """Return the seconds of an X-Amz-Expires: 0 to a week."""
    if not _SECONDS.fullmatch(text):
        raise S3Error("AuthorizationQueryParametersError", "X-Amz-Expires should be a number")
    if text.startswith("-"):
        problem = "X-Amz-Expires must be non-negative"
    elif int(text) > EXPIRES_SECONDS_MAX:
        problem = (
            "X-Amz-Expires must be less than a week (in seconds); that is, the given "
            f"X-Amz-Expires must be less than {EXPIRES_SECONDS_MAX} seconds"
        )
    else:
        return int(text)
    # 403, as for expired URLs.
    raise S3Error("AuthorizationQueryParametersError", problem, status=403)


def parse_form_signature(fields: Mapping[str, str]) -> SignatureParams:
    names = ("x-amz-credential", "x-amz-signature", "x-amz-date", "x-amz-algorithm")
    credential, signature, amz_date, algorithm = (fields.get(name, "") for name in names)
    is_complete = _AMZ_DATE.fullmatch(amz_date) and re.fullmatch(r"[0-9a-f]{64}", signature)
    if algorithm != ALGORITHM or not is_complete:
        raise S3Error(
            "InvalidArgument",
            "A form needs x-amz-algorithm=AWS4-HMAC-SHA256, x-amz-credential, x-amz-date and "
            "x-amz-signature.",
        )
    return SignatureParams(*_parse_credential(credential, "host"), signature, amz_date)


def check_headers(claim: SignatureParams, headers: Mapping[str, str]) -> Mapping[str, str]:
    """Refuse a request with unsigned `x-amz-` headers, or without headers that were signed.

    Returns:
        The headers as they were signed, with those that a proxy may drop because they say nothing
        about the operation.
    """
    signed, needed = _allowed_and_required_headers(claim.signed_headers)
    loose = []
    for name in headers:
        if name.startswith("x-amz-") and name not in signed:
            loose.append(name)
    if loose:
        names = ", ".join(sorted(loose))
        raise S3Error(
            "AccessDenied",
            f"There were headers present in the request which were not signed: {names}",
            details={"HeadersNotSigned": names},
        )
    if "x-forwarded-for" in headers and not headers.keys() >= {*claim.signed_headers}:
        no_body = {} if "transfer-encoding" in headers else {"content-length": "0"}
        headers = {**_HOP_BY_HOP, **no_body, **headers}
    missing = needed - headers.keys()
    if missing:
        raise S3Error(
            "SignatureDoesNotMatch",
            f"Headers were signed that are not in the request: {', '.join(sorted(missing))}. "
            "If a proxy drops them, see docs/guide/proxy.md.",
        )
    return headers


# A small cache, because anonymous clients can send long lists.
@lru_cache(maxsize=64)
def _allowed_and_required_headers(signed: tuple[str, ...]) -> tuple[frozenset[str], frozenset[str]]:
    """Return which `x-amz-` headers a request may have, and which headers it must have."""
    return frozenset(signed) | _NEED_NO_SIGNATURE, frozenset(signed) - _MAY_BE_EMPTY


@lru_cache(maxsize=64)
def _parse_credential(
    credential: str, signed: str, *, is_presigned: bool = False
) -> tuple[str, str, tuple[str, ...]]:
    """Return access key id, scope and signed headers; a client sends the same ones all day."""
    access_key_id, _, scope = credential.partition("/")
    pieces = scope.split("/")
    if len(pieces) != 4 or pieces[3] != "aws4_request" or not _REGION.fullmatch(pieces[1]):
        raise malformed_credential(
            "the Credential must be <access key>/<date>/<region>/s3/aws4_request",
            is_presigned=is_presigned,
        )
    names = tuple(signed.split(";"))
    if "host" not in names:
        raise malformed_credential("the host header must be signed", is_presigned=is_presigned)
    return access_key_id, scope, names


def malformed_credential(problem: str, *, is_presigned: bool, region: str = "") -> S3Error:
    """Return the error for an invalid credential.

    Args:
        region: The right region, where clients then try again; "" when the region is not the
            problem.
    """
    details = {"Region": region} if region else {}
    # Responses to HEAD have no body, so clients need the header.
    headers = {REGION_HEADER: region} if region else {}
    if is_presigned:
        code = "AuthorizationQueryParametersError"
        message = f"Error parsing the X-Amz-Credential parameter; {problem}"
    else:
        code = "AuthorizationHeaderMalformed"
        message = f"The authorization header is malformed; {problem}"
    return S3Error(code, message, details=details, headers=headers)


def check_scope(
    scope: str, *, regions: Sequence[str] | None, service: str = SERVICE, is_presigned: bool = False
) -> None:
    """Refuse a scope of another service or region; None allows all. The error names the first."""
    _, region, given_service, _ = scope.split("/")
    if given_service != service:
        raise malformed_credential(f"the service must be {service}", is_presigned=is_presigned)
    # Clients sign for STS with any region, or with none.
    if service == SERVICE and regions is not None and region not in regions:
        raise malformed_credential(
            f"the region '{region}' is wrong; expecting '{regions[0]}'",
            is_presigned=is_presigned,
            region=regions[0],
        )


def check_time(claim: SignatureParams, now: float) -> None:
    """Refuse a request that was signed too long ago, or in the future."""
    try:
        signed_at = parse_amz_date(claim.amz_date)
    except ValueError:
        raise S3Error(
            "AccessDenied", "The request's date is not of the form YYYYMMDDTHHMMSSZ."
        ) from None
    date = claim.scope.split("/")[0]
    if claim.amz_date[:8] != date:
        raise malformed_credential(
            f"the credential's date {date[:20]!a} is not that of the request, "
            f"{claim.amz_date[:8]!a}",
            is_presigned=claim.is_presigned(),
        )
    age_seconds = now - signed_at
    if claim.expires_seconds is None:
        if abs(age_seconds) > SKEW_SECONDS_MAX:
            raise S3Error(
                "RequestTimeTooSkewed",
                f"The request's time is {abs(age_seconds):.0f} s off this node's clock.",
            )
    elif age_seconds >= claim.expires_seconds:
        raise expired_error(signed_at + claim.expires_seconds, now)
    elif age_seconds < -SKEW_SECONDS_MAX:
        raise S3Error("AccessDenied", "Request is not yet valid")


def expired_error(expired_at: float, now: float) -> S3Error:
    times = {"Expires": expired_at, "ServerTime": now}
    details = {
        name: datetime.fromtimestamp(int(time), UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        for name, time in times.items()
    }
    return S3Error("AccessDenied", "Request has expired", details=details)


@lru_cache(maxsize=1024)
def parse_amz_date(amz_date: str) -> float:
    """Return when a request was signed, in seconds since 1970.

    Raises:
        ValueError: The text is not of the form `YYYYMMDDTHHMMSSZ`.
    """
    return datetime.strptime(amz_date, "%Y%m%dT%H%M%SZ").replace(tzinfo=UTC).timestamp()


def canonical_query(pairs: Iterable[tuple[str, str]]) -> str:
    encoded = []
    for name, value in pairs:
        if name != "X-Amz-Signature":
            encoded.append((_quoted(name), _quoted(value)))
    return "&".join(map("=".join, sorted(encoded)))


# Presigned URLs repeat all their parameters but the signature.
_quoted = lru_cache(maxsize=128)(partial(quote, safe=SAFE, errors="surrogateescape"))


def canonical_path(raw_path: str) -> str:
    """Decode and encode a path again, without its slashes, as it is signed."""
    return quote(unquote_to_bytes(raw_path), safe=SAFE + "/") or "/"


def canonical_request(
    *,
    method: str,
    path: str,
    query: str,
    headers: Mapping[str, str],
    signed_headers: Sequence[str],
    payload_hash: str,
) -> str:
    """Return the canonical request, whose hash is signed.

    Args:
        path: As it was sent.
        query: From `canonical_query`.
        payload_hash: SHA-256 of the body, or a constant such as UNSIGNED-PAYLOAD.
    """
    if not _PLAIN_PATH.fullmatch(path):
        path = canonical_path(path)
    lines = [method, path, query]
    for name in signed_headers:
        value = headers.get(name, "").strip()
        lines.append(f"{name}:{_SPACES.sub(' ', value) if '  ' in value else value}")
    return "\n".join([*lines, "", ";".join(signed_headers), payload_hash])


def string_to_sign(amz_date: str, scope: str, canonical: str) -> str:
    digest = hashlib.sha256(canonical.encode("utf-8", "surrogateescape")).hexdigest()
    return "\n".join([ALGORITHM, amz_date, scope, digest])


def signing_key(secret: str, scope: str) -> bytes:
    key = f"AWS4{secret}".encode()
    for piece in scope.split("/"):
        key = hmac.digest(key, piece.encode(), "sha256")
    return key


def sign(key: bytes, text: str) -> str:
    state = _cached_hmac(key).copy()
    state.update(text.encode("utf-8", "surrogateescape"))
    return state.hexdigest()


# OpenSSL takes longer to set up a key than to sign with it.
@lru_cache(maxsize=1024)
def _cached_hmac(key: bytes) -> hmac.HMAC:
    return hmac.new(key, digestmod="sha256")


def signatures_match(expected: str, given: str) -> bool:
    """Compare two signatures in constant time."""
    return hmac.compare_digest(expected.encode(), given.encode("utf-8", "replace"))
