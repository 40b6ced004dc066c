"""Exports, plans and applies the configuration of this region.

Changes are applied one by one, through the same services as the admin and REST use. If one fails,
the earlier ones stay, and the next run continues from there.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from typing import Any

from django.conf import settings
from django.core.exceptions import ObjectDoesNotExist

from replication.core.rules import Rule
from replication.log.errors import ControlError
from replication.regions.rules.destination_checks import key_warnings
from rs3gw.common.errors import Rs3gwError
from rs3gw.config import policy_review, rule_review
from rs3gw.config.core.document import (
    BadConfiguration,
    Document,
    Fields,
    Problem,
    read_document,
    write_document,
)
from rs3gw.config.core.mirrored_objects import keep_mirrored_fields, without_omitted_mirrored
from rs3gw.config.core.plan import Action, Change, Plan, make_plan, with_changes
from rs3gw.config.sections import SECTIONS
from rs3gw.config.sections.section import KEY, SECRET, TOKEN
from rs3gw.config.yaml_text import add_line_numbers, read_yaml
from rs3gw.s3.core import starred_prefixes

KINDS = tuple(section.kind for section in SECTIONS)
REGION = "region"
_SECRET_FIELDS = (SECRET, TOKEN, KEY)
_SECTIONS = {section.kind.section: section for section in SECTIONS}


class ApplyStopped(Rs3gwError):
    """A change could not be made; those before it were."""

    code = "ApplyStopped"

    def __init__(self, change: Change, reason: Rs3gwError, *, done: int, total: int) -> None:
        why = reason.message.rstrip(".")
        super().__init__(
            f"{change}: {why}. {done} of {total} changes were applied and are not rolled back."
        )
        self.retryable = reason.retryable


def export() -> dict[str, Any]:
    """Return the configuration, without secrets or the objects of deleted buckets."""
    current = _current_document()
    for kind, section in _SECTIONS.items():
        lost = section.orphaned()
        current[kind] = {name: fields for name, fields in current[kind].items() if name not in lost}
    return {REGION: settings.RS3GW_REGION, **write_document(current, KINDS)}


def plan(given: object, *, is_pruning: bool = False) -> Plan:
    """Return the changes that make this region match a configuration, or some of its sections.

    Raises:
        BadConfiguration: It is for another region, or is invalid; the message has all reasons.
    """
    if isinstance(given, Mapping):
        given = dict(given)
        region = given.pop(REGION, settings.RS3GW_REGION)
        if region != settings.RS3GW_REGION:
            problem = (
                f"This is the configuration of {region}, and this node is in "
                f"{settings.RS3GW_REGION}. Remove the line `region` to use it here."
            )
            raise BadConfiguration([Problem(problem, (REGION,))])
    homes = {name: section.homes() for name, section in _SECTIONS.items()}
    current: Document = _current_document()
    wanted: Document = read_document(given, KINDS, current, is_pruning=is_pruning)
    mirrored = {name: _SECTIONS[name].mirrored() for name in wanted}
    wanted, of_mirrors = keep_mirrored_fields(current, wanted, mirrored)
    if is_pruning:
        current = without_omitted_mirrored(current, wanted, mirrored)
    result = make_plan(current, wanted, KINDS, is_pruning=is_pruning, homes=homes)
    if incomplete := [(one, field) for one in result.changes for field in _unnamed_secrets(one)]:
        raise BadConfiguration(
            change.problem(f"it is new and needs {field}, the name of a variable with its secret.")
            for change, field in incomplete
        )
    of_policies = policy_review.check_changes(result.changes)
    without_effect = _no_effect_warnings(current, wanted, result)
    of_values = (f"{one}: {text}" for one in result.changes for text in _value_warnings(one))
    of_rules = rule_review.effect_warnings(current, wanted, result)
    of_sections = (
        f"{one}: {text}"
        for one in result.changes
        for text in _SECTIONS[one.kind.section].review(one, is_pruning)
    )
    warnings = (*without_effect, *of_rules, *of_policies, *of_values, *of_mirrors, *of_sections)
    return replace(result, warnings=warnings)


def _value_warnings(change: Change) -> Iterator[str]:
    for name, value in change.new_values().items():
        if change.kind.section == "buckets" and name in starred_prefixes.SETTINGS:
            yield from starred_prefixes.warnings(value)
    if change.kind.section == "rules" and change.after:
        named = {name: change.after[name] for name in ("bucket", "region", "filter", "transforms")}
        yield from key_warnings(Rule.from_json(change.name, named))


def _no_effect_warnings(current: Document, wanted: Document, planned: Plan) -> Iterator[str]:
    """Warn of objects whose bucket name belongs to another account after the plan."""
    buckets = with_changes(current, planned.changes)["buckets"]
    changes = {(change.kind.section, change.name): change for change in planned.changes}
    for kind, objects in wanted.items():
        section = _SECTIONS[kind]
        for name in sorted(objects.keys() & current[kind].keys()):
            bucket, owner = section.bound_to(changes.get((kind, name)), name) or ("", "")
            if owner and bucket in buckets and buckets[bucket]["owner"] != owner:
                yield (
                    f"The {section.kind.noun} {name} has no effect: it was made for the bucket "
                    f"{bucket} of {owner}, and {buckets[bucket]['owner']} has that name now. "
                    "To use it for the new bucket, delete it and apply the file again."
                )


def plan_file(text: str, *, is_pruning: bool = False) -> Plan:
    """Return the plan for YAML or JSON text; each reason of an error names its line and column."""
    document = read_yaml(text)
    try:
        return plan(document, is_pruning=is_pruning)
    except BadConfiguration as error:
        raise BadConfiguration(add_line_numbers(error.problems, text)) from None


def required_permissions(wanted: Plan) -> dict[str, str]:
    """Return the permissions that a plan needs, by section or field."""
    needed = {}
    for change in wanted.changes:
        section = _SECTIONS[change.kind.section]
        needed[section.kind.section] = section.change_permission(change) or section.permission
        for name in change.new_values():
            if permission := section.field_permission(name):
                needed[name] = permission
    return needed


def apply(
    wanted: Plan,
    *,
    secret_of: Callable[[str], str | None],
    author: str,
) -> None:
    """Make the changes of a fresh plan.

    Raises:
        BadConfiguration: A secret is missing; nothing was changed.
        ApplyStopped: A change failed; the message says which, why, and how many were made.
    """
    names = {_secret_name(one, field) for one in wanted.changes for field in _SECRET_FIELDS} - {""}
    secrets = {name: secret_of(name) or "" for name in sorted(names)}
    missing = [name for name, secret in secrets.items() if not secret]
    if missing:
        raise BadConfiguration(
            f"The secret {name} is missing; nothing was changed." for name in missing
        )
    for done, change in enumerate(wanted.changes):
        secret, token, key = (secrets.get(_secret_name(change, one), "") for one in _SECRET_FIELDS)
        try:
            _apply_change(replace(change, secret=secret, token=token, key=key), author)
        except Rs3gwError as error:
            raise ApplyStopped(change, error, done=done, total=len(wanted.changes)) from error


def _apply_change(change: Change, author: str) -> None:
    section = _SECTIONS[change.kind.section]
    try:
        if change.action == Action.DELETE:
            section.remove(change.name, author)
        else:
            section.save(change, author)
    except ObjectDoesNotExist:
        raise ControlError("Somebody removed it in the meantime.") from None


def _current_document() -> dict[str, Mapping[str, Fields]]:
    return {name: section.read() for name, section in _SECTIONS.items()}


def _secret_name(change: Change, field: str = SECRET) -> str:
    """Return the name of the secret that a change needs, "" where it needs none."""
    return str(change.after.get(field, "")) if change.action == Action.CREATE else ""


def _unnamed_secrets(change: Change) -> list[str]:
    """Return the fields in which a new object must still name a secret."""
    if change.action != Action.CREATE:
        return []
    fields = (SECRET, KEY) if _SECTIONS[change.kind.section].needs_secret(change.after) else (KEY,)
    return [one for one in fields if one in change.kind.defaults and not _secret_name(change, one)]
