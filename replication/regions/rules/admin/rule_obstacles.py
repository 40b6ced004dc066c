"""Why a button of a rule may not have the effect that the person wants."""

from collections.abc import Iterable

from replication.log.sending import stopped_lanes
from replication.models import BucketReplicationConfig
from replication.regions.rules import effect_lookup
from replication.regions.rules.core.rule_effects import Cause
from rs3gw.common.units import format_exact_rate

Rows = Iterable[BucketReplicationConfig]


def to_sending(rows: Rows) -> list[str]:
    """Return why rules send nothing, apart from their own pause."""
    rules = [row.to_rule() for row in rows]
    found = [
        f"The rule {name} has no effect. {effect.shortfalls[0]}"
        for name, effect in effect_lookup.effects(rules).items()
        if effect.is_none
    ]
    return found + stopped_lanes.reasons_for_rules(*{rule.region for rule in rules})


def to_pausing(rows: Rows) -> list[str]:
    """Return which other rules still send the objects of paused rules."""
    found = []
    rules = [row.to_rule() for row in rows]
    effects = effect_lookup.effects(rules)
    for rule in (one for one in rules if effects[one.name].has(Cause.MIRROR, Cause.OUTRANKED)):
        running = [o for o in effect_lookup.siblings(rule) if o.is_enabled and not o.is_paused]
        if mirror := next((one for one in running if one.is_mirror), None):
            found.append(f"The mirror still copies {rule.bucket}. Pause {mirror.name} too.")
        elif running:
            found += [
                f"{rule.name}: {one.reason} This pause does not stop them."
                for one in effects[rule.name].shortfalls
                if one.cause is Cause.OUTRANKED
            ]
    return found


def to_lifting(rows: Rows) -> list[str]:
    """Return why rules get no faster when their own limits are lifted."""
    found = []
    for rule in (row.to_rule() for row in rows):
        if not (rule.bandwidth_bytes_per_second or rule.schedule):
            found.append(f"{rule.name} has no limit of its own.")
        found += [
            f"The limit of {whose} still applies: {format_exact_rate(rate)}. See Bandwidth."
            for whose, rate in effect_lookup.other_limits(rule).items()
            if rate
        ]
    return list(dict.fromkeys(found))
