"""Routes a request to its S3 operation, and refuses unimplemented ones."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from urllib.parse import unquote_to_bytes

from replication.core.setting_table import S3_APIS
from rs3gw.s3.core.errors import S3Error

# Query parameters that select an operation. Most combinations return 501.
SUB_RESOURCES = frozenset(
    {
        "abac", "acl", "analytics", "annotation", "attributes", "delete", "intelligent-tiering",
        "inventory", "legal-hold", "location", "metadataAnnotationTable", "metadataConfiguration",
        "metadataInventoryTable", "metadataJournalTable", "metadataTable", "metrics", "partNumber",
        "policyStatus", "renameObject", "restore", "retention", "select", "tagging", "torrent",
        "uploadId", "uploads", "versions", *(api.parameter for api in S3_APIS),
    }
)  # fmt: skip
READS = frozenset({"GET", "HEAD"})
# Parameters of reads. They may be empty, and writes ignore them.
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
_V2_URL_PARAMETERS = frozenset(
    {
        "awsaccesskeyid", "signature", "expires", "cache-control", "content-disposition",
        "content-encoding", "content-language", "content-md5", "content-type",
    }
)  # fmt: skip
# Parameters that turn a write into something else: two of operations in Amazon's model that are not
# served, and those by which other stores append to an object.
NOT_SERVED = frozenset({"annotationName", "append", "id", "position"})
# In any spelling, because `?uploadid=1&partnumber=2` must not replace the object with a part.
_NEVER_IGNORED = frozenset(name.lower() for name in (*NOT_SERVED, *SUB_RESOURCES, "versionId"))

SERVICE = {"GET": "ListBuckets"}
BUCKET = {
    ("GET", ""): "ListObjects",
    ("HEAD", ""): "HeadBucket",
    ("PUT", ""): "CreateBucket",
    ("DELETE", ""): "DeleteBucket",
    ("GET", "location"): "GetBucketLocation",
    ("GET", "versions"): "ListObjectVersions",
    ("GET", "uploads"): "ListMultipartUploads",
    ("POST", ""): "PostObject",
    ("POST", "delete"): "DeleteObjects",
    ("GET", "policyStatus"): "GetBucketPolicyStatus",
    **{
        (method, api.parameter): name
        for api in S3_APIS
        for method, name in api.operations().items()
    },
}
# They create or delete a bucket, or change one of its settings.
BUCKET_CHANGES = frozenset(
    name for (method, _), name in BUCKET.items() if method in ("PUT", "DELETE")
) | {"TagResource", "UntagResource"}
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
VERSIONED_WRITES = frozenset(
    {
        "DeleteObject", "DeleteObjectTagging", "PutObjectAcl", "PutObjectLegalHold",
        "PutObjectRetention", "PutObjectTagging", "RestoreObject",
    }
)  # fmt: skip
# Operations with two names in `x-id`.
_OPERATION_ALIASES = {"ListObjectsV2": "ListObjects"}
COPIES = {"PutObject": "CopyObject", "UploadPart": "UploadPartCopy"}
_NAMES = frozenset({*SERVICE.values(), *BUCKET.values(), *OBJECT.values(), *COPIES.values()})
_READ_NAMES = frozenset(name for name in _NAMES if name.startswith(("Get", "Head", "List")))
_KNOWN_PARAMETERS = SUB_RESOURCES | _READ_PARAMETERS


@dataclass(frozen=True, slots=True)
class Target:
    """Bucket and key of a request; "" for none.

    Attributes:
        has_own_host: Whether the Host header names the bucket, not the path.
    """

    bucket: str = ""
    key: str = ""
    has_own_host: bool = field(default=False, compare=False)


def parse_target(raw_path: str, host: str, domain: str) -> Target:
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


def hostname_of(host: str) -> str:
    name, _, port = host.rpartition(":")
    return (name if name and port.isdigit() else host).lower().removesuffix(".")


def bucket_of_host(host: str, domain: str) -> str:
    """Return the bucket that a Host header names, "" for none."""
    name, domain = hostname_of(host), domain.lower()
    return name.removesuffix(f".{domain}") if domain and name.endswith(f".{domain}") else ""


def resolve_operation(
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
        is_signed: Whether the client is a program with a key, not a browser that follows a link.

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
    example, delete an object instead of its annotation.
    """
    is_write = method not in READS
    for name, value in query.items():
        if name == "versionId" and is_write and operation not in VERSIONED_WRITES:
            raise S3Error("InvalidArgument", "This operation does not accept a version-id.")
        if name in _KNOWN_PARAMETERS or name[:2].lower() == "x-":
            continue
        if not _is_ignored(method, name, value):
            raise S3Error(
                "NotImplemented",
                f"The query parameter {name[:60]!a} is not implemented for {method} requests. "
                "Nothing was done.",
            )
    asked = query.get("x-id", operation)
    asked = _OPERATION_ALIASES.get(asked, asked)
    if asked == operation:
        return
    # An AbortMultipartUpload that lacks its upload id must not delete the object. With another
    # method, a signed URL must fail for its signature, not here.
    is_incomplete = is_write and SUB_RESOURCES.isdisjoint(query) and asked not in _READ_NAMES
    if is_incomplete or asked not in _NAMES:
        raise S3Error("NotImplemented", f"The operation {asked[:60]!a} is not implemented.")


def _is_ignored(method: str, name: str, value: str) -> bool:
    """Return whether an unknown parameter is harmless, like those that programs and caches add."""
    lower = name.lower()
    if lower in _V2_URL_PARAMETERS or not name.strip("_-.0123456789"):
        return True
    # Without a value, it is a sub-resource. On a DELETE, it may say which version is meant.
    if not value or method == "DELETE":
        return False
    return method in READS or lower not in _NEVER_IGNORED
