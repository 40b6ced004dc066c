"""Finds the lifecycle rules that do less in a bucket than they seem to say."""

from collections.abc import Iterator, Sequence

from rs3gw.s3.lifecycle.core.expiry_decisions import LifecycleRule
from rs3gw.storage.core.version_at_time import History


def warnings(rules: Sequence[LifecycleRule], versioning: str, history: History) -> Iterator[str]:
    """Yield the warnings about a bucket's enabled rules."""
    cleaned = tuple(rule.key_prefix() for rule in rules if rule.noncurrent_expiration)
    keeps_versions = versioning == "Enabled" and not history.delete_older
    for rule in rules:
        name, older = f"The rule “{rule.rule_id}”", rule.noncurrent_expiration
        if (older or rule.noncurrent_transitions) and not versioning:
            yield f"{name} finds no older versions, because versioning is off."
        if older and (older.days or 0) < history.days:
            yield f"{name} deletes older versions later than it says: History keeps them longer."
        expires = rule.expiration and rule.expiration.expired_delete_marker is None
        if expires and keeps_versions and not rule.key_prefix().startswith(cleaned):
            yield (
                f"{name} frees no space: versioning keeps what it deletes. To free it, let the "
                "rule delete older versions too."
            )
