"""Authenticates S3 requests: finds the access key and verifies the signature."""

import base64
import hashlib
import hmac
import re
from collections.abc import Mapping
from functools import lru_cache

from django.conf import settings

from rs3gw.common import clock
from rs3gw.common.crypto import secretbox
from rs3gw.s3 import virtual_hosts
from rs3gw.s3.accounts import cached_users, last_use, link_sources, sessions
from rs3gw.s3.accounts.access_keys import PURPOSE
from rs3gw.s3.core import chunked_bodies, operation_routing, signature_v2, signature_v4
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.request import ANONYMOUS, Identity, S3Request, decode_header_utf8

CACHE_KEYS_MAX = 10_000
SIGNED_PREFIX = "STREAMING-AWS4-"
_PAYLOAD_KINDS = frozenset({"", signature_v4.UNSIGNED_PAYLOAD, *chunked_bodies.KINDS})
_URL_V4 = frozenset({"X-Amz-Algorithm", "X-Amz-Signature"})
# Texts with this header contain a key of the client, so responses leave them out.
_CUSTOMER_KEY = "customer-key:"
_SHA256 = re.compile(r"[0-9a-fA-F]{64}")
# Many clients sign for us-east-1 whatever the endpoint is.
CLASSIC_REGION = "us-east-1"
_KEY_ID = re.compile(r"[!-~]{1,128}")
TOKEN = "x-amz-security-token"  # noqa: S105  (the name of a header)
_SIGNING_FIELDS = ("x-amz-signature", "x-amz-credential", "signature", "awsaccesskeyid")


# Signatures of version 2 have no scope.
URL_V2 = ANONYMOUS.claim._replace(expires_seconds=0)
USE_V4 = "Please use AWS4-HMAC-SHA256 (signature_version='s3v4' in boto3, --api s3v4 in mc)."


def session_token_of(request: S3Request) -> str:
    """Return the session token in a request's header or URL; "" without one."""
    query = request.query
    return request.headers.get(TOKEN) or query.get("X-Amz-Security-Token") or query.get(TOKEN, "")


def require_usable_key(access_key_id: str, token: str) -> cached_users.CachedKey:
    """Return an access key or a session that is accepted now; else raise the reason."""
    key = cached_users.find_key(access_key_id) if _KEY_ID.fullmatch(access_key_id) else None
    if key is None and sessions.KEY_ID.fullmatch(access_key_id):
        if token:
            return sessions.as_access_key(access_key_id, token)
        problem = "Temporary credentials need their session token (X-Amz-Security-Token)."
    elif key is None or not key.is_enabled:
        problem = "The access key does not exist on this node, or was revoked."
    elif key.ends_at is not None and key.ends_at <= clock.utcnow():
        problem = "This access key has expired."
    elif not key.is_user_enabled:
        problem = "The user of this access key is disabled, or has to log in again."
    else:
        return key
    raise S3Error("InvalidAccessKeyId", problem)


def authenticate(request: S3Request, service: str = signature_v4.SERVICE) -> Identity:
    """Return the identity that signed a request; `ANONYMOUS` for one without a signature.

    For the service `sts`, `request.declared_sha256` must be the hash of the body that was read.

    Raises:
        S3Error: The signature is wrong or too old, or its access key is not accepted.
    """
    headers, query, declared = request.headers, request.query, request.declared_sha256
    if query:
        _check_single_signature(request)
        if signature_v2.KEY_PARAMETER in query:
            return _authenticate_url_v2(request)
    is_in_header = headers.get("authorization", "").startswith("AWS4-")
    claim = (
        signature_v4.parse_header_signature(headers)
        if is_in_header
        else _presigned_signature(request)
    )
    if declared not in _PAYLOAD_KINDS and not _SHA256.fullmatch(declared):
        raise _unknown_payload_error(declared)
    if claim is None:
        if declared.startswith(SIGNED_PREFIX):
            raise S3Error("AccessDenied", "The chunks are signed, but the request is not.")
        return ANONYMOUS
    key = (
        cached_users.find_key(claim.access_key_id)
        if _KEY_ID.fullmatch(claim.access_key_id)
        else None
    )
    if key is None or key.ends_at or not (key.is_enabled and key.is_user_enabled):
        key = require_usable_key(claim.access_key_id, session_token_of(request))
    if not "".join(headers.values()).isascii():
        headers = {name: decode_header_utf8(value) for name, value in headers.items()}
    signature_v4.check_time(claim, clock.now())
    is_presigned = claim.expires_seconds is not None
    signing_key = _signing_key(key.sealed_secret, claim.scope, service, is_presigned=is_presigned)
    headers = signature_v4.check_headers(claim, headers)
    if service == signature_v4.SERVICE and (query or not declared):
        declared = _payload_hash(request, claim)
    canonical = signature_v4.canonical_request(
        method=request.method,
        path=request.raw_path,
        query=signature_v4.canonical_query(request.query_pairs) if query else "",
        headers=headers,
        signed_headers=claim.signed_headers,
        payload_hash=declared,
    )
    text = signature_v4.string_to_sign(claim.amz_date, claim.scope, canonical)
    if not hmac.compare_digest(signature_v4.sign(signing_key, text), claim.signature):
        raise _signature_mismatch(
            _signature_details(claim, canonical, text),
            _mismatch_advice(request, claim, canonical, signing_key),
        )
    last_use.record_use(key.access_key_id)
    return Identity(
        claim.access_key_id, key.user_id, key.account_id, signing_key, claim, key.rights
    )


