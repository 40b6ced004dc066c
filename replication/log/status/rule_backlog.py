"""The backlog of each rule, for the statistics of links, rules, targets and alerts.

A lane passes every event of the log, but only those that a rule selects are waiting. The oldest
events are judged like the lane judges them; later ones by bucket and key prefix, in the database,
and by the share that the rule has selected of the oldest.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cache

from django.conf import settings
from django.db.models import (
    Case,
    Count,
    Exists,
    Min,
    OuterRef,
    Q,
    QuerySet,
    Subquery,
    Sum,
    Value,
    When,
)
from django.db.models.lookups import Exact

from replication.core.events import ReplicationEvent
from replication.core.filters import ReplicationFilter
from replication.core.owed import Form
from replication.core.rule_options import OnExit
from replication.core.rules import Rule
from replication.log import bucket_owners, event_log, region_hooks
from replication.log.status import rule_index
from replication.log.status.owed_changes import owed_for
from replication.log.status.rule_index import RegionRules
from replication.models import BucketReplicationConfig, Lane, ReplicationEventRecord, RulePause
from rs3gw.common import clock
from rs3gw.common.prepared_query import prepared, prepared_for_arguments

EVALUATED_EVENTS_MAX = 1000
# With more rules, only the special ones are spelled out in SQL.
LISTED_RULES_MAX = 20
SHARED_SETTINGS = ""
_pauses = prepared(RulePause.objects.values_list("lane", "rule__name", "position"))


@dataclass(frozen=True, slots=True)
class RuleBacklog:
    changes: int = 0
    size_bytes: int = 0
    since: datetime | None = None

    def __add__(self, other: RuleBacklog) -> RuleBacklog:
        since = min(filter(None, (self.since, other.since)), default=None)
        return RuleBacklog(self.changes + other.changes, self.size_bytes + other.size_bytes, since)

    @property
    def seconds(self) -> float:
        return max(0.0, clock.now() - self.since.timestamp()) if self.since else 0.0


class BacklogCounter:
    """Counts the backlog under the current rules, of one bucket or of all."""

    def __init__(self, bucket: str = "") -> None:
        self._rules = rule_index.enabled_rules()
        self._bucket = bucket
        self._sharing = () if bucket else region_hooks.regions_sharing_settings()

    def by_rule(
        self, lane: Lane, paused_at: Mapping[str, int] | None = None
    ) -> dict[str, RuleBacklog]:
        """Return what each rule selects after a lane's cursor, or after where it was paused."""
        starts = defaultdict(lambda: lane.cursor, paused_at or {})
        position = min([lane.cursor, *starts.values()])
        enabled = self._rules.get(lane.destination, rule_index.NO_RULES)
        cases = self._cases(enabled, lane, paused_at or {})
        is_shared = None
        if lane.destination in self._sharing:
            is_shared = region_hooks.shared_event_filter(lane.destination)
            cases.append(When(bucket="", position__gt=lane.cursor, then=Value(SHARED_SETTINGS)))
        if not cases:
            return {}
        log = ReplicationEventRecord.objects.filter(shard=lane.shard, position__gt=position)
        likely = log.annotate(rule=Case(*cases)).filter(rule__isnull=False)
        oldest = likely.order_by("position").values_list("pk", "rule", "created_at")
        first = {pk: (name, date) for pk, name, date in oldest[:EVALUATED_EVENTS_MAX]}
        unsent: dict[str, RuleBacklog] = defaultdict(RuleBacklog)
        samples: dict[str, RuleBacklog] = defaultdict(RuleBacklog)
        hits: dict[str, dict[str, RuleBacklog]] = defaultdict(lambda: defaultdict(RuleBacklog))
        for entry in event_log.read_rows(list(first)):
            event, position = entry.event, max(position, entry.position)
            guess, date = first[entry.row_id]
            one = RuleBacklog(1, event.body_size_bytes, date)
            samples[guess] += one
            rule = sending_rule(event, enabled.by_bucket.get(event.bucket, ()))
            name = rule.name if rule else SHARED_SETTINGS
            if (rule or (is_shared and is_shared(event))) and entry.position > starts[name]:
                unsent[name] += one
                hits[guess][name] += one
        if len(first) == EVALUATED_EVENTS_MAX:
            later = likely.filter(position__gt=position).values_list("rule")
            for guess, *sums in later.annotate(
                Count("pk"), Sum("body_size_bytes"), Min("created_at")
            ):
                rest, rivals = RuleBacklog(*sums), _rivals(enabled, guess)
                shares = extrapolate(rest, samples[guess], hits[guess], rivals) or {guess: rest}
                for name, share in shares.items():
                    unsent[name] += share
        return {
            name: _clamp_age_to_rule_start(enabled.by_name.get(name), lane, backlog)
            for name, backlog in unsent.items()
        }

    def _cases(self, enabled: RegionRules, lane: Lane, paused_at: Mapping[str, int]) -> list[When]:
        """Return the SQL that names the rule which probably selects an event."""
        ranked = enabled.by_bucket.get(self._bucket, ()) if self._bucket else enabled.ranked
        lookup = []
        if len(ranked) > LISTED_RULES_MAX:
            listed = enabled.buckets_with_prefix | {
                *(enabled.by_name[name].bucket for name in paused_at if name in enabled.by_name),
                *bucket_owners.reused_names(),
            }
            ranked = [rule for name in sorted(listed) for rule in enabled.by_bucket.get(name, ())]
            others = ~Q(bucket__in=["", *{rule.bucket for rule in ranked}])
            lookup = [When(others, position__gt=lane.cursor, then=_rule_lookup(lane.destination))]
        return lookup + [
            When(
                candidate_events_filter(rule),
                position__gt=paused_at.get(rule.name, lane.cursor),
                then=Value(rule.name),
            )
            for rule in ranked
        ]


