"""What the list of rules and a bucket's page say about each rule."""

from collections.abc import Iterable
from dataclasses import dataclass

from replication.log import bucket_owners
from replication.log.core.owner_periods import BucketStatus, ownership_status
from replication.models import BucketReplicationConfig
from replication.regions.rules import effect_lookup
from replication.regions.rules.core.rule_effects import Cause, Effect
from replication.regions.rules.core.rule_wording import describe_filter, describe_limit
from replication.regions.sync_status import rule_statuses
from replication.regions.sync_status.core.rule_status import RuleStatus, State

# Each is compared with the other rules of its bucket, which may be a thousand.
RULES_PER_PAGE = 50
_BUCKET_LABELS = {
    BucketStatus.NOT_CREATED: "No bucket yet",
    BucketStatus.DELETED: "Bucket deleted",
    BucketStatus.OTHER_OWNER: "Bucket has another owner",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleSummary:
    """A rule in words; `label` and `tone` make the chip of its state."""

    rule: BucketReplicationConfig
    objects: str
    limit: str
    label: str
    tone: str
    reasons: list[str]
    status: RuleStatus


def summarize(rules: Iterable[BucketReplicationConfig]) -> list[RuleSummary]:
    """Describe rules whose `region` is loaded. It asks all nodes for their backlog."""
    parsed = {row: row.to_rule() for row in rules}
    if not parsed:
        return []
    effects = effect_lookup.effects(list(parsed.values()))
    statuses = rule_statuses.of_rules(parsed.values())
    owners = bucket_owners.current_owners(row.bucket for row in parsed)
    summaries = []
    for row, rule in parsed.items():
        status, effect = statuses[rule.name], effects[rule.name]
        label, tone = _chip(status, effect, ownership_status(row.owner, owners.get(row.bucket)))
        which = describe_filter(rule.filter) or "all objects"
        is_in_label = effect.has(Cause.OFF, Cause.NO_BUCKET)
        summaries.append(
            RuleSummary(
                rule=row,
                objects=which[:1].upper() + which[1:],
                limit=describe_limit(rule),
                label=label,
                tone=tone,
                reasons=[] if is_in_label else [one.reason for one in effect.shortfalls],
                status=status,
            )
        )
    return summaries


def _chip(status: RuleStatus, effect: Effect, bucket: BucketStatus) -> tuple[str, str]:
    """Return the chip of a rule's status, unless the rule does less than it says."""
    if bucket in _BUCKET_LABELS:
        return _BUCKET_LABELS[bucket], "off"
    if effect.is_none and status.state is not State.OFF:
        return "No effect", "warn"
    if effect.shortfalls and status.state is State.ARRIVED:
        return "Applies in part", "info"
    return status.label, status.tone
