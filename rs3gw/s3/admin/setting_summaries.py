"""Describes each setting of a bucket in a few sentences."""

import json
from contextlib import suppress
from typing import Any
from xml.dom import minidom

from rs3gw.common.units import format_bytes
from rs3gw.notifications import targets
from rs3gw.notifications.core.rules import rules_in
from rs3gw.s3 import bucket_settings, traffic
from rs3gw.s3.buckets.permissions import heeds_public_acls
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.policies.acl import is_public_acl
from rs3gw.s3.core.policies.documents import parse_bucket_policy
from rs3gw.s3.core.policies.model import is_public
from rs3gw.s3.lifecycle.core.rules import LifecycleRule
from rs3gw.s3.lifecycle.versions import has_endpoint, rules_of
from rs3gw.storage.core.history import History
from rs3gw.storage.history import complete_since
from rs3gw.storage.models import Bucket

VERSIONING = {
    "": "Off: overwritten and deleted objects are gone.",
    "Enabled": "On: overwritten and deleted objects can be restored.",
    "Suspended": "Suspended: existing versions stay, new ones are not kept.",
}
LOCK_MODES = {
    "GOVERNANCE": "Governance: users with a special permission can lift the lock",
    "COMPLIANCE": "Compliance: nobody can lift the lock, not even an administrator",
}
BLOCKS = {
    "block_public_policy": "Refuse new public policies",
    "restrict_public_buckets": "Ignore a public policy",
    "block_public_acls": "Refuse new public access control lists",
    "ignore_public_acls": "Ignore public access control lists",
}
OWNERS = {
    "ObjectWriter": "The account that writes them",
    "BucketOwnerPreferred": "The bucket's account, if the writer agrees",
    "BucketOwnerEnforced": "The bucket's account; access control lists are off",
}


def of(bucket: Bucket) -> dict[str, list[str]]:
    """Return some lines for each setting; none if it is not set."""
    config, logs = bucket_settings.of(bucket), traffic.target_of(bucket)
    texts, lock = config.texts, ["On."] if config.lock else []
    if default := config.lock and config.lock.default:
        span = _count(default.days, "day") if default.days else _count(default.years, "year")
        lock = [f"New versions are locked for {span}.", f"{LOCK_MODES[default.mode]}."]
    blocks = [f"{v}." for name, v in BLOCKS.items() if getattr(config.public_access_block, name)]
    private = "Private."
    if heeds_public_acls(config):
        private += " Clients can make single objects public."
    return {
        "versioning": [VERSIONING[bucket.versioning]],
        "lifecycle": [lifecycle_rule(rule) for rule in rules_of(bucket)],
        "history": _history(bucket) if bucket.history else [],
        "object_lock": lock,
        "encryption": ["New objects are encrypted."] * ("encryption" in texts),
        "public_access_block": [
            "Public: anybody has access." if is_open_to_all(bucket) else private,
            *blocks,
        ],
        "policy": policy_lines(texts["policy"], bucket) if "policy" in texts else [],
        "acl": [
            f"{grant.grantee.rpartition('/')[2]}: {grant.permission.lower().replace('_', ' ')}"
            for grant in config.acl_of(bucket).grants
        ],
        "ownership": [f"{OWNERS[config.ownership]}."],
        "cors": [f"{', '.join(r.origins)} may send {', '.join(r.methods)}." for r in config.cors],
        "tagging": [f"{k} = {v}" for k, v in json.loads(texts.get("tagging", "{}")).items()],
        "logging": [f"Written to {logs['bucket']}/{logs['prefix']}"] if logs else [],
        "notification": _notifications(bucket),
    }


def _history(bucket: Bucket) -> list[str]:
    history = History.from_text(bucket.history)
    return [
        f"Kept for {_count(history.days, 'day')}: no access key or lifecycle rule can delete it.",
        f"Complete since {complete_since(bucket):%F %T} UTC. Older versions "
        + (
            "are deleted."
            if history.delete_older
            else "are kept until a client or a lifecycle rule deletes them."
        ),
    ]


