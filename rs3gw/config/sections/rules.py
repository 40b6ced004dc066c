"""Replication rules. Pauses are not part of the configuration."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from replication.core.bandwidth_schedule import check_rate, parse_schedule
from replication.core.rule_options import OPTION_NAMES, RuleOptions, options_from_json
from replication.core.rules import ExistingCopies, OnDeselect, Rule
from replication.models import BucketReplicationConfig, ReplicationRegion
from replication.regions.core.mirror_rule_checks import is_made_by_mirror
from replication.regions.rules import mirror_guard, rule_writes
from replication.regions.transforms.core.event_rewriting import check_rule
from rs3gw.config.core.document import BadField, Fields, SectionSchema
from rs3gw.config.core.plan import Action, Change
from rs3gw.config.sections.section import Section, check_fields, to_json_value

_OPTIONS = tuple(name for name in OPTION_NAMES if name != "is_paused")
_COPIES_EXISTING = "copies_existing"
_EXISTING_COPIES = "existing_copies"
_SET_BY_MIRROR = (
    *("is_enabled", "delete_markers", "version_deletes", "expiries", "replica_changes"),
    *("forwards", "encryption", _COPIES_EXISTING),
)
_ROWS = BucketReplicationConfig.objects.select_related("region")


def _fields_of(rule: Rule) -> dict[str, Any]:
    options = to_json_value(rule.to_json())
    return {
        "bucket": rule.bucket,
        "region": rule.region,
        **{name: options[name] for name in _OPTIONS},
        _COPIES_EXISTING: not rule.since_hlc,
    }


def _rule_options(fields: Fields) -> dict[str, Any]:
    """Return the options of a rule as its service takes them."""
    return options_from_json({name: fields[name] for name in _OPTIONS})


def _validate_fields(name: str, fields: Fields) -> Fields:
    values = {"bucket": fields["bucket"], **{option: fields[option] for option in _OPTIONS}}
    check_fields(BucketReplicationConfig(name=name, **values), {"name", *values})
    rule = Rule(
        name=name, bucket=fields["bucket"], region=fields["region"], **_rule_options(fields)
    )
    check_rule(rule, [])
    check_rate(rule.bandwidth_bytes_per_second, "its bandwidth limit")
    parse_schedule(rule.schedule)
    rule = replace(rule, limit_per_node=rule.limit_per_node and rule.has_limit)
    if fields[_EXISTING_COPIES] not in ExistingCopies:
        raise BadField(f"{_EXISTING_COPIES} must be update or keep", _EXISTING_COPIES)
    return _fields_of(rule) | {name: fields[name] for name in (_COPIES_EXISTING, _EXISTING_COPIES)}


def _read() -> dict[str, Fields]:
    rules = (row.to_rule() for row in _ROWS.filter(home=""))
    return {rule.name: _fields_of(rule) for rule in rules if not is_made_by_mirror(rule)}


def _mirror_managed_fields() -> dict[str, tuple[str, ...]]:
    rules = (row.to_rule() for row in _ROWS.filter(is_mirror=True))
    taken_in = (rule for rule in rules if not is_made_by_mirror(rule))
    return {rule.name: _SET_BY_MIRROR for rule in taken_in if mirror_guard.is_protected(rule)}


def _keeps_copies(change: Change) -> bool:
    return bool(change.after.get(_EXISTING_COPIES) == ExistingCopies.KEEP)


def _review(change: Change, _is_pruning: bool) -> Iterator[str]:  # noqa: FBT001  (a callback)
    if change.action == Action.CHANGE and not _keeps_copies(change):
        before, after = (RuleOptions(**_rule_options(one)) for one in (change.before, change.after))
        if before.shape != after.shape:
            yield (
                "Its existing copies will be sent again, in the new form. To leave them as they "
                f"are, add `{_EXISTING_COPIES}: keep`."
            )


def _save(change: Change, author: str) -> None:
    changed = change.after if change.action == Action.CREATE else change.new_values()
    rule_writes.save_rule(
        name=change.name,
        bucket=change.after["bucket"],
        region=ReplicationRegion.objects.get(name=change.after["region"]),
        copies_existing=changed.get(_COPIES_EXISTING),
        # A file cannot ask to remove copies that no longer match, or to copy earlier deletes.
        left=OnDeselect.KEEP,
        existing_copies=ExistingCopies.KEEP if _keeps_copies(change) else None,
        author=author,
        **options_from_json(changed),
    )


def _bound_bucket_and_owner(change: Change | None, name: str) -> tuple[str, str] | None:
    if change and "bucket" in change.new_values():
        return None
    return _ROWS.filter(name=name).values_list("bucket", "owner").first()


_DEFAULTS = _fields_of(Rule(name="", bucket="", region="")) | {_EXISTING_COPIES: "update"}
RULES = Section(
    kind=SectionSchema(
        section="rules",
        noun="rule",
        defaults=_DEFAULTS,
        kept=frozenset(_DEFAULTS),
        instructions=frozenset({_EXISTING_COPIES}),
        is_exported_whole=True,
        refers={"bucket": "buckets", "region": "regions"},
        check=_validate_fields,
    ),
    permission="replication.change_bucketreplicationconfig",
    review=_review,
    read=_read,
    save=_save,
    remove=lambda name, author: rule_writes.delete_rule(rule=_ROWS.get(name=name), author=author),
    orphaned=lambda: {row.name for row in _ROWS.all() if rule_writes.bucket_status(row).is_lost},
    bound_to=_bound_bucket_and_owner,
    mirrored=_mirror_managed_fields,
    homes=lambda: dict(_ROWS.exclude(home="").values_list("name", "home")),
)
