"""Whether a bucket's data has reached other regions, without anything about nodes or links."""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass

from replication.log.status import rule_index
from replication.regions.sync_status import remote_copies, rule_statuses
from replication.regions.sync_status.core.rule_status import RuleStatus, State
from rs3gw.storage.models import Bucket

_CHIPS = {
    "complete": ("up to date", "ok"),
    "partial": ("copied in part", "warn"),
    "behind": ("changes are waiting", "warn"),
    "unconfirmed": ("not confirmed yet", "warn"),
    "failed": ("objects are missing", "bad"),
}
STATES = tuple(_CHIPS)


@dataclass(frozen=True, slots=True)
class BucketArrival:
    """The state of a bucket's copy in one region."""

    region: str
    state: str
    lag_seconds: float | None

    @property
    def label(self) -> str:
        return f"{self.region}: {_CHIPS[self.state][0]}"

    @property
    def tone(self) -> str:
        return _CHIPS[self.state][1]


def by_bucket(buckets: Sequence[Bucket]) -> dict[str, list[BucketArrival]]:
    """Return the copies of each bucket that has rules. It asks all nodes for their backlog."""
    routes = [
        (bucket, region, [rule for rule in rules if rule.owner in ("", bucket.owner)])
        for region, index in sorted(rule_index.enabled_rules().items())
        for bucket in buckets
        if (rules := index.by_bucket.get(bucket.name)) and bucket.writes_held_for != region
    ]
    statuses = rule_statuses.of_rules(rule for _, _, rules in routes for rule in rules)
    found = defaultdict(list)
    for bucket, region, rules in routes:
        if own := [statuses[rule.name] for rule in rules]:
            state = _state(own, is_partial=remote_copies.is_copied_in_part(bucket, rules))
            lag = max(one.oldest_seconds for one in own)
            is_known = state != "unconfirmed" and not any(one.progress.unknown for one in own)
            found[bucket.name].append(BucketArrival(region, state, lag if is_known else None))
    return dict(found)


def _state(statuses: Sequence[RuleStatus], *, is_partial: bool) -> str:
    if any(one.state is State.FAILED for one in statuses):
        return "failed"
    if any(one.progress.changes_waiting or one.held_deletes for one in statuses):
        return "behind"
    if not all(one.is_finished for one in statuses):
        return "unconfirmed"
    return "partial" if is_partial else "complete"
