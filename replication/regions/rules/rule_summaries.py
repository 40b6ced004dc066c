"""What the list of rules and a bucket's page say about each rule."""

from collections.abc import Iterable
from dataclasses import dataclass, replace

from replication.log.core.owner_periods import BucketStatus
from replication.log.sending import stopped_lanes
from replication.models import BucketReplicationConfig
from replication.regions.copying.coverage import Coverage, incomplete_rules
from replication.regions.rules import effect_lookup, progress_lookup
from replication.regions.rules.core.rule_effects import Cause, Effect
from replication.regions.rules.core.rule_progress import RuleProgress
from replication.regions.rules.core.rule_wording import describe_filter, describe_limit
from replication.regions.sync_status import bucket_arrival
from replication.regions.sync_status.rule_states import RuleState, states_by_rule_id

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
    problem: str
    lag_seconds: float
    progress: RuleProgress


def summarize(rules: Iterable[BucketReplicationConfig]) -> list[RuleSummary]:
    """Describe rules whose `region` is loaded. It asks all nodes for their backlog."""
    parsed = {row: row.to_rule() for row in rules}
    if not parsed:
        return []
    states, effects = states_by_rule_id(parsed), effect_lookup.effects(list(parsed.values()))
    # This node may have sent everything while another node, or a job, has not.
    regions = {row.region.name for row in parsed if row.is_enabled}
    lags = {region: bucket_arrival.longest_lags(region) for region in regions}
    incomplete = {rule.name: coverage for rule, coverage in incomplete_rules()}
    behind = {row.region.name for row in parsed if row.region.is_enabled and states[row.pk].waiting}
    stopped = {region: " ".join(stopped_lanes.reasons_for_rules(region)) for region in behind}
    progress = progress_lookup.by_rule_name(list(parsed))
    summaries = []
    for row, rule in parsed.items():
        state, effect = states[row.pk], effects[rule.name]
        # Count what waits on all nodes, so that every node shows the same status for the rule.
        state = replace(
            state,
            waiting=max(state.waiting, progress[rule.name].changes_waiting),
            parked=max(state.parked, progress[rule.name].changes_parked),
        )
        lag_seconds = 0.0 if effect.is_none else lags[rule.region].get(rule.target_bucket)
        stop = stopped.get(rule.region, "") if state.waiting else ""
        coverage = incomplete.get(rule.name)
        label, tone = _chip(row, state, effect, coverage, lag_seconds, is_stopped=bool(stop))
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
                problem=state.problem or stop,
                lag_seconds=state.lag_seconds or lag_seconds or 0.0,
                progress=progress[rule.name],
            )
        )
    return summaries


def _chip(
    rule: BucketReplicationConfig,
    state: RuleState,
    effect: Effect,
    coverage: Coverage | None,
    bucket_lag_seconds: float | None,
    *,
    is_stopped: bool,
) -> tuple[str, str]:
    missing = _BUCKET_LABELS.get(state.bucket_status, "")
    need = "change needs" if state.parked == 1 else "changes need"
    copies_existing = rule.is_mirror or not rule.since_hlc
    is_unconfirmed = bucket_lag_seconds is None or (coverage is not None and copies_existing)
    chips: list[tuple[object, str, str]] = [
        (missing, missing, "off"),
        (not rule.is_enabled, "Off", "off"),
        (effect.is_none, "No effect", "warn"),
        (not rule.region.is_enabled, "Region is paused", "warn"),
        (rule.is_paused, f"Paused, {state.waiting:,} waiting", "warn"),
        (state.parked, f"{state.parked:,} {need} you", "bad"),
        (state.problem, "Failing", "bad"),
        (is_stopped, f"Stopped, {state.waiting:,} waiting", "warn"),
        (state.waiting, f"Copying, {state.waiting:,} waiting", "ok"),
        (bucket_lag_seconds, "Changes are waiting", "info"),
        (coverage in (Coverage.LOST, Coverage.WITH_GAPS), "Objects are missing", "bad"),
        (is_unconfirmed, "Not confirmed yet", "info"),
        (effect.shortfalls, "Applies in part", "info"),
    ]
    return next(((label, tone) for holds, label, tone in chips if holds), ("Up to date", "ok"))
