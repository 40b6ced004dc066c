"""The policy actions and resources that a rule needs at its destination."""

from replication.core.rule_options import OnExit
from replication.core.rules import Rule
from rs3gw.s3.core.policies.key_ranges import KeyRange

READS = ("s3:GetObject", "s3:GetObjectVersion", "s3:GetObjectVersionForReplication")


def needed_actions(rule: Rule) -> list[tuple[str, str]]:
    """Return pairs of actions; a caller needs one of each pair on the destination."""
    needed = [("s3:ReplicateObject", "s3:PutObject")]
    if rule.delete_markers:
        needed.append(("s3:ReplicateDelete", "s3:DeleteObject"))
    if rule.version_deletes or rule.on_exit == OnExit.REMOVE:
        needed.append(("s3:ReplicateDelete", "s3:DeleteObjectVersion"))
    return needed


def destination_key_range(rule: Rule) -> KeyRange:
    """Return the keys that a rule may write at its destination."""
    prefix = rule.filter.fixed_prefix()
    for step in rule.renames:
        prefix = step.get("to", "") + prefix.removeprefix(step.get("from", ""))
    return KeyRange(rule.target_bucket, prefix)