def _mismatch_advice(
    request: S3Request, claim: signature_v4.SignatureParams, canonical: str, signing_key: bytes
) -> str:
    """Return advice for a wrong signature: a proxy may have changed the Host header."""
    line = f"\nhost:{request.headers.get('host', '')}\n"

    def is_signed_for(host: str) -> bool:
        other = canonical.replace(line, f"\nhost:{host}\n", 1)
        text = signature_v4.string_to_sign(claim.amz_date, claim.scope, other)
        return signature_v4.signatures_match(signature_v4.sign(signing_key, text), claim.signature)

    return virtual_hosts.signature_advice(request.headers, is_signed_for)


def _authenticate_url_v2(request: S3Request) -> Identity:
    if not settings.RS3GW_SIGNATURE_V2_URLS:
        raise S3Error("InvalidRequest", f"Signature version 2 is switched off here. {USE_V4}")
    claim = signature_v2.parse_query_signature(request.query)
    token = session_token_of(request)
    key = require_usable_key(claim.access_key_id, token)
    signature_v2.check_time(claim, clock.now())
    _reject_unsigned_parts_v2(request)
    own_bucket = virtual_hosts.bucket_from_host(request.headers.get("host", ""))
    headers = {**request.headers_of_url, **request.headers, **({TOKEN: token} if token else {})}
    texts = signature_v2.strings_to_sign(
        method=request.method,
        path=f"/{own_bucket}{request.raw_path}" if own_bucket else request.raw_path,
        pairs=request.query_pairs,
        headers={name: decode_header_utf8(value) for name, value in headers.items()},
        expires=claim.expires,
    )
    secret = _decrypt_secret(key.sealed_secret)
    if not any(
        signature_v4.signatures_match(signature_v2.sign(secret, text), claim.signature)
        for text in texts
    ):
        details = {"AWSAccessKeyId": claim.access_key_id, "SignatureProvided": claim.signature}
        may_show = _CUSTOMER_KEY not in texts[0]
        raise _signature_mismatch(details | {"StringToSign": texts[0]} if may_show else details)
    last_use.record_use(key.access_key_id)
    return Identity(claim.access_key_id, key.user_id, key.account_id, b"", URL_V2, key.rights)


def _reject_unsigned_parts_v2(request: S3Request) -> None:
    """Refuse parameters and chunks that a signature of version 2 does not cover."""
    loose = operation_routing.SUB_RESOURCES & request.query.keys() - signature_v2.SIGNED_PARAMETERS
    if loose:
        # Anyone with the URL could add such a parameter and call another operation.
        names = ", ".join(sorted(loose))
        raise S3Error("InvalidRequest", f"Signature version 2 does not cover {names}. {USE_V4}")
    declared = request.declared_sha256
    if declared not in _PAYLOAD_KINDS and not _SHA256.fullmatch(declared):
        raise _unknown_payload_error(declared)
    if declared.startswith(SIGNED_PREFIX):
        raise S3Error("InvalidRequest", f"Signature version 2 cannot sign chunks. {USE_V4}")


def _signature_details(
    claim: signature_v4.SignatureParams, canonical: str, text: str
) -> Mapping[str, str]:
    """Return details that help the author of a client to find the mistake."""
    details = {
        "AWSAccessKeyId": claim.access_key_id,
        "StringToSign": text,
        "SignatureProvided": claim.signature,
    }
    return details if _CUSTOMER_KEY in canonical else details | {"CanonicalRequest": canonical}


def _unknown_payload_error(declared: str) -> S3Error:
    if declared.startswith("STREAMING-AWS4-ECDSA"):
        return S3Error("NotImplemented", "Chunks that are signed with ECDSA are not supported.")
    return S3Error(
        "InvalidArgument",
        "x-amz-content-sha256 must be UNSIGNED-PAYLOAD, "
        f"{', '.join(chunked_bodies.KINDS)} or a valid sha256 value.",
        details={"ArgumentName": "x-amz-content-sha256", "ArgumentValue": declared[:200]},
    )


