"""Warns of rules that will have no effect, or less than they say, once a plan is applied."""

from collections.abc import Iterator
from dataclasses import replace

from replication.core.rules import Rule
from replication.models import BucketReplicationConfig
from replication.regions.core.mirror_agreement import Terms
from replication.regions.rules import effect_lookup
from replication.regions.rules.core.rule_effects import Cause
from rs3gw.common import clock, hlc
from rs3gw.config.core.document import Document, Fields
from rs3gw.config.core.plan import Plan, with_changes


def effect_warnings(current: Document, wanted: Document, planned: Plan) -> Iterator[str]:
    """Yield warnings about all rules of this region, if the file has rules or mirrors."""
    if wanted.keys().isdisjoint(("rules", "mirrors")):
        return
    after = with_changes(current, planned.changes)
    rows = BucketReplicationConfig.objects.filter(name__in=list(after["rules"]))
    stored = {row.name: row for row in rows}
    terms = dict.fromkeys(current["mirrors"], effect_lookup.NO_MIRROR) | {
        region: Terms(include=tuple(fields["include"]), exclude=tuple(fields["exclude"]))
        for region, fields in after["mirrors"].items()
    }
    effects = effect_lookup.effects(
        [_planned_rule(name, fields, stored.get(name)) for name, fields in after["rules"].items()],
        terms=terms,
        deleted_rules=current["rules"].keys() - after["rules"].keys(),
        new_buckets=after["buckets"].keys(),
    )
    for name, effect in sorted(effects.items()):
        # The file itself says that a rule is off, and the plan which bucket has another owner.
        if not effect.has(Cause.OFF, Cause.NO_BUCKET):
            yield from (f"rule {name}: {warning}" for warning in effect.warnings())


def _planned_rule(name: str, fields: Fields, stored: BucketReplicationConfig | None) -> Rule:
    rule = Rule.from_json(name, fields)
    if stored and stored.bucket == rule.bucket:
        rule = replace(rule, owner=stored.owner, is_mirror=stored.is_mirror)
    if fields["copies_existing"]:
        return rule
    return replace(rule, since_hlc=(stored.since_hlc if stored else 0) or hlc.pack(clock.now_ms()))