def sending_rule(event: ReplicationEvent, ranked: Sequence[Rule]) -> Rule | None:
    """Return the rule for which a lane sends an event, given its bucket's rules to one region."""
    rules = bucket_owners.rules_for_event(event, ranked)
    owed = owed_for(rules, region_hooks.mark_if_mirrored(event, rules))
    return owed.rule if owed and owed.form is not Form.NOTICE else None


def _rivals(enabled: RegionRules, name: str) -> Sequence[Rule]:
    """Return the rules that may select the events which SQL gives to a rule; none if it is sure."""
    rule = enabled.by_name.get(name)
    if rule is None or rule.filter == ReplicationFilter.prefix(rule.filter.key_prefix):
        return ()
    ranked = enabled.by_bucket[rule.bucket]
    return ranked[ranked.index(rule) :]


def extrapolate(
    total: RuleBacklog, sample: RuleBacklog, hits: Mapping[str, RuleBacklog], rules: Sequence[Rule]
) -> dict[str, RuleBacklog]:
    """Divide unread events among rules, by what each has selected of a sample.

    Each rule gets at least one change, because nothing proves that it has none.
    """

    def share(of_total: int, of_rule: int, of_sample: int) -> int:
        return of_total * of_rule // of_sample if of_sample else of_total

    own = {rule.name: hits.get(rule.name, RuleBacklog()) for rule in rules}
    return {
        name: RuleBacklog(
            max(1, share(total.changes, hit.changes, sample.changes)),
            share(total.size_bytes, hit.size_bytes, sample.size_bytes),
            total.since,
        )
        for name, hit in own.items()
    }


def _clamp_age_to_rule_start(rule: Rule | None, lane: Lane, unsent: RuleBacklog) -> RuleBacklog:
    """Count the wait of old objects from when the rule began; an edit hides no outage."""
    if rule is None or unsent.since is None:
        return unsent
    began = clock.from_ms(rule.selects_since_ms)
    if rule.revision > 1:
        began = min(began, lane.last_success_at or unsent.since)
    return RuleBacklog(unsent.changes, unsent.size_bytes, max(unsent.since, began))


def _rule_lookup(region: str) -> Subquery:
    """Return `candidate_events_filter` for all rules without a prefix, as one subquery."""
    origin = OuterRef("origin_region")
    rules = BucketReplicationConfig.objects.filter(
        Q(Exact(origin, Value(settings.RS3GW_REGION)))
        | (Q(forwards=True) & ~Q(Exact(origin, Value(region)))),
        Q(Exact(OuterRef("key"), Value(""))) | Q(since_hlc__lte=OuterRef("hlc")),
        bucket=OuterRef("bucket"),
        region__name=region,
        is_enabled=True,
    )
    return Subquery(rules.order_by("-priority", "name").values("name")[:1])


def candidate_events_filter(rule: Rule) -> Q:
    """Return a condition that all events meet which a rule sends, and few others."""
    prefix = rule.filter.fixed_prefix() if rule.on_exit == OnExit.KEEP else ""
    origin = (
        ~Q(origin_region=rule.region) if rule.forwards else Q(origin_region=settings.RS3GW_REGION)
    )
    objects = Q(key__startswith=prefix, hlc__gte=rule.since_hlc)
    others = bucket_owners.incarnations_of_other_owners(rule.bucket, rule.owner)
    of_bucket = Q(bucket=rule.bucket) & ~Q(bucket_incarnation__in=others)
    return of_bucket & origin & (Q(key="") | objects)


def has_rule_pauses() -> bool:
    """Return whether a lane has skipped changes because their rule was paused.

    The lag of that lane does not include those changes.
    """
    return bool(_pauses())


def backlog_by_rule(bucket: str = "") -> dict[str, RuleBacklog]:
    """Return each rule's backlog on this node, without changes that have already failed."""
    paused_at: dict[int, dict[str, int]] = defaultdict(dict)
    for lane_id, name, position in _pauses():
        paused_at[lane_id][name] = position
    counter = cache(BacklogCounter)
    unsent: dict[str, RuleBacklog] = defaultdict(RuleBacklog)
    for lane in _region_lanes_behind(*paused_at):
        for name, of_lane in counter(bucket).by_rule(lane, paused_at[lane.pk]).items():
            unsent[name] += of_lane
    return unsent


@prepared_for_arguments
def _region_lanes_behind(*paused_ids: int) -> QuerySet[Lane]:
    later = ReplicationEventRecord.objects.filter(
        shard=OuterRef("shard"), position__gt=OuterRef("cursor")
    )
    return Lane.objects.filter(Exists(later) | Q(pk__in=paused_ids), destination_kind="region")
