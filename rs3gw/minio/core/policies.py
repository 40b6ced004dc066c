"""Rewrites MinIO's policies so that they allow nothing here that they did not allow there.

MinIO reads the same text differently than S3: it checks fewer actions, lets `bucket/*` cover the
bucket itself, and applies bucket policies to anonymous requests only. Where a statement cannot be
kept exactly, an Allow is left out and a Deny gets wider.
"""

import json
import re
from collections.abc import Iterator, Mapping
from fnmatch import fnmatchcase
from typing import Any

from rs3gw.minio.core.exports import SHAPE_ERRORS
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.policies.documents import parse_bucket_policy, parse_user_policy

Statement = dict[str, Any]
_SAME = """
    AbortMultipartUpload BypassGovernanceRetention CreateBucket DeleteBucket DeleteBucketPolicy
    DeleteObject DeleteObjectTagging GetBucketCORS GetBucketLocation GetBucketNotification
    GetBucketObjectLockConfiguration GetBucketPolicy GetBucketPolicyStatus GetBucketTagging
    GetBucketVersioning GetEncryptionConfiguration GetLifecycleConfiguration GetObjectAttributes
    GetObjectLegalHold GetObjectRetention GetObjectTagging GetObjectVersionAttributes
    GetReplicationConfiguration ListAllMyBuckets ListBucket ListBucketMultipartUploads
    ListMultipartUploadParts PutBucketCORS PutBucketNotification PutBucketObjectLockConfiguration
    PutBucketPolicy PutBucketTagging PutBucketVersioning PutEncryptionConfiguration
    PutLifecycleConfiguration PutObject PutObjectLegalHold PutObjectRetention PutObjectTagging
    RestoreObject
"""
# For each action here, the actions that allow the same request in MinIO. Missing on purpose: access
# lists and logging, which MinIO lacks, and replication, which there needs an admin's target.
_GRANTED_BY = {name: [name] for name in _SAME.split()} | {
    "DeleteObjectVersion": ["DeleteObject"],
    "DeleteObjectVersionTagging": ["DeleteObjectTagging"],
    "GetBucketAcl": ["GetBucketPolicy"],
    "GetObject": ["GetObject", "GetObjectVersion"],
    "GetObjectAcl": ["GetBucketPolicy"],
    "GetObjectVersion": ["GetObject", "GetObjectVersion"],
    "GetObjectVersionTagging": ["GetObjectTagging"],
    "ListBucketVersions": ["ListBucket", "ListBucketVersions"],
    "PutObjectVersionTagging": ["PutObjectTagging"],
}
_CLAIM = "jwt:(aud|client_id|groups|iss|name|preferred_username|sub|upn)"
_SAME_KEY = re.compile(
    r"aws:(currenttime|epochtime|referer|securetransport|sourceip|useragent|userid|username)"
    f"|{_CLAIM}"
    r"|s3:(delimiter|max-keys|prefix|x-amz-(copy-source|server-side-encryption|storage-class))",
    re.IGNORECASE,
)
_OTHER_VARIABLE = re.compile(r"\$\{(?!(aws:username|aws:userid|" + _CLAIM + r")\})[^}]*\}")
_ELEMENT = re.compile(r"Sid|Effect|Principal|Condition|(Not)?(Action|Resource)")
# What `mc anonymous set` allows.
_CANNED = re.compile(
    r"s3:((Get|Put|Delete)Object|GetBucketLocation|ListBucket(MultipartUploads)?"
    r"|AbortMultipartUpload|ListMultipartUploadParts)"
)
# A policy needs a statement; this one neither allows nor denies any S3 request.
_NOTHING = {"Effect": "Deny", "Action": "admin:*", "Resource": "*"}


def convert(document: Any, notes: list[str], *, bucket: str = "") -> str:
    """Return a user's policy, or that of a bucket; "" if the bucket needs none.

    Args:
        notes: Gets a sentence for each right that is lost.

    Raises:
        S3Error: MalformedPolicy.
    """
    try:
        given = _listed(document.get("Statement"))
        if bucket:
            statements = _for_anonymous(given, notes)
        else:
            statements = [new for old in given for new in _convert(old, notes)] or [_NOTHING]
    except SHAPE_ERRORS:
        raise S3Error("MalformedPolicy", "The policy has an unknown format.") from None
    # MinIO exports sets in changing order; a second import must find the same text.
    text = json.dumps({"Version": "2012-10-17", "Statement": _sorted(statements)})
    if not bucket:
        parse_user_policy(text)
    elif statements:
        parse_bucket_policy(text, bucket=bucket)
    return text if statements else ""


def _listed(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value] if value else []


def _sorted(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _sorted(inner) for name, inner in value.items()}
    return sorted(map(_sorted, value), key=str) if isinstance(value, list) else value


