"""Rewrites MinIO's policies so that they decide every request here as they did there.

MinIO reads the same text differently than S3: see the mappings of actions, resources and
conditions. It also applies bucket policies to anonymous requests only. Where a statement cannot be
kept exactly, an Allow is left out or a Deny gets wider, and a note says so.
"""

import json
import re
from collections.abc import Iterator
from typing import Any

from rs3gw.importing.minio.core import known_settings
from rs3gw.importing.minio.core.action_mapping import (
    CHANGES_OF_BUCKET,
    collapse_to_wildcards,
    is_object_action,
    map_actions,
)
from rs3gw.importing.minio.core.condition_mapping import (
    OTHER_VARIABLE,
    Conditions,
    condition_holds,
    substitute_username,
)
from rs3gw.importing.minio.core.exports import SHAPE_ERRORS
from rs3gw.importing.minio.core.resource_mapping import Resources, map_resources
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.policies import action_names, condition_keys, review

Statement = dict[str, Any]
# Requests that need other actions here than in MinIO, whatever a policy says.
GENERAL_DIFFERENCES = (
    "Listing the buckets needs s3:ListAllMyBuckets here. Without it, MinIO lists those that a user "
    "may read.",
    "A read of a missing key gets 404 here if the user has s3:ListBucket, else 403. In MinIO, "
    "s3:GetObject decides that.",
    "An upload with tags also needs s3:PutObjectTagging here, and a copy of an object with tags "
    "s3:GetObjectTagging.",
    "An upload with a legal hold also needs s3:PutObjectLegalHold here.",
    "A request that asks to bypass governance retention needs s3:BypassGovernanceRetention here, "
    "even if the object is not locked.",
    "ACLs: reading that of an object needs s3:GetBucketPolicy on the object here, not on its "
    "bucket, and setting it to private needs s3:PutObject. No imported user may set other ACLs, "
    "which MinIO ignores in uploads, or that of a bucket.",
)
# What `mc anonymous set` allows.
_CANNED = re.compile(
    r"s3:((Get|Put|Delete)Object|GetBucketLocation|ListBucket(MultipartUploads)?"
    r"|AbortMultipartUpload|ListMultipartUploadParts)"
)
# A policy needs a statement; this one neither allows nor denies any S3 request.
_NO_OP_STATEMENT = {"Effect": "Deny", "Action": "admin:*", "Resource": "*"}


def convert(
    document: Any, notes: list[str], *, bucket: str = "", root: str = "", is_silo: bool = False
) -> str:
    """Return a user's policy, or that of a bucket; "" if the bucket needs none.

    Args:
        notes: Gets a sentence for each difference.
        root: The name of MinIO's root user, if the policy belongs to one of its keys.
        is_silo: Whether to read the policy as Silo does, a fork of MinIO that allows less.

    Raises:
        S3Error: MalformedPolicy.
    """
    try:
        if known_settings.unknown_fields(known_settings.POLICY_ELEMENTS, document):
            raise S3Error("MalformedPolicy", "The policy has an unknown element.")
        given = as_list(document.get("Statement"))
        if bucket:
            statements = _convert_bucket_statements(given, notes, is_silo=is_silo)
        else:
            statements = [
                new
                for old in given
                for new in _convert_statement(old, notes, root or None, is_silo=is_silo)
            ]
            statements = statements or [_NO_OP_STATEMENT]
    except SHAPE_ERRORS:
        raise S3Error("MalformedPolicy", "The policy has an unknown format.") from None
    # MinIO exports sets in changing order; a second import must find the same text.
    text = json.dumps({"Version": "2012-10-17", "Statement": _sort_recursively(statements)})
    if statements:
        review.validate_policy(text, bucket=bucket)
    return text if statements else ""


def as_list(value: Any) -> list[Any]:
    """Return a policy element as a list; the element may be a list, one value, or empty."""
    if isinstance(value, list):
        return value
    return [value] if value else []


def _sort_recursively(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _sort_recursively(inner) for name, inner in value.items()}
    return sorted(map(_sort_recursively, value), key=str) if isinstance(value, list) else value


def _convert_bucket_statements(
    given: list[Statement], notes: list[str], *, is_silo: bool
) -> list[Statement]:
    public = [s for s in given if _is_wildcard_principal(s["Principal"])]
    if len(public) < len(given):
        notes.append("Statements for named principals are left out: MinIO ignores them.")
    public = [statement | {"Principal": {"AWS": ["*"]}} for statement in public]
    if public and all(map(_is_canned_statement, public)):
        # Unchanged, so that `mc anonymous` can still read and remove them.
        notes.append(
            "What is public is open to signed requests of all users here. Anonymous requests for "
            "versions are refused."
        )
        return public
    statements = [
        new for old in public for new in _convert_statement(old, notes, "", is_silo=is_silo)
    ]
    fitted = filter(None, map(_restrict_to_bucket_policy, statements))
    return [_with_condition(one, "aws:PrincipalType", ["Anonymous"]) for one in fitted]


def _restrict_to_bucket_policy(statement: Statement) -> Statement | None:
    """Remove the actions and conditions that a bucket policy may not have, and that do nothing."""
    actions = set(statement["Action"]) - {"s3:CreateBucket", "s3:ListAllMyBuckets"}
    kept: dict[str, dict[str, Any]] = {}
    for operator, keys in statement.get("Condition", {}).items():
        for name, values in keys.items():
            key = condition_keys.find(name)
            if key is None or key.actions is None or key.actions & actions:
                kept.setdefault(operator, {})[name] = values
            elif not condition_holds(operator, values, ()):
                return None
    return statement | {"Action": list(actions), "Condition": kept} if actions else None


