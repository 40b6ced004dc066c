"""Finds the rules that copy, or have copied, the same bucket to the same region as a rule."""

from collections.abc import Iterator
from dataclasses import replace
from itertools import pairwise

from replication.core.rule_past import Period, RulePast
from replication.core.rules import ExistingCopies, Rule
from replication.models import BucketReplicationConfig
from replication.regions.agreed.definitions import RULES
from replication.regions.rules.core import rule_edits
from rs3gw.common import hlc

_BY_RULE = ("register__name", "hlc")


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
    periods: list[Period] = []
    if not rule.is_mirror:
        others = siblings_of(rule)
        periods += (one for other in others for one in rule_edits.periods_until(other, at_ms))
        periods += _periods_in_history(rule)
    past = rule_edits.past_after_edit(
        former, rule, periods, at_ms=at_ms, existing_copies=existing_copies
    )
    return replace(rule, places_since_ms=at_ms, past=past)


def _periods_in_history(rule: Rule) -> Iterator[Period]:
    """Yield the periods on a route that only the history of the rules' registers still has.

    Those are the periods of rules that were deleted or moved, and of revisions without a past.
    """
    on_route = RULES.history(is_winner=True, value__bucket=rule.bucket, value__region=rule.region)
    names = {one.name for one in on_route}
    writes = RULES.history(is_winner=True, register__name__in=names, order_by=_BY_RULE)
    route = {"bucket": rule.bucket, "region": rule.region}
    for write, following in pairwise(writes):
        value, later = write.json or {}, following.json or {}
        if write.name != following.name or not route.items() <= value.items():
            continue
        if "past" in value and "past" in later and route.items() <= later.items():
            continue
        gone = Rule.from_json(write.name, value)
        if "past" not in value:
            gone = replace(gone, places_since_ms=hlc.physical_ms(write.hlc), past=RulePast())
        yield from rule_edits.periods_until(gone, hlc.physical_ms(following.hlc))
