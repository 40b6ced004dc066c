"""The actions here that decide the same requests as the actions of a MinIO statement."""

from collections.abc import Collection, Iterable
from fnmatch import fnmatchcase

_IDENTICAL_ACTIONS = """
    AbortMultipartUpload BypassGovernanceRetention CreateBucket DeleteBucket DeleteBucketPolicy
    DeleteObject DeleteObjectTagging GetBucketCORS GetBucketLocation GetBucketNotification
    GetBucketObjectLockConfiguration GetBucketPolicy GetBucketPolicyStatus GetBucketTagging
    GetBucketVersioning GetEncryptionConfiguration GetLifecycleConfiguration GetObject
    GetObjectAttributes GetObjectLegalHold GetObjectRetention GetObjectTagging
    GetObjectVersionAttributes GetReplicationConfiguration ListAllMyBuckets ListBucket
    ListBucketMultipartUploads ListMultipartUploadParts PutBucketCORS PutBucketNotification
    PutBucketObjectLockConfiguration PutBucketPolicy PutBucketTagging PutBucketVersioning
    PutEncryptionConfiguration PutLifecycleConfiguration PutObject PutObjectLegalHold
    PutObjectRetention PutObjectTagging RestoreObject
"""
_READ_WITH_POLICY = """
    GetAccelerateConfiguration GetBucketAcl GetBucketLogging GetBucketRequestPayment
    GetBucketWebsite GetObjectAcl GetObjectVersionAcl
"""
# For each action here, the actions that allow the same request in MinIO. Missing on purpose: writes
# of access lists and logging, which MinIO lacks, and replication, which there needs an admin.
_GRANTED_BY = {
    **{name: [name] for name in _IDENTICAL_ACTIONS.split()},
    **{name: ["GetBucketPolicy"] for name in _READ_WITH_POLICY.split()},
    "DeleteObjectVersion": ["DeleteObject"],
    "DeleteObjectVersionTagging": ["DeleteObjectTagging"],
    "GetObjectVersion": ["GetObject"],
    "GetObjectVersionTagging": ["GetObjectTagging"],
    "ListBucketVersions": ["ListBucket", "ListBucketVersions"],
    "PutObjectVersionTagging": ["PutObjectTagging"],
}
# In Silo, a fork of MinIO, deleting a version needs s3:DeleteObjectVersion. In MinIO,
# s3:DeleteObject is enough.
_GRANTED_BY_IN_SILO = {**_GRANTED_BY, "DeleteObjectVersion": ["DeleteObjectVersion"]}
# The actions that delete a bucket or change its settings. Silo allows these actions only if a
# resource matches the bucket's bare name: `photos` does, and `photos/*` does not.
CHANGES_OF_BUCKET = frozenset(
    f"s3:{name}"
    for name in _IDENTICAL_ACTIONS.split()
    if name.startswith(("PutBucket", "DeleteBucket", "PutEncryption", "PutLifecycle"))
)
_ON_OBJECTS = ("AbortMultipartUpload", "BypassGovernanceRetention", "ListMultipartUploadParts")


def map_actions(
    named: list[str],
    excepted: list[str],
    notes: list[str],
    *,
    is_deny: bool,
    is_anonymous: bool,
    is_silo: bool = False,
) -> set[str]:
    """Return the S3 actions for a statement's Action and NotAction, without wildcards."""

    def covers(name: str) -> bool:
        is_named = _matches(name, named) if named else bool(excepted)
        return is_named and not _matches(name, excepted)

    granted_by = _GRANTED_BY_IN_SILO if is_silo and not is_deny else _GRANTED_BY
    actions = {name for name, sources in granted_by.items() if any(map(covers, sources))}
    if not is_deny:
        notes += _dropped_permission_notes(named)
        return {f"s3:{name}" for name in actions}
    if covers("DeleteObjectVersion") and (is_silo or not is_anonymous):
        actions.add("DeleteObjectVersion")
    if is_silo and covers("DeleteBucketCors"):
        actions.add("PutBucketCORS")
    # The author wanted these denied, and other releases of MinIO may do so.
    if ignored := {name for name in _GRANTED_BY if _matches(name, named)} - actions:
        notes.append(
            f"The Deny of {_format_actions(ignored)} applies here, although MinIO ignores it."
        )
    if covers("ListBucket") != covers("ListBucketVersions"):
        notes.append(
            "The Deny applies to listings of versions here. MinIO refuses those only if both "
            "s3:ListBucket and s3:ListBucketVersions are refused."
        )
    return {f"s3:{name}" for name in actions | ignored}


def _matches(name: str, patterns: Collection[str]) -> bool:
    # In MinIO this action implies s3:GetObject, but a wildcard that matches it does not.
    if name == "GetObject" and "s3:GetObjectVersion" in patterns:
        return True
    return any(fnmatchcase(f"s3:{name}".lower(), one.lower()) for one in patterns)


def _dropped_permission_notes(named: list[str]) -> Iterable[str]:
    if any(name.startswith(("admin:", "kms:")) for name in named):
        yield "Admin and KMS rights are left out: give such people a login to the admin."
    lost = {
        pattern.removeprefix("s3:")
        for pattern in named
        if not pattern.startswith(("admin:", "kms:", "sts:"))
        and not any(_matches(name, [pattern]) for name in _GRANTED_BY)
    }
    if lost:
        yield f"The Allow of {_format_actions(lost)} is left out: it has no equivalent here."


def _format_actions(names: Iterable[str]) -> str:
    return ", ".join(name if ":" in name else f"s3:{name}" for name in sorted(names))


def is_object_action(action: str) -> bool:
    return action.endswith(_ON_OBJECTS) or ("Object" in action and "Bucket" not in action)


def collapse_to_wildcards(actions: set[str], *, is_deny: bool) -> set[str]:
    """Replace whole families of actions by wildcards, because a policy may have only 20 KiB."""
    for start in ("" if is_deny else "Get", "List", "Delete"):
        family = {f"s3:{name}" for name in _GRANTED_BY if name.startswith(start)}
        if family <= actions:
            actions = actions - family | {f"s3:{start}*"}
    return actions
