"""Finds the rules that copy, or have copied, the same bucket to the same region as a rule."""

from dataclasses import replace

from replication.core.rule_past import Period
from replication.core.rules import ExistingCopies, Rule
from replication.models import BucketReplicationConfig
from replication.regions.agreed.definitions import RULES
from replication.regions.rules.core import rule_edits
from rs3gw.common import hlc


def siblings_of(rule: Rule) -> list[Rule]:
    """Return the other stored rules on a rule's route."""
    rows = BucketReplicationConfig.objects.filter(bucket=rule.bucket, region__name=rule.region)
    others = (row.to_rule() for row in rows.exclude(name=rule.name).select_related("region"))
    return [other for other in others if other.shares_route_with(rule)]


def after_edit(
    former: Rule | None, rule: Rule, *, at_ms: int, existing_copies: ExistingCopies | None = None
) -> Rule:
    """Return an edited rule with its past; a new period begins if its terms have changed."""
    is_new_choice = former is not None and rule_edits.changes_choice(former, existing_copies)
    if former is None or is_new_choice or rule_edits.begins_period(former, rule, siblings_of(rule)):
        return with_new_period(former, rule, at_ms=at_ms, existing_copies=existing_copies)
    return replace(rule, places_since_ms=former.places_since_ms, past=former.past)


def with_new_period(
    former: Rule | None, rule: Rule, *, at_ms: int, existing_copies: ExistingCopies | None = None
) -> Rule:
    """Return a rule whose present terms begin at a time, with all periods of its route before."""
    others = [] if rule.is_mirror else siblings_of(rule)
    periods = [period for other in others for period in rule_edits.periods_until(other, at_ms)]
    if not rule.is_mirror:
        staying = (
            [*others, former] if former and rule_edits.is_on_same_route(former, rule) else others
        )
        periods += _periods_of_former_rules(rule, {one.name for one in staying})
    past = rule_edits.past_after_edit(
        former, rule, periods, at_ms=at_ms, existing_copies=existing_copies
    )
    return replace(rule, places_since_ms=at_ms, past=past)


def _periods_of_former_rules(rule: Rule, present: set[str]) -> list[Period]:
    """Return the periods of the rules that were deleted from a route, or moved to another one."""
    writes = RULES.history(is_winner=True, value__bucket=rule.bucket, value__region=rule.region)
    periods = []
    for name, last in {one.name: one for one in writes if one.name not in present}.items():
        for ending in RULES.history(name, is_winner=True, hlc__gt=last.hlc, limit=1):
            gone = Rule.from_json(name, last.json or {})
            periods += rule_edits.periods_until(gone, hlc.physical_ms(ending.hlc))
    return periods
