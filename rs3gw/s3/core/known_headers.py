"""Which request headers are served, which are refused, and which are ignored.

Amazon often adds features as headers of existing requests. A server that ignored them would, for
example, replace an object instead of appending to it. So a write is refused if it has a header that
Amazon would act on and rs3gw does not. Any other `x-amz-*` header is ignored, as Amazon does.
"""

import re
from collections.abc import Iterable, Mapping

from rs3gw.s3.core.errors import S3Error
from rs3gw.storage.core import checksums

# Headers about the sender, the signature, the framing and proxies.
_TRANSPORT_HEADERS = frozenset(
    {
        "x-amz-algorithm", "x-amz-api-version", "x-amz-apigw-api-id", "x-amz-cf-id",
        "x-amz-content-sha256", "x-amz-credential", "x-amz-date", "x-amz-decoded-content-length",
        "x-amz-expected-bucket-owner", "x-amz-expires", "x-amz-id-2", "x-amz-region-set",
        "x-amz-request-id", "x-amz-request-payer", "x-amz-sdk-checksum-algorithm",
        "x-amz-security-token", "x-amz-signature", "x-amz-signedheaders", "x-amz-source-account",
        "x-amz-source-arn", "x-amz-source-expected-bucket-owner", "x-amz-te", "x-amz-trailer",
        "x-amz-user-agent", "x-amz-account-id",
    }
)  # fmt: skip
# Headers that operations read.
_SERVED = frozenset(
    {
        "x-amz-acl", "x-amz-bucket-object-lock-enabled", "x-amz-bypass-governance-retention",
        "x-amz-checksum-algorithm", "x-amz-checksum-mode", "x-amz-checksum-type",
        "x-amz-copy-source", "x-amz-copy-source-if-match", "x-amz-copy-source-if-modified-since",
        "x-amz-copy-source-if-none-match", "x-amz-copy-source-if-unmodified-since",
        "x-amz-copy-source-server-side-encryption-customer-algorithm",
        "x-amz-copy-source-server-side-encryption-customer-key",
        "x-amz-copy-source-server-side-encryption-customer-key-md5",
        "x-amz-grant-full-control", "x-amz-grant-read", "x-amz-grant-read-acp",
        "x-amz-grant-write", "x-amz-grant-write-acp", "x-amz-if-match-last-modified-time",
        "x-amz-if-match-size", "x-amz-metadata-directive", "x-amz-mp-object-size",
        "x-amz-object-lock-legal-hold", "x-amz-object-lock-mode",
        "x-amz-object-lock-retain-until-date", "x-amz-object-ownership",
        "x-amz-server-side-encryption", "x-amz-server-side-encryption-aws-kms-key-id",
        "x-amz-server-side-encryption-bucket-key-enabled", "x-amz-server-side-encryption-context",
        "x-amz-server-side-encryption-customer-algorithm",
        "x-amz-server-side-encryption-customer-key",
        "x-amz-server-side-encryption-customer-key-md5", "x-amz-storage-class", "x-amz-tagging",
        "x-amz-tagging-directive", "x-amz-transition-default-minimum-object-size",
        "x-amz-website-redirect-location", "x-amz-skip-destination-validation",
        "x-amz-max-parts", "x-amz-object-attributes", "x-amz-part-number-marker",
    }
)  # fmt: skip
# Headers without effect here: there is no MFA, no annotation and no archive.
_WITHOUT_EFFECT = frozenset(
    {
        "x-amz-bucket-object-lock-token", "x-amz-confirm-remove-self-bucket-access", "x-amz-mfa",
        "x-amz-object-annotation-directive", "x-amz-optional-object-attributes",
    }
)  # fmt: skip
# Request headers in Amazon's model of S3 that rs3gw does not serve.
NOT_SERVED = frozenset(
    {
        "x-amz-bucket-namespace", "x-amz-client-token", "x-amz-create-session-mode",
        "x-amz-if-match-initiated-time", "x-amz-object-if-match", "x-amz-object-lock-event-hold",
        "x-amz-object-lock-event-hold-duration-days", "x-amz-object-lock-event-hold-duration-years",
        "x-amz-rename-source", "x-amz-rename-source-if-match",
        "x-amz-rename-source-if-modified-since", "x-amz-rename-source-if-none-match",
        "x-amz-rename-source-if-unmodified-since", "x-amz-request-route", "x-amz-request-token",
        "x-amz-write-offset-bytes",
    }
)  # fmt: skip
# Values of those that turn the feature off, and are accepted.
_DISABLING_VALUES = {"x-amz-bucket-namespace": "global", "x-amz-object-lock-event-hold": "off"}
# Families that change what is stored or who may read it. Their unknown members are refused.
FAMILIES = (
    "x-amz-checksum-", "x-amz-copy-source-", "x-amz-grant-", "x-amz-if-", "x-amz-object-lock-",
    "x-amz-server-side-encryption-", "x-amz-write-",
)  # fmt: skip
# The model has some forty `x-amz-fwd-*` headers, all of WriteGetObjectResponse.
_REFUSED_PREFIXES = (*FAMILIES, "x-amz-fwd-")
_METADATA = "x-amz-meta-"
# Some clients repeat the condition of an upload in each of its steps; the completion evaluates it.
_CONDITIONAL_WRITES = frozenset(
    {
        "AbortMultipartUpload", "CompleteMultipartUpload", "CopyObject", "CreateMultipartUpload",
        "PutObject", "UploadPart", "UploadPartCopy",
    }
)  # fmt: skip
# Headers that only these writes accept.
_ACCEPTING_OPERATIONS = {
    "if-match": _CONDITIONAL_WRITES | {"DeleteObject"},
    "if-none-match": _CONDITIONAL_WRITES,
    "if-unmodified-since": frozenset[str](),
    "x-amz-copy-source-range": frozenset({"UploadPartCopy"}),
}
_RANGE_FROM_START = re.compile(r"bytes[ =]0-(-1|[0-9]{1,18})/([0-9]{1,18})")
_CHECKSUMS = frozenset(f"x-amz-checksum-{name}" for name in checksums.ALGORITHMS)
# Common headers of HTTP, listed so that most requests skip `check_headers`.
_COMMON_HTTP = frozenset(
    {
        "accept", "accept-encoding", "amz-sdk-invocation-id", "amz-sdk-request", "amz-sdk-retry",
        "authorization", "cache-control", "connection", "content-encoding", "content-length",
        "content-md5", "content-type", "date", "expect", "host", "range", "referer",
        "transfer-encoding", "user-agent", "x-forwarded-for", "x-forwarded-proto",
    }
)  # fmt: skip
# A request with only these headers needs no `check_headers`.
ACCEPTED = _TRANSPORT_HEADERS | _SERVED | _WITHOUT_EFFECT | _CHECKSUMS | _COMMON_HTTP