def authenticate_form(fields: Mapping[str, str]) -> Identity:
    """Return the identity that signed an upload form; `ANONYMOUS` for a form without a policy."""
    policy = fields.get("policy")
    if policy is None:
        if any(name in fields for name in _SIGNING_FIELDS):
            raise S3Error(
                "InvalidArgument",
                "A signed form must contain a field named 'policy'. If it is specified, please "
                "check the order of the fields.",
            )
        return ANONYMOUS
    if "x-amz-signature" in fields:
        return _authenticate_form_v4(policy, fields)
    if "awsaccesskeyid" not in fields or "signature" not in fields:
        raise S3Error(
            "InvalidArgument",
            "A form with a policy needs x-amz-credential, x-amz-algorithm, x-amz-date and "
            "x-amz-signature, or AWSAccessKeyId and signature.",
        )
    key_id = fields["awsaccesskeyid"]
    key = require_usable_key(key_id, fields.get(TOKEN, ""))
    secret = _decrypt_secret(key.sealed_secret).encode()
    expected = hmac.new(secret, policy.encode("utf-8", "replace"), hashlib.sha1).digest()
    _check_signature(base64.b64encode(expected).decode(), fields["signature"].strip())
    return Identity(key_id, key.user_id, key.account_id, b"", ANONYMOUS.claim, key.rights)


def _authenticate_form_v4(policy: str, fields: Mapping[str, str]) -> Identity:
    claim = signature_v4.parse_form_signature(fields)
    key = require_usable_key(claim.access_key_id, fields.get(TOKEN, ""))
    signing_key = _signing_key(key.sealed_secret, claim.scope, signature_v4.SERVICE)
    _check_signature(signature_v4.sign(signing_key, policy), claim.signature)
    return Identity(
        claim.access_key_id, key.user_id, key.account_id, signing_key, claim, key.rights
    )


def _check_signature(expected: str, given: str) -> None:
    if not signature_v4.signatures_match(expected, given):
        raise _signature_mismatch()


def _signature_mismatch(
    details: Mapping[str, str] | None = None, advice: str = virtual_hosts.CHECK_KEY
) -> S3Error:
    return S3Error(
        "SignatureDoesNotMatch",
        "The request signature we calculated does not match the signature you provided. " + advice,
        details=details,
    )


def _check_single_signature(request: S3Request) -> None:
    """Refuse a request with two signatures: only one of them would be checked."""
    query, in_header = request.query, bool(request.headers.get("authorization"))
    if in_header + (signature_v2.KEY_PARAMETER in query) + (not _URL_V4.isdisjoint(query)) > 1:
        raise S3Error(
            "InvalidArgument",
            "Only one auth mechanism allowed; only the X-Amz-Algorithm query parameter or the "
            "Authorization header should be specified",
        )


def _presigned_signature(request: S3Request) -> signature_v4.SignatureParams | None:
    """Return a presigned URL's signature, None without one; refuse other kinds of signatures."""
    authorization = request.headers.get("authorization", "")
    if authorization.startswith("AWS "):
        message = f"Signature version 2 is accepted in presigned URLs only. {USE_V4}"
        raise S3Error("InvalidRequest", message)
    if not _URL_V4.isdisjoint(request.query):
        if link_sources.PARAMETER in request.query:
            link_sources.require_source(request.query[link_sources.PARAMETER])
        return signature_v4.parse_query_signature(request.query_pairs)
    if authorization:
        raise S3Error("InvalidArgument", "Unsupported Authorization Type")
    return None


def _payload_hash(request: S3Request, claim: signature_v4.SignatureParams) -> str:
    if claim.expires_seconds is None:
        declared = request.headers.get("x-amz-content-sha256", "")
        if not declared:
            raise S3Error(
                "InvalidRequest", "Missing required header for this request: x-amz-content-sha256"
            )
        return declared
    if "x-amz-content-sha256" in claim.signed_headers:
        return request.headers.get("x-amz-content-sha256", "")
    return request.query.get("X-Amz-Content-Sha256") or signature_v4.UNSIGNED_PAYLOAD


@lru_cache(maxsize=CACHE_KEYS_MAX)
def _signing_key(
    sealed_secret: str, scope: str, service: str, *, is_presigned: bool = False
) -> bytes:
    """Check a scope, and return its signing key."""
    regions = None if settings.RS3GW_ACCEPT_ANY_REGION else (settings.RS3GW_REGION, CLASSIC_REGION)
    signature_v4.check_scope(scope, regions=regions, service=service, is_presigned=is_presigned)
    return signature_v4.signing_key(_decrypt_secret(sealed_secret), scope)


@lru_cache(maxsize=CACHE_KEYS_MAX)
def _decrypt_secret(sealed_secret: str) -> str:
    return secretbox.unseal(sealed_secret, purpose=PURPOSE).decode()
