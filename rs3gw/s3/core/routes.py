"""Which operation a request asks for; what is not implemented is refused."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from urllib.parse import unquote_to_bytes

from rs3gw.s3.core.errors import S3Error
from rs3gw.storage.core import checksums

# Query parameters that select an operation. Most combinations are answered with 501.
SUB_RESOURCES = frozenset(
    {
        "abac", "accelerate", "acl", "analytics", "annotation", "attributes", "cors", "delete",
        "encryption", "intelligent-tiering", "inventory", "legal-hold", "lifecycle", "location",
        "logging", "metadataAnnotationTable", "metadataConfiguration", "metadataInventoryTable",
        "metadataJournalTable", "metadataTable", "metrics", "notification", "object-lock",
        "ownershipControls", "partNumber", "policy", "policyStatus", "publicAccessBlock",
        "renameObject", "replication", "requestPayment", "restore", "retention", "select",
        "session", "tagging", "torrent", "uploadId", "uploads", "versioning", "versions", "website",
    }
)  # fmt: skip
READS = frozenset({"GET", "HEAD"})
# Parameters of reads that may be empty.
_READ_PARAMETERS = frozenset(
    {
        "bucket-region", "continuation-token", "delimiter", "encoding-type", "fetch-owner",
        "key-marker", "list-type", "marker", "max-buckets", "max-keys", "max-parts", "max-uploads",
        "part-number-marker", "prefix", "response-cache-control", "response-content-disposition",
        "response-content-encoding", "response-content-language", "response-content-type",
        "response-expires", "start-after", "upload-id-marker", "version-id-marker", "versionId",
    }
)  # fmt: skip
# Parameters of URLs with signature version 2.
_OF_URLS = frozenset(
    {
        "awsaccesskeyid", "signature", "expires", "cache-control", "content-disposition",
        "content-encoding", "content-language", "content-md5", "content-type",
    }
)  # fmt: skip

SERVICE = {"GET": "ListBuckets"}
BUCKET = {
    ("GET", ""): "ListObjects",
    ("HEAD", ""): "HeadBucket",
    ("PUT", ""): "CreateBucket",
    ("DELETE", ""): "DeleteBucket",
    ("GET", "location"): "GetBucketLocation",
    ("GET", "versioning"): "GetBucketVersioning",
    ("GET", "versions"): "ListObjectVersions",
    ("GET", "uploads"): "ListMultipartUploads",
    ("POST", ""): "PostObject",
    ("POST", "delete"): "DeleteObjects",
    ("GET", "acl"): "GetBucketAcl",
    ("GET", "policy"): "GetBucketPolicy",
    ("PUT", "policy"): "PutBucketPolicy",
    ("DELETE", "policy"): "DeleteBucketPolicy",
    ("GET", "tagging"): "GetBucketTagging",
    ("PUT", "tagging"): "PutBucketTagging",
    ("DELETE", "tagging"): "DeleteBucketTagging",
    ("PUT", "acl"): "PutBucketAcl",
    ("GET", "encryption"): "GetBucketEncryption",
    ("PUT", "encryption"): "PutBucketEncryption",
    ("DELETE", "encryption"): "DeleteBucketEncryption",
    ("GET", "policyStatus"): "GetBucketPolicyStatus",
    ("GET", "ownershipControls"): "GetBucketOwnershipControls",
    ("PUT", "ownershipControls"): "PutBucketOwnershipControls",
    ("DELETE", "ownershipControls"): "DeleteBucketOwnershipControls",
    ("GET", "publicAccessBlock"): "GetPublicAccessBlock",
    ("PUT", "publicAccessBlock"): "PutPublicAccessBlock",
    ("DELETE", "publicAccessBlock"): "DeletePublicAccessBlock",
    ("PUT", "versioning"): "PutBucketVersioning",
    ("GET", "object-lock"): "GetObjectLockConfiguration",
    ("PUT", "object-lock"): "PutObjectLockConfiguration",
    ("GET", "website"): "GetBucketWebsite",
    ("DELETE", "website"): "DeleteBucketWebsite",
    ("GET", "logging"): "GetBucketLogging",
    ("PUT", "logging"): "PutBucketLogging",
    ("GET", "notification"): "GetBucketNotificationConfiguration",
    ("PUT", "notification"): "PutBucketNotificationConfiguration",
    ("GET", "accelerate"): "GetBucketAccelerateConfiguration",
    ("GET", "requestPayment"): "GetBucketRequestPayment",
    ("PUT", "requestPayment"): "PutBucketRequestPayment",
    ("GET", "replication"): "GetBucketReplication",
    ("PUT", "replication"): "PutBucketReplication",
    ("DELETE", "replication"): "DeleteBucketReplication",
    ("GET", "cors"): "GetBucketCors",
    ("PUT", "cors"): "PutBucketCors",
    ("DELETE", "cors"): "DeleteBucketCors",
    ("GET", "lifecycle"): "GetBucketLifecycleConfiguration",
    ("PUT", "lifecycle"): "PutBucketLifecycleConfiguration",
    ("DELETE", "lifecycle"): "DeleteBucketLifecycle",
}
OBJECT = {
    ("GET", ""): "GetObject",
    ("HEAD", ""): "HeadObject",
    ("PUT", ""): "PutObject",
    ("DELETE", ""): "DeleteObject",
    ("GET", "acl"): "GetObjectAcl",
    ("PUT", "acl"): "PutObjectAcl",
    ("GET", "tagging"): "GetObjectTagging",
    ("PUT", "tagging"): "PutObjectTagging",
    ("DELETE", "tagging"): "DeleteObjectTagging",
    ("GET", "attributes"): "GetObjectAttributes",
    ("GET", "torrent"): "GetObjectTorrent",
    ("GET", "retention"): "GetObjectRetention",
    ("PUT", "retention"): "PutObjectRetention",
    ("GET", "legal-hold"): "GetObjectLegalHold",
    ("PUT", "legal-hold"): "PutObjectLegalHold",
    ("GET", "partNumber"): "GetObject",
    ("HEAD", "partNumber"): "HeadObject",
    ("GET", "uploadId"): "ListParts",
    ("POST", "restore"): "RestoreObject",
    ("POST", "uploads"): "CreateMultipartUpload",
    ("POST", "uploadId"): "CompleteMultipartUpload",
    ("DELETE", "uploadId"): "AbortMultipartUpload",
    ("PUT", "partNumber,uploadId"): "UploadPart",
}
# Writes that accept a version id.
OF_VERSIONS = frozenset(
    {
        "DeleteObject", "DeleteObjectTagging", "PutObjectAcl", "PutObjectLegalHold",
        "PutObjectRetention", "PutObjectTagging", "RestoreObject",
    }
)  # fmt: skip
# Operations with two names in `x-id`.
_SAME = {"ListObjectsV2": "ListObjects"}
COPIES = {"PutObject": "CopyObject", "UploadPart": "UploadPartCopy"}
_NAMES = frozenset({*SERVICE.values(), *BUCKET.values(), *OBJECT.values(), *COPIES.values()})


@dataclass(frozen=True, slots=True)
class Target:
    """Bucket and key of a request; "" for none.

    Attributes:
        has_own_host: Whether the Host header names the bucket, not the path.
    """

    bucket: str = ""
    key: str = ""
    has_own_host: bool = field(default=False, compare=False)


def target_of(raw_path: str, host: str, domain: str) -> Target:
    """Return bucket and key; `domain` is the one of virtual-hosted buckets, "" for none."""
    is_plain = raw_path.isascii() and "%" not in raw_path
    try:
        path = raw_path if is_plain else unquote_to_bytes(raw_path).decode("utf-8")
    except UnicodeDecodeError:
        raise S3Error("InvalidArgument", "The path is not UTF-8.") from None
    path = path.removeprefix("/")
    own_bucket = domain and bucket_of_host(host, domain)
    if own_bucket:
        return Target(own_bucket, path, has_own_host=True)
    bucket, _, key = path.partition("/")
    return Target(bucket, key)


def name_of_host(host: str) -> str:
    name, _, port = host.rpartition(":")
    return (name if name and port.isdigit() else host).lower().removesuffix(".")


def bucket_of_host(host: str, domain: str) -> str:
    """Return the bucket that a Host header names, "" for none."""
    name, domain = name_of_host(host), domain.lower()
    return name.removesuffix(f".{domain}") if domain and name.endswith(f".{domain}") else ""


def operation_of(
    method: str,
    target: Target,
    query: Mapping[str, str],
    *,
    is_copy: bool,
    is_signed: bool = True,
) -> str:
    """Return the name of the operation.

    Args:
        is_copy: Whether the request names a source.
        is_signed: Whether a program with a key asks, not a browser that follows a link.

    Raises:
        S3Error: NotImplemented or MethodNotAllowed; InvalidArgument for a version id that the
            operation does not take.
    """
    chosen = sorted(SUB_RESOURCES.intersection(query))
    if not target.bucket:
        if method not in SERVICE or chosen:
            raise S3Error(
                "MethodNotAllowed",
                "Only GET is allowed here, which lists the buckets.",
                headers={"Allow": ", ".join(SERVICE)},
            )
        operation: str | None = SERVICE[method]
    else:
        table = OBJECT if target.key else BUCKET
        operation = table.get((method, ",".join(chosen)))
    if operation is None:
        asked = f"{method} with ?{'&'.join(chosen)}" if chosen else method
        kind = "an object" if target.key else "a bucket"
        raise S3Error("NotImplemented", f"{asked} of {kind} is not implemented. Nothing was done.")
    if is_copy:
        operation = COPIES.get(operation, operation)
    is_page = method in READS and bool(target.key) and not is_signed
    if query and not is_page:
        _check_parameters(method, operation, query)
    return operation


def _check_parameters(method: str, operation: str, query: Mapping[str, str]) -> None:
    """Refuse a query that asks for another operation than the one that was found.

    Amazon adds features as parameters of existing requests. A server that ignored them would, for
    example, delete an object instead of its annotation. Reads do no harm, and proxies and caches
    add parameters to them, so a read is refused only for an unknown parameter without a value.
    """
    for name, value in query.items():
        if (
            not name
            or name in SUB_RESOURCES
            or name[:2].lower() == "x-"
            or name.lower() in _OF_URLS
        ):
            continue
        if method in READS:
            is_known = bool(value) or name in _READ_PARAMETERS or not name.strip("_-.0123456789")
        else:
            is_known = name == "versionId"
            if is_known and operation not in OF_VERSIONS:
                raise S3Error("InvalidArgument", "This operation does not accept a version-id.")
        if not is_known:
            raise S3Error(
                "NotImplemented",
                f"The query parameter {name[:60]!a} is not implemented for {method} requests. "
                "Nothing was done.",
            )
    asked = query.get("x-id", operation)
    asked = _SAME.get(asked, asked)
    # With another method, a signed URL must fail for its signature, not here.
    if asked != operation and (method not in READS or asked not in _NAMES):
        raise S3Error("NotImplemented", f"The operation {asked[:60]!a} is not implemented.")


# Headers about the sender, the signature, the framing and proxies.
ABOUT_THE_REQUEST = frozenset(
    {
        "x-amz-algorithm", "x-amz-api-version", "x-amz-apigw-api-id", "x-amz-cf-id",
        "x-amz-content-sha256", "x-amz-credential", "x-amz-date", "x-amz-decoded-content-length",
        "x-amz-expected-bucket-owner", "x-amz-expires", "x-amz-id-2", "x-amz-region-set",
        "x-amz-request-id", "x-amz-request-payer", "x-amz-sdk-checksum-algorithm",
        "x-amz-security-token", "x-amz-signature", "x-amz-signedheaders", "x-amz-source-account",
        "x-amz-source-arn", "x-amz-source-expected-bucket-owner", "x-amz-te", "x-amz-trailer",
        "x-amz-user-agent",
    }
)  # fmt: skip
# Headers that operations read.
_READ_HEADERS = frozenset(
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
        "x-amz-server-side-encryption-context",
        "x-amz-server-side-encryption-customer-algorithm",
        "x-amz-server-side-encryption-customer-key",
        "x-amz-server-side-encryption-customer-key-md5", "x-amz-storage-class", "x-amz-tagging",
        "x-amz-tagging-directive", "x-amz-transition-default-minimum-object-size",
        "x-amz-website-redirect-location", "x-amz-skip-destination-validation",
    }
)  # fmt: skip
# Headers without effect here: there is no MFA, no key service and no annotation.
NOTHING_TO_DO = frozenset(
    {
        "x-amz-bucket-object-lock-token", "x-amz-confirm-remove-self-bucket-access", "x-amz-mfa",
        "x-amz-object-annotation-directive", "x-amz-server-side-encryption-bucket-key-enabled",
    }
)  # fmt: skip
# Headers of which only this value is accepted; it changes nothing.
ONLY = {"x-amz-bucket-namespace": "global", "x-amz-object-lock-event-hold": "off"}
# Headers that only one operation understands.
OF_ONE = {"x-amz-copy-source-range": "UploadPartCopy"}
# Conditions of HTTP, and the operations that evaluate them.
CONDITIONS = {
    "content-range": frozenset[str](),
    "if-match": frozenset({"CompleteMultipartUpload", "CopyObject", "DeleteObject", "PutObject"}),
    "if-none-match": frozenset({"CompleteMultipartUpload", "CopyObject", "PutObject"}),
    "if-unmodified-since": frozenset[str](),
}
_CHECKSUMS = frozenset(f"x-amz-checksum-{name}" for name in checksums.ALGORITHMS)
_KNOWN = ABOUT_THE_REQUEST | _READ_HEADERS | NOTHING_TO_DO | _CHECKSUMS


def check_headers(operation: str, headers: Mapping[str, str]) -> None:
    """Refuse a write with a header that asks for something that is not implemented.

    Amazon often adds features as headers of existing requests. A server that ignored them would,
    for example, replace an object instead of appending to it.
    """
    for name, value in headers.items():
        if name in _KNOWN or name.startswith("x-amz-meta-"):
            continue
        if name in ONLY:
            is_done = value.strip().lower() == ONLY[name]
        elif name in OF_ONE:
            is_done = operation == OF_ONE[name]
        elif name in CONDITIONS:
            is_done = operation in CONDITIONS[name]
        else:
            is_done = not name.startswith("x-amz-")
        if not is_done:
            raise S3Error(
                "NotImplemented",
                f"The header {name[:80]!a} asks for something that is not implemented for "
                f"{operation}. Nothing was stored or changed.",
                details={"Header": name[:80]},
            )