def _notifications(bucket: Bucket) -> list[str]:
    allowed = targets.of_account(bucket.owner)
    return [
        f"{', '.join(rule.events)} of {'*'.join(rule.ends) if rule.filters else 'all keys'} "
        f"to {rule.target}."
        + ("" if rule.target in allowed else f" Not sent: {bucket.owner} may not use this target.")
        for rule in rules_in(bucket.notification)
    ]


def is_open_to_all(bucket: Bucket) -> bool:
    config = bucket_settings.of(bucket)
    block = config.public_access_block
    if config.policy and is_public(config.policy) and not block.restrict_public_buckets:
        return True
    return heeds_public_acls(config) and is_public_acl(config.acl_of(bucket))


def _count(number: int | None, unit: str) -> str:
    return f"{number or 0:,} {unit}{'' if number == 1 else 's'}"


def _when(step: Any) -> str:
    date = getattr(step, "date", None)
    return (
        f"of any age, starting on {date:%Y-%m-%d}" if date else f"after {_count(step.days, 'day')}"
    )


def lifecycle_actions(rule: LifecycleRule) -> list[str]:
    actions = []
    for what, steps in (("", rule.transitions), (" older versions", rule.noncurrent_transitions)):
        for step in steps:
            verb = f"move{what} to" if has_endpoint(step.storage_class) else f"label{what} as"
            actions.append(f"{verb} {step.storage_class} {_when(step)}")
    if (current := rule.expiration) and current.expired_delete_marker is None:
        actions.append(f"delete objects {_when(current)}")
    elif current:
        verb = "remove" if current.expired_delete_marker else "keep"
        actions.append(f"{verb} lone delete markers")
    if older := rule.noncurrent_expiration:
        kept = f" but keep {older.newer_versions}" if older.newer_versions else ""
        actions.append(f"delete older versions {_when(older)}{kept}")
    if rule.abort_days:
        actions.append(f"delete unfinished uploads after {_count(rule.abort_days, 'day')}")
    return actions


def lifecycle_rule(rule: LifecycleRule) -> str:
    prefix, rule_filter = rule.key_prefix(), rule.effective_filter()
    which = [f"keys that start with “{prefix}”" if prefix else "all objects"]
    which += [f"tagged {name}={value}" for name, value in rule_filter.tags]
    bounds = {"over": rule_filter.larger_than_bytes, "under": rule_filter.smaller_than_bytes}
    which += [f"{word} {format_bytes(size)}" for word, size in bounds.items() if size is not None]
    name = rule.rule_id if rule.is_enabled else f"{rule.rule_id} (off)"
    return f"{name}: for {', '.join(which)}, {'; '.join(lifecycle_actions(rule))}."


def policy_lines(text: str, bucket: Bucket) -> list[str]:
    """Return a line for each statement of a policy."""
    try:
        parse_bucket_policy(text, bucket=bucket.name)
    except S3Error as error:
        return [f"This node cannot read the policy, and denies all access. {error.message}"]

    def listed(value: Any) -> str:
        items = list(value.values()) if isinstance(value, dict) else value
        return ", ".join(map(listed, items)) if isinstance(items, list) else str(items)

    def part(statement: dict[str, Any], name: str) -> str:
        but = "" if name in statement else "all but "
        return but + listed(statement.get(name, statement.get(f"Not{name}")))

    statements, lines = json.loads(text.encode())["Statement"], []
    for one in statements if isinstance(statements, list) else [statements]:
        who, what, where = (part(one, name) for name in ("Principal", "Action", "Resource"))
        when = f" if {json.dumps(one['Condition'])}" if one.get("Condition") else ""
        line = f"{one['Effect']} {'everybody' if who == '*' else who}: {what} on {where}{when}"
        lines.append(line.replace("arn:aws:s3:::", ""))
    return lines


def indented(document: str) -> str:
    """Return a document of this node with one value on each line."""
    if document.startswith("<"):
        return minidom.parseString(document).toprettyxml("  ").partition("\n")[2]  # noqa: S318
    with suppress(ValueError):
        return json.dumps(json.loads(document.encode()), indent=2, ensure_ascii=False)
    return document
