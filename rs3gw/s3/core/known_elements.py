"""Refuse XML documents of requests with elements that are not implemented.

Only requests are checked. Documents that another version of rs3gw stored stay readable.
"""

from collections.abc import Mapping
from functools import cache
from xml.etree.ElementTree import Element

from rs3gw.s3.core import xml
from rs3gw.s3.core.errors import S3Error
from rs3gw.storage.core import checksums

_PART_CHECKSUMS = " ".join(f"Part/Checksum{name.upper()}" for name in checksums.ALGORITHMS)
_TAGS = "TagSet TagSet/Tag* TagSet/Tag/Key TagSet/Tag/Value"
_ACL = (
    "Owner Owner/ID Owner/DisplayName AccessControlList AccessControlList/Grant* "
    "AccessControlList/Grant/Permission AccessControlList/Grant/Grantee "
    "AccessControlList/Grant/Grantee/ID AccessControlList/Grant/Grantee/DisplayName "
    "AccessControlList/Grant/Grantee/EmailAddress AccessControlList/Grant/Grantee/URI"
)
# Paths of elements by operation; a star marks elements that may be repeated. Other operations have
# parsers that refuse unknown elements.
ELEMENTS: Mapping[str, str] = {
    # Some clients send the parts as ListParts returned them, with size and date.
    "CompleteMultipartUpload": (
        f"Part* Part/PartNumber Part/ETag Part/LastModified Part/Size {_PART_CHECKSUMS}"
    ),
    "CreateBucket": "LocationConstraint Tags Tags/Tag* Tags/Tag/Key Tags/Tag/Value",
    "DeleteObjects": (
        "Quiet Object* Object/Key Object/VersionId Object/ETag Object/LastModifiedTime Object/Size"
    ),
    "PutBucketAcl": _ACL,
    "PutBucketCors": (
        "CORSRule* CORSRule/ID CORSRule/AllowedHeader* CORSRule/AllowedMethod* "
        "CORSRule/AllowedOrigin* CORSRule/ExposeHeader* CORSRule/MaxAgeSeconds"
    ),
    "PutBucketEncryption": (
        "Rule* Rule/BucketKeyEnabled Rule/ApplyServerSideEncryptionByDefault "
        "Rule/ApplyServerSideEncryptionByDefault/SSEAlgorithm "
        "Rule/ApplyServerSideEncryptionByDefault/KMSMasterKeyID "
        "Rule/BlockedEncryptionTypes Rule/BlockedEncryptionTypes/EncryptionType*"
    ),
    "PutBucketOwnershipControls": "Rule* Rule/ObjectOwnership",
    "PutBucketRequestPayment": "Payer",
    "PutBucketTagging": _TAGS,
    # MinIO's clients send the last two.
    "PutBucketVersioning": "Status MfaDelete MFADelete ExcludeFolders",
    "PutObjectAcl": _ACL,
    "PutObjectLegalHold": "Status",
    "PutObjectLockConfiguration": (
        "ObjectLockEnabled Rule Rule/DefaultRetention Rule/DefaultRetention/Mode "
        "Rule/DefaultRetention/Days Rule/DefaultRetention/Years"
    ),
    "PutObjectRetention": "Mode RetainUntilDate EventHold",
    "PutObjectTagging": _TAGS,
    "TagResource": _TAGS.replace("TagSet", "Tags"),
}
# Elements with only one accepted value, and elements of features that are not implemented.
ONLY_VALUES = {
    "BlockedEncryptionTypes/EncryptionType": "NONE",
    "EventHold": "OFF",
    "ExcludeFolders": "false",
    "MFADelete": "Disabled",
}
NOT_IMPLEMENTED = frozenset(
    {"Bucket", "DefaultEventHold", "EventHoldDuration", "ExcludedPrefixes", "Location"}
)


def check_document(operation: str, body: bytes) -> None:
    """Refuse a document with elements that its operation does not know.

    Malformed XML and other documents are left to the operation, which has its own errors.
    """
    if operation not in ELEMENTS or not body.strip():
        return
    try:
        root = xml.parse(body)
    except S3Error:
        return
    code = "MalformedACLError" if operation.endswith("Acl") else "MalformedXML"
    _check_children(root, "", _known_paths(operation), code)


@cache
def _known_paths(operation: str) -> Mapping[str, bool]:
    """Return the known paths of elements, and whether each may be repeated."""
    return {path.rstrip("*"): path.endswith("*") for path in ELEMENTS[operation].split()}


def _check_children(parent: Element, prefix: str, paths: Mapping[str, bool], code: str) -> None:
    seen = set()
    for child in parent:
        path = f"{prefix}{child.tag}"
        if path not in paths and child.tag in NOT_IMPLEMENTED:
            raise _not_implemented(child)
        if path not in paths or (child.tag in seen and not paths[path]):
            problem = "may appear only once" if path in paths else "is not known"
            raise S3Error(code, f"The element {child.tag[:80]!a} {problem} in {parent.tag[:80]!a}.")
        seen.add(child.tag)
        only = next((text for end, text in ONLY_VALUES.items() if path.endswith(end)), None)
        if only is not None and (child.text or "").strip() != only:
            raise _not_implemented(child)
        if len(child):
            _check_children(child, f"{path}/", paths, code)


def _not_implemented(element: Element) -> S3Error:
    return S3Error("NotImplemented", f"{element.tag} is not supported.")