def _for_anonymous(given: list[Statement], notes: list[str]) -> list[Statement]:
    public = [s for s in given if s["Principal"] == "*" or "*" in _listed(s["Principal"]["AWS"])]
    if len(public) < len(given):
        notes.append("Statements for named principals are left out: MinIO ignores them.")
    public = [statement | {"Principal": {"AWS": ["*"]}} for statement in public]
    if all(map(_is_canned, public)):
        # Unchanged, so that `mc anonymous` can still read and remove them.
        return public
    statements = [new for old in public for new in _convert(old, notes)]
    return [_with_condition(one, "aws:PrincipalType", ["Anonymous"]) for one in statements]


def _is_canned(statement: Statement) -> bool:
    return (
        statement["Effect"] == "Allow"
        and all(map(_CANNED.fullmatch, _listed(statement.get("Action") or "*")))
        and all(set(keys) == {"s3:prefix"} for keys in statement.get("Condition", {}).values())
        and "${" not in str(statement)
    )


def _with_condition(statement: Statement, key: str, values: list[str]) -> Statement:
    conditions = statement.get("Condition", {})
    equals = {**conditions.get("StringEquals", {}), key: values}
    return statement | {"Condition": {**conditions, "StringEquals": equals}}


def _convert(old: Statement, notes: list[str]) -> Iterator[Statement]:
    if not all(map(_ELEMENT.fullmatch, old)):
        raise ValueError("unknown element")
    is_deny = old["Effect"] != "Allow"
    if not is_deny and any(
        name.startswith(("admin:", "kms:")) for name in _listed(old.get("Action"))
    ):
        notes.append("Admin and KMS rights are left out: give such people a login to the admin.")
    actions = _actions(old, is_deny=is_deny)
    if not actions:
        return
    new = {name: old[name] for name in ("Sid", "Effect", "Principal") if old.get(name)}
    new["Action"] = actions
    unknown: list[str] = []
    new |= _resources(old, unknown, is_deny=is_deny)
    for operator, keys in (old.get("Condition") or {}).items():
        for key, values in keys.items():
            if _is_same_condition(new, operator, key) and not _OTHER_VARIABLE.search(str(values)):
                new.setdefault("Condition", {}).setdefault(operator, {})[key] = values
            else:
                unknown.append(key)
    if unknown:
        result = "A Deny applies regardless of" if is_deny else "An Allow is left out because of"
        notes.append(
            f"{result} {', '.join(unknown)}, which rs3gw does not support or interprets "
            "differently."
        )
    if is_deny or not unknown:
        yield new
        if not is_deny and "s3:PutObject" in actions:
            # Clients such as rclone send this header with each upload, and MinIO ignores it.
            private = ["bucket-owner-full-control", "private"]
            yield _with_condition(new | {"Action": ["s3:PutObjectAcl"]}, "s3:x-amz-acl", private)


def _actions(statement: Statement, *, is_deny: bool) -> list[str]:
    named, excepted = _listed(statement.get("Action")), _listed(statement.get("NotAction"))

    def covers(names: list[str]) -> bool:
        is_named = _matches(names, named) if named else bool(excepted)
        return is_named and not _matches(names, excepted)

    actions = {
        f"s3:{name}"
        for name, sources in _GRANTED_BY.items()
        if covers(sources) or (is_deny and covers([name]))
    }
    # Keep policies short: they may have 20 KiB.
    for start in ("" if is_deny else "Get", "List", "Delete"):
        family = {f"s3:{name}" for name in _GRANTED_BY if name.startswith(start)}
        if family <= actions:
            actions = actions - family | {f"s3:{start}*"}
    return [*actions, *(name for name in named if is_deny and name.startswith("sts:"))]


def _matches(names: list[str], patterns: list[str]) -> bool:
    return any(fnmatchcase(f"s3:{name}".lower(), one.lower()) for name in names for one in patterns)


def _resources(old: Statement, unknown: list[str], *, is_deny: bool) -> Mapping[str, list[str]]:
    """Return the resources of a statement, and add those to `unknown` that cannot be kept."""
    element = "NotResource" if old.get("NotResource") else "Resource"
    # Whether a wider pattern means fewer rights.
    may_widen = is_deny == (element == "Resource")
    patterns = set()
    for given in _listed(old.get(element)):
        pattern = _OTHER_VARIABLE.sub("*", given)
        bucket, slash, key = pattern.partition("/")
        # MinIO compares patterns with "bucket/", so `*-logs` matches no bucket there.
        is_odd = not may_widen and re.search(r"[*?]", bucket) and not bucket.endswith("*")
        if pattern != given or (is_odd and not slash):
            unknown.append(given)
            if not may_widen:
                continue
        patterns.add(pattern)
        if slash and not key.strip("*") and not is_odd and "Principal" not in old:
            patterns.add(bucket)
    return {element: list(patterns)} if patterns or not is_deny else {"Resource": ["*"]}


def _is_same_condition(statement: Statement, operator: str, key: str) -> bool:
    if not key.lower().startswith("s3:existingobjecttag/"):
        return bool(_SAME_KEY.fullmatch(key))
    # Here only reads know the tags of their object.
    needs_tag = statement["Effect"] == "Allow" and operator in ("StringEquals", "StringLike")
    return needs_tag or all(action.startswith("s3:Get") for action in statement["Action"])
