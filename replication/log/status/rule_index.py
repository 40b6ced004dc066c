"""Keeps the enabled rules in memory, so that frequent work does not read thousands of rows.

Each change of a rule gives the regions a new `rules_version`. Until then, a lookup is one query.
Adding a rule changes only the lower bits of the version, and then only the new rows are read.
"""

import threading
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from django.conf import settings

from replication.core.rules import Rule, sort_by_priority
from replication.models import BucketReplicationConfig
from replication.models.rules import ADDED_RULE_VERSIONS
from rs3gw.common import database, process_state

SINGLE_READS_MAX = 500
_VERSIONS = "SELECT id, name, rules_version FROM replication_replicationregion ORDER BY id"
_ROWS = (
    "SELECT c.id, c.name, c.selects_since_ms, r.name, c.* "
    "FROM replication_bucketreplicationconfig c "
    "JOIN replication_replicationregion r ON r.id = c.region_id WHERE c.is_enabled AND c.id >= %s"
)
_IDENTITIES = (
    "SELECT id, name, selects_since_ms FROM replication_bucketreplicationconfig WHERE is_enabled"
)


@dataclass(frozen=True, slots=True, eq=False)
class RegionRules:
    """The enabled rules to one region, with those of deleted buckets. Threads share it.

    Attributes:
        ranked: All of them, in the order of their priority.
        by_bucket: Those of each bucket, in the same order.
        buckets_with_prefix: The buckets of those whose filter has a fixed key prefix.
        saved_elsewhere: The names of those that another region has saved last.
        changed_at_ms: When the selection of any of them last changed.
    """

    ranked: Sequence[Rule] = ()
    by_bucket: Mapping[str, Sequence[Rule]] = field(default_factory=dict)
    by_name: Mapping[str, Rule] = field(default_factory=dict)
    buckets_with_prefix: frozenset[str] = frozenset()
    saved_elsewhere: Sequence[str] = ()
    changed_at_ms: int = 0


@dataclass(frozen=True, slots=True)
class _ParsedRow:
    columns: database.Row
    rule: Rule
    saved_in: str
    has_prefix: bool


@dataclass(frozen=True, slots=True)
class _Loaded:
    versions: Sequence[database.Row]
    rows: Mapping[int, _ParsedRow]
    by_region: Mapping[str, RegionRules]


NO_RULES = RegionRules()
_loaded: dict[str, _Loaded] = process_state.resettable({})
_lock = threading.Lock()


def enabled_rules() -> Mapping[str, RegionRules]:
    """Return the rules to each region that has any; the result stays until a rule changes."""
    # Read first, so the next call notices a change that is made while the rules are read.
    versions = database.fetch_all(_VERSIONS, ())
    if not versions:
        return {}
    known = _loaded.get("")
    if known is None or known.versions != versions:
        with _lock:
            known = _loaded.get("")
            if known is None or known.versions != versions:
                is_extended = known and _without_additions(known.versions) == _without_additions(
                    versions
                )
                rows = _read_rows(known.rows if known else {}, is_extended=bool(is_extended))
                known = _loaded[""] = _Loaded(versions, rows, _index_by_region(rows.values()))
    return known.by_region


def rules_to_region(region: str) -> RegionRules:
    return enabled_rules().get(region, NO_RULES)


def effective_rules(region: str) -> list[Rule]:
    """Return the rules to a region but those whose bucket's name has passed to another account."""
    rows = BucketReplicationConfig.in_effect.filter(region__name=region, is_enabled=True)
    names = set(rows.order_by().values_list("name", flat=True))
    return [rule for rule in rules_to_region(region).ranked if rule.name in names]


def _without_additions(versions: Sequence[database.Row]) -> list[database.Row]:
    return [(*region, version // ADDED_RULE_VERSIONS) for *region, version in versions]


def _read_rows(known: Mapping[int, _ParsedRow], *, is_extended: bool) -> dict[int, _ParsedRow]:
    """Read the enabled rules. Parsing is the slow part, so unchanged rows are reused.

    Args:
        is_extended: Whether rules were only added since `known` was read.
    """
    rows: dict[int, _ParsedRow] = {}
    first_pk = 0
    if is_extended:
        # A known rule may have been rolled back, and another one may have its id.
        present = database.fetch_all(_IDENTITIES, ())
        rows = {
            one[0]: known[one[0]]
            for one in present
            if one[0] in known and known[one[0]].columns[:3] == one
        }
        first_pk = min((pk for pk, *_ in present if pk not in rows), default=2**62)
    stored = {row[0]: row for row in database.fetch_all(_ROWS, (first_pk,))}
    rows |= {
        pk: known[pk] for pk, row in stored.items() if pk in known and known[pk].columns == row
    }
    changed = stored.keys() - rows.keys()
    models = BucketReplicationConfig.objects.filter(is_enabled=True).order_by()
    is_few = len(changed) <= SINGLE_READS_MAX
    models = models.filter(pk__in=changed) if is_few else models.filter(pk__gte=first_pk)
    for model in models.select_related("region"):
        if model.pk in changed:
            rule = model.to_rule()
            has_prefix = bool(rule.filter.fixed_prefix())
            rows[model.pk] = _ParsedRow(stored[model.pk], rule, model.saved_in, has_prefix)
    return rows


def _index_by_region(rows: Iterable[_ParsedRow]) -> dict[str, RegionRules]:
    by_region: dict[str, list[_ParsedRow]] = {}
    for row in rows:
        by_region.setdefault(row.rule.region, []).append(row)
    return {region: _build_index(of_region) for region, of_region in by_region.items()}


def _build_index(rows: Sequence[_ParsedRow]) -> RegionRules:
    ranked = sort_by_priority(row.rule for row in rows)
    by_bucket: dict[str, list[Rule]] = {}
    for rule in ranked:
        by_bucket.setdefault(rule.bucket, []).append(rule)
    local = ("", settings.RS3GW_REGION)
    return RegionRules(
        ranked=ranked,
        by_bucket=by_bucket,
        by_name={rule.name: rule for rule in ranked},
        buckets_with_prefix=frozenset(row.rule.bucket for row in rows if row.has_prefix),
        saved_elsewhere=[r.rule.name for r in rows if r.saved_in not in local],
        changed_at_ms=max((rule.selects_since_ms for rule in ranked), default=0),
    )


def rules_beside(rule: Rule) -> Sequence[Rule]:
    """Return a rule, and then the other enabled rules of its route."""
    others = rules_to_region(rule.region).by_bucket.get(rule.bucket, ())
    return [rule, *(one for one in others if one.name != rule.name and one.shares_route_with(rule))]