def check_headers(
    operation: str, headers: Mapping[str, str], *, is_read: bool = False
) -> list[str]:
    """Return the names of the `x-amz-*` headers that are ignored.

    Raises:
        S3Error: NotImplemented: a write asks for something that rs3gw would not do.
    """
    ignored = []
    for name in headers:
        if name in ACCEPTED or name.startswith(_METADATA):
            continue
        if not is_read and _is_refused(operation, name, headers[name]):
            raise _not_implemented(name, f"for {operation}")
        if (
            name.startswith("x-amz-")
            and name not in _DISABLING_VALUES
            and name not in _ACCEPTING_OPERATIONS
        ):
            ignored.append(name)
    return ignored


def check_trailers(names: Iterable[str]) -> list[str]:
    """Do `check_headers` for the trailers of a body, of which only checksums are served."""
    others = [
        name
        for name in names
        if name.startswith("x-amz-") and name not in _CHECKSUMS and name not in _TRANSPORT_HEADERS
    ]
    for name in others:
        if (
            name in _SERVED
            or name in NOT_SERVED
            or name.startswith((*_REFUSED_PREFIXES, _METADATA))
        ):
            raise _not_implemented(name, "as a trailer")
    return others


def _is_refused(operation: str, name: str, value: str) -> bool:
    if name in _ACCEPTING_OPERATIONS:
        return operation not in _ACCEPTING_OPERATIONS[name]
    if name in NOT_SERVED:
        return value.strip().lower() != _DISABLING_VALUES.get(name)
    if name == "content-range":
        # A piece must not replace the object. Uploaders also send it with parts and whole files.
        return operation in ("PostObject", "PutObject") and not _covers_whole_object(value)
    return name.startswith(_REFUSED_PREFIXES)


def _covers_whole_object(content_range: str) -> bool:
    match = _RANGE_FROM_START.fullmatch(content_range.strip())
    return match is not None and int(match[1]) + 1 == int(match[2])


def _not_implemented(name: str, where: str) -> S3Error:
    return S3Error(
        "NotImplemented",
        f"The header {name[:80]!a} asks for something that is not implemented {where}. "
        "Nothing was stored or changed.",
        details={"Header": name[:80]},
    )
