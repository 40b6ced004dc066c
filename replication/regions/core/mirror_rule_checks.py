"""Names the rules of a mirror, and decides which changes would leave its copy incomplete."""

import hashlib
import re
from collections.abc import Container

from replication.core.filters import ReplicationFilter
from replication.core.rules import Rule

NAME_CHARS_MAX = 63
_BUCKET_CHARS_KEPT = 40
_HASH_CHARS = 16
_HASH = re.compile(f"[0-9a-f]{{{_HASH_CHARS}}}")


def new_rule_name(bucket: str, region: str, taken: Container[str]) -> str:
    """Return the name of a new rule; nodes that know the same rules compute the same one."""
    name = f"{bucket}@{region}"
    while len(name) > NAME_CHARS_MAX or name in taken:
        digest = hashlib.sha256(name.encode()).hexdigest()
        name = f"{bucket[:_BUCKET_CHARS_KEPT]}@{digest[:_HASH_CHARS]}"
    return name


def is_made_by_mirror(rule: Rule) -> bool:
    """Return whether a mirror created a rule, as opposed to taking in an existing one."""
    bucket, _, suffix = rule.name.partition("@")
    is_hashed = bucket == rule.bucket[:_BUCKET_CHARS_KEPT] and bool(_HASH.fullmatch(suffix))
    return rule.is_mirror and (is_hashed or (bucket, suffix) == (rule.bucket, rule.region))


def describe_copy_changes(rule: Rule) -> str:
    """Return how a rule's copies differ from their originals; "" if they do not."""
    if rule.target_bucket != rule.bucket:
        return f"copies to the bucket {rule.target_bucket}"
    return "transforms objects" if rule.transforms else ""


def forbidden_edit_reason(former: Rule, rule: Rule) -> str:
    """Return what an edit of a mirror's rule would do that a mirror forbids; "" for nothing."""
    problems = {
        "get another bucket or region": (rule.bucket, rule.region)
        != (former.bucket, former.region),
        "get another destination bucket, or transforms": bool(describe_copy_changes(rule)),
        "be switched off": not rule.is_enabled,
        "have a filter": rule.filter != ReplicationFilter(),
        "skip deletes": not (rule.delete_markers and rule.version_deletes),
        "skip expiries": not rule.expiries,
        "skip tags and locks": not rule.replica_changes,
        "skip existing objects": rule.since_hlc > former.since_hlc,
        "stop forwarding": former.forwards and not rule.forwards,
        "stop encrypting": not rule.encryption,
    }
    return next((problem for problem, is_found in problems.items() if is_found), "")


def exclusion_hint(bucket: str, region: str) -> str:
    return (
        f"To stop copying {bucket}, leave it out of the mirror: on the page Mirrors, or with "
        f"`rs3gw mirror leave-out {region} {bucket}`."
    )
