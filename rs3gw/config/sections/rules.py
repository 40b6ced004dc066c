"""Replication rules. Pauses are not part of the configuration."""

from dataclasses import replace
from typing import Any

from replication.core.bandwidth_schedule import check_rate, parse_schedule
from replication.core.rule_options import OPTION_NAMES, options_from_json
from replication.core.rules import OnDeselect, Rule
from replication.models import BucketReplicationConfig, ReplicationRegion
from replication.regions.core.mirror_rule_checks import is_made_by_mirror
from replication.regions.rules import mirror_guard, rule_writes
from replication.regions.transforms.core.event_rewriting import check_rule
from rs3gw.config.core.document import Fields, SectionSchema
from rs3gw.config.core.plan import Change
from rs3gw.config.sections.section import Section, check_fields, to_json_value

_OPTIONS = tuple(name for name in OPTION_NAMES if name != "is_paused")
_COPIES_EXISTING = "copies_existing"
_SET_BY_MIRROR = (
    *("is_enabled", "delete_markers", "version_deletes", "replica_changes"),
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
    return {**_fields_of(rule), _COPIES_EXISTING: fields[_COPIES_EXISTING]}


def _read() -> dict[str, Fields]:
    rules = (row.to_rule() for row in _ROWS.filter(home=""))
    return {rule.name: _fields_of(rule) for rule in rules if not is_made_by_mirror(rule)}


def _mirror_managed_fields() -> dict[str, tuple[str, ...]]:
    rules = (row.to_rule() for row in _ROWS.filter(is_mirror=True))
    taken_in = (rule for rule in rules if not is_made_by_mirror(rule))
    return {rule.name: _SET_BY_MIRROR for rule in taken_in if mirror_guard.is_protected(rule)}


def _save(change: Change, author: str) -> None:
    current = _ROWS.filter(name=change.name).first()
    sets_copies = current is None or _COPIES_EXISTING in change.new_values()
    rule_writes.save_rule(
        name=change.name,
        bucket=change.after["bucket"],
        region=ReplicationRegion.objects.get(name=change.after["region"]),
        copies_existing=change.after[_COPIES_EXISTING] if sets_copies else None,
        # A file cannot ask to remove copies that no longer match.
        left=OnDeselect.KEEP,
        author=author,
        is_paused=current is not None and current.is_paused,
        **_rule_options(change.after),
    )


def _bound_bucket_and_owner(change: Change | None, name: str) -> tuple[str, str] | None:
    if change and "bucket" in change.new_values():
        return None
    return _ROWS.filter(name=name).values_list("bucket", "owner").first()


_DEFAULTS = _fields_of(Rule(name="", bucket="", region=""))
RULES = Section(
    kind=SectionSchema(
        section="rules",
        noun="rule",
        defaults=_DEFAULTS,
        kept=frozenset(_DEFAULTS),
        is_exported_whole=True,
        refers={"bucket": "buckets", "region": "regions"},
        check=_validate_fields,
    ),
    permission="replication.change_bucketreplicationconfig",
    read=_read,
    save=_save,
    remove=lambda name, author: rule_writes.delete_rule(rule=_ROWS.get(name=name), author=author),
    orphaned=lambda: {row.name for row in _ROWS.all() if rule_writes.bucket_status(row).is_lost},
    bound_to=_bound_bucket_and_owner,
    mirrored=_mirror_managed_fields,
    homes=lambda: dict(_ROWS.exclude(home="").values_list("name", "home")),
)
