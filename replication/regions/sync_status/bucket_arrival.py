"""Whether a bucket's data has reached other regions, without anything about nodes or links."""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass

from replication.log.status import rule_index
from replication.regions.sync_status import freshness, remote_copies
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
    found = defaultdict(list)
    for region, index in sorted(rule_index.enabled_rules().items()):
        targets = {
            bucket.name: rule.target_bucket
            for bucket in buckets
            for rule in index.by_bucket.get(bucket.name, ())
            if rule.owner in ("", bucket.owner) and bucket.writes_held_for != region
        }
        if targets:
            copies, lags = remote_copies.summary(region), longest_lags(region)
            for name, target in targets.items():
                lag = lags.get(target)
                found[name].append(BucketArrival(region, _state(name, copies, lag), lag))
    return dict(found)


def longest_lags(region: str) -> dict[str, float | None]:
    """Return the longest wait on any node, by destination bucket; None where it is unknown."""
    longest: dict[str, float | None] = {}
    for target, lag, _ in freshness.lags_of_all_nodes(region):
        known = longest.get(target, 0.0)
        longest[target] = None if lag is None or known is None else max(lag, known)
    return longest


def _state(name: str, copies: remote_copies.RemoteCopies, lag: float | None) -> str:
    if name in copies.missing or name in copies.lacking:
        return "failed"
    if lag:
        return "behind"
    if lag is None or name in copies.under_way or name in copies.not_needed:
        return "unconfirmed"
    return "partial" if name in copies.partial else "complete"
