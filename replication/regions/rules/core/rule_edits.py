"""What an edit means for a rule's past: which period it ends, and which copies it outdates."""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from replication.core.rule_options import OnExit, RuleOptions
from replication.core.rule_past import Period, RulePast, terms_of
from replication.core.rules import ExistingCopies, Rule


def is_on_same_route(one: Rule, other: Rule) -> bool:
    return (one.bucket, one.region) == (other.bucket, other.region)


def may_overlap(one: RuleOptions, other: RuleOptions) -> bool:
    """Return False if the key prefixes of two filters exclude each other."""
    first, second = one.filter.fixed_prefix(), other.filter.fixed_prefix()
    return first.startswith(second) or second.startswith(first)


def begins_period(former: Rule | None, rule: Rule, siblings: Iterable[Rule]) -> bool:
    """Return whether a saved rule has other terms than before, or has yet to catch up on them."""
    if former is None or not is_on_same_route(former, rule) or terms_of(former) != terms_of(rule):
        return True
    if former.is_enabled != rule.is_enabled or (former.is_paused and not rule.is_paused):
        return True
    if rule.replica_changes and not former.replica_changes:
        return True
    return former.priority != rule.priority and any(may_overlap(rule, one) for one in siblings)


def changes_choice(rule: Rule, existing_copies: ExistingCopies | None) -> bool:
    """Return whether an editor decides otherwise about the existing copies than before."""
    if existing_copies is ExistingCopies.KEEP:
        return bool(rule.past.reshaped_ms)
    has_other_form = bool(rule.past.kept_ms) or any(rule.shape)
    return existing_copies is ExistingCopies.UPDATE and has_other_form and not rule.past.reshaped_ms


def periods_until(rule: Rule, until_ms: int) -> list[Period]:
    """Return all periods of a rule, as if its present one ended at a time."""
    present = [Period(rule.places_since_ms, until_ms, terms_of(rule))] if rule.is_enabled else []
    return [*rule.past.periods, *present]


def past_after_edit(
    former: Rule | None,
    rule: Rule,
    of_others: Iterable[Period],
    *,
    at_ms: int,
    existing_copies: ExistingCopies | None = None,
) -> RulePast:
    """Return the past of a rule whose new period begins at a time.

    Args:
        of_others: The periods of the other rules on its route, also of deleted ones.
    """
    own = former if former is not None and is_on_same_route(former, rule) else None
    periods = [one for one in of_others if may_overlap(one.terms, rule)]
    periods += periods_until(own, at_ms) if own else []
    past = (own.past if own else RulePast()).with_periods(periods)
    if (own and changes_choice(own, existing_copies)) or _outdates_copies(own, rule, past):
        return with_choice(past, existing_copies, at_ms)
    return past


def with_choice(past: RulePast, existing_copies: ExistingCopies | None, at_ms: int) -> RulePast:
    """Return a past in which the copies were outdated at a time; by default they are updated."""
    if existing_copies is ExistingCopies.KEEP:
        return replace(past, reshaped_ms=0, kept_ms=at_ms)
    return replace(past, reshaped_ms=at_ms, kept_ms=0)


def _outdates_copies(former: Rule | None, rule: Rule, past: RulePast) -> bool:
    """Return whether a rule now decides about copies that were made in another form."""
    if former is not None and former.shape != rule.shape:
        return bool(past.periods)
    if former is not None and _choice_of_objects(former) == _choice_of_objects(rule):
        return False
    return any(
        one.terms.shape != rule.shape and rule.has_place_of(one.terms)
        for one in past.periods
        if one.until_ms > past.kept_ms
    )


def _choice_of_objects(rule: Rule) -> tuple[object, ...]:
    place = rule.target_bucket, rule.renames
    return place, rule.filter, rule.priority, rule.forwards, rule.is_enabled


def with_earlier_deletes(rule: Rule) -> Rule:
    """Return a rule that also owes the deletes which were made before its present period."""
    always = Period(0, rule.places_since_ms, replace(terms_of(rule), on_exit=OnExit.KEEP))
    return replace(rule, past=rule.past.with_periods([always]))


def successors(former: Rule, rule: Rule | None, siblings: Sequence[Rule]) -> list[Rule]:
    """Return the rules that may take over objects from an edited one; None for a deleted one."""
    is_as_before = rule is not None and is_on_same_route(former, rule) and rule.is_enabled
    if rule is not None and is_as_before and rule.filter == former.filter:
        is_as_wide = rule.forwards >= former.forwards and rule.since_hlc <= former.since_hlc
        if is_as_wide and rule.priority >= former.priority:
            return []
    return [
        one
        for one in siblings
        if former.is_enabled and one.is_enabled and not one.is_mirror
        if may_overlap(one, former) and (former.is_mirror or one.priority <= former.priority)
    ]
