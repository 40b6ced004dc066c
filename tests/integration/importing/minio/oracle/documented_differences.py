"""The differences between MinIO and the node that the manual documents.

They are those of docs/guide/move-from-minio.md, unless a function names another page. Each function
gets the `Recording`, the question, and copies of both answers, and removes one difference.
"""

from email.header import decode_header, make_header

from tests.integration.importing.minio.oracle.drawn_values import (
    ENCRYPTION,
    NESTED_KEYS,
    on_the_wire,
)
from tests.integration.importing.minio.oracle.signed_requests import ANONYMOUS

DEFAULT_ENCRYPTION = "Rule/ApplyServerSideEncryptionByDefault"


def whole_seconds(recording, question, theirs, ours):
    """Listings have whole seconds."""
    for row in theirs.get("rows", []):
        if "LastModified" in row:
            row["LastModified"] = row["LastModified"][:19] + ".000Z"


def storage_class(recording, question, theirs, ours):
    """Versions arrive without their storage class. No question asks for additional checksums."""
    theirs.pop("x-amz-storage-class", None)


def kms_becomes_sse_s3(recording, question, theirs, ours):
    """SSE-KMS becomes SSE-S3, because no seed creates a key of the same name first."""
    for name in (ENCRYPTION, f"{DEFAULT_ENCRYPTION}/SSEAlgorithm"):
        if theirs.get(name) == "aws:kms":
            theirs[name] = "AES256"
    theirs.pop(f"{ENCRYPTION}-aws-kms-key-id", None)
    theirs.pop(f"{ENCRYPTION}-context", None)
    theirs.pop(f"{DEFAULT_ENCRYPTION}/KMSMasterKeyID", None)


def default_encryption(recording, question, theirs, ours):
    """The unencrypted objects of a bucket with a default encryption are encrypted too."""
    if "body" in theirs and recording.has_default_encryption(question.request.bucket):
        theirs.setdefault(ENCRYPTION, "AES256")


def encoded_metadata(recording, question, theirs, ours):
    """Metadata that is not ASCII is returned as RFC 2047 (docs/reference/s3-compatibility.md)."""
    for answer in (theirs, ours):
        for name in answer:
            if name.startswith("x-amz-meta-"):
                answer[name] = _as_text(answer[name])


def latin_1_file_names(recording, question, theirs, ours):
    """A Content-Disposition in Latin-1 comes back in UTF-8."""
    if "content-disposition" in theirs:
        theirs["content-disposition"] = on_the_wire(_as_text(theirs["content-disposition"]))


def _as_text(value):
    if value.startswith("=?"):
        return str(make_header(decode_header(value)))
    try:
        return value.encode("latin-1").decode()
    except UnicodeDecodeError:
        return value


def hidden_keys(recording, question, theirs, ours):
    """MinIO does not list `a/b` while `a` is an object or a delete marker, and the node does."""
    outer, inner = NESTED_KEYS
    is_hidden = (question.request.bucket, outer) in recording.session.versions
    if is_hidden and "rows" in theirs and "rows" in ours:
        for answer in (theirs, ours):
            answer["rows"] = [row for row in answer["rows"] if row["Key"] != inner]
            answer["prefixes"] = [one for one in answer["prefixes"] if one != f"{outer}/"]


def canned_policies(recording, question, theirs, ours):
    """A policy like those of `mc anonymous set` admits signed requests too, but not to versions."""
    request = question.request
    if "is allowed" not in ours or request.bucket not in recording.session.canned_policies:
        return
    if request.user == ANONYMOUS and request.query.keys() & {"versions", "versionId"}:
        theirs["is allowed"] &= ours["is allowed"]
    elif theirs.get("code") == "AccessDenied" and ours["is allowed"]:
        theirs["is allowed"] = recording.is_allowed_anonymously(request)


def disabled_groups(recording, question, theirs, ours):
    """Users in a disabled group arrive disabled. The oldest MinIO leaves them their own rights."""
    user = question.request.user
    is_member = recording.session.user_of(user) in recording.users_in_disabled_groups
    if is_member and "is allowed" in theirs:
        theirs["is allowed"] = False


def unusable_user_names(recording, question, theirs, ours):
    """A user is left out if it is named `root`, or if its name is no valid access key here."""
    user = question.request.user
    is_left_out = recording.session.user_of(user) == "root" or "+" in user
    if is_left_out and ours.get("code") == "InvalidAccessKeyId":
        theirs["is allowed"] = False


DIFFERENCES = (
    whole_seconds,
    storage_class,
    kms_becomes_sse_s3,
    default_encryption,
    encoded_metadata,
    hidden_keys,
    canned_policies,
    disabled_groups,
    unusable_user_names,
    latin_1_file_names,
)