def _is_wildcard_principal(principal: Any) -> bool:
    names = as_list(principal if isinstance(principal, str) else principal["AWS"])
    return any(set(name) == {"*"} for name in names)


def _is_canned_statement(statement: Statement) -> bool:
    conditions = statement.get("Condition", {})
    return (
        statement["Effect"] == "Allow"
        and all(map(_CANNED.fullmatch, as_list(statement.get("Action") or "*")))
        and all(set(keys) == {"s3:prefix"} for keys in conditions.values())
        and set(conditions) <= {"StringEquals", "StringLike"}
        and "${" not in str(statement)
    )


def _with_condition(statement: Statement, key: str, values: list[str]) -> Statement:
    conditions = statement.get("Condition", {})
    equals = {**conditions.get("StringEquals", {}), key: values}
    return statement | {"Condition": {**conditions, "StringEquals": equals}}


def _convert_statement(
    old: Statement, notes: list[str], caller: str | None, *, is_silo: bool
) -> Iterator[Statement]:
    """Yield the statements for one of MinIO; `caller` is as in `Conditions`."""
    if known_settings.unknown_fields(known_settings.STATEMENT_ELEMENTS, old):
        raise ValueError("unknown element")
    is_deny = old["Effect"] != "Allow"
    named, excepted = as_list(old.get("Action")), as_list(old.get("NotAction"))
    actions = map_actions(
        named, excepted, notes, is_deny=is_deny, is_anonymous=caller == "", is_silo=is_silo
    )
    of_sts = [name for name in named if is_deny and name.startswith("sts:")]
    of_sts = list(filter(action_names.matching_actions, of_sts))
    if not actions and not of_sts:
        return
    # Here only reads know the tags of their object.
    only_reads = all(action.startswith("s3:Get") for action in actions)
    conditions = Conditions(caller, is_deny, may_use_tags=only_reads)
    conditions.add_all(old.get("Condition") or {})
    if conditions.never_holds:
        return
    element = "NotResource" if old.get("NotResource") else "Resource"
    resources, unknown = _convert_resources(old, element, caller)
    if unknown := sorted(unknown + conditions.unknown):
        result = "A Deny applies regardless of" if is_deny else "An Allow is left out because of"
        notes.append(
            f"{result} {', '.join(unknown)}, which rs3gw does not support or interprets "
            "differently."
        )
        if not is_deny:
            return
    notes += conditions.notes
    base = {name: old[name] for name in ("Sid", "Effect", "Principal") if old.get(name)}
    if conditions.block:
        base["Condition"] = conditions.block
    if of_sts:
        # MinIO ignores the resources of these actions.
        yield base | {"Action": of_sts, "Resource": ["*"]}
    bare_names = resources.buckets & resources.objects
    if is_silo and not is_deny and element == "Resource" and bare_names != resources.buckets:
        on_bare_names = Resources(bare_names, frozenset())
        yield from _build_statements(base, actions & CHANGES_OF_BUCKET, element, on_bare_names)
        actions -= CHANGES_OF_BUCKET
    yield from _build_statements(base, actions, element, resources)


def _build_statements(
    base: Statement, actions: set[str], element: str, resources: Resources
) -> Iterator[Statement]:
    """Yield `base` with the actions and resources, split in two if they need other patterns."""
    is_deny = base["Effect"] != "Allow"
    if resources.can_share_statement and "Principal" not in base:
        parts = [
            (collapse_to_wildcards(actions, is_deny=is_deny), resources.buckets | resources.objects)
        ]
    else:
        on_objects = set(filter(is_object_action, actions))
        # A bucket policy is refused if an action fits none of its resources.
        objects = frozenset(one for one in resources.objects if set(one) & set("/*?"))
        parts = [(on_objects, objects), (actions - on_objects, resources.buckets)]
    for some_actions, patterns in parts:
        if not some_actions or (not patterns and element == "Resource"):
            continue
        new = base | {"Action": list(some_actions)}
        new |= {element: list(patterns)} if patterns else {"Resource": ["*"]}
        yield new
        if not is_deny and "s3:PutObject" in some_actions:
            # Clients such as rclone send this header with each upload, and MinIO ignores it.
            private = ["bucket-owner-full-control", "private"]
            yield _with_condition(new | {"Action": ["s3:PutObjectAcl"]}, "s3:x-amz-acl", private)


def _convert_resources(
    old: Statement, element: str, caller: str | None
) -> tuple[Resources, list[str]]:
    """Return the resources of a statement, and the patterns that cannot be kept."""
    given = as_list(old.get(element))
    unknown = [one for one in given if OTHER_VARIABLE.search(one)]
    # These count for a Deny only, which gets wider by a wider Resource or a shorter NotResource.
    kept = [one for one in given if element == "Resource" or one not in unknown]
    patterns = [substitute_username(OTHER_VARIABLE.sub("*", one), caller) for one in kept]
    if not given and old["Effect"] != "Allow":
        patterns = ["*"]
    return map_resources(patterns, is_bucket_policy="Principal" in old), unknown
