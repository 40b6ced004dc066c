"""Describes rules for people: their conditions, and what differs between two revisions."""

import hashlib
import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from replication.core import bandwidth_schedule_text
from replication.core.bandwidth_schedule import BadLimit, parse_schedule
from replication.core.filters import ReplicationFilter
from replication.core.rule_options import LATER_OPTIONS, OPTION_NAMES, OnExit, stored_options
from replication.core.rules import Rule
from replication.regions.rules.core.filter_conditions import Condition, Subject, leaf_conditions
from rs3gw.common.units import format_duration, format_exact_rate

# The wording of each condition, and of its negation.
_PHRASES: Mapping[str, tuple[str, str]] = {
    Subject.KEY: ("the key starts with “{}”", "the key does not start with “{}”"),
    Subject.TAG: ("the tag {0} is “{1}”", "the tag {0} is not “{1}”"),
    Subject.METADATA: ("the metadata {0} is “{1}”", "the metadata {0} is not “{1}”"),
    Subject.TYPE: ("the type is {}", "the type is not {}"),
    Subject.SIZE_MIN: ("the size is at least {}", "the size is less than {}"),
    Subject.SIZE_MAX: ("the size is at most {}", "the size is more than {}"),
}
# Lanes use this time. People set it indirectly, by choosing whether to copy existing objects.
SINCE = "since_hlc"


def describe_filter(objects: ReplicationFilter) -> str:
    """Describe a filter, such as `the key starts with “a/”`; "" for all objects."""
    return " and ".join(_requirements(objects))


def _requirements(objects: ReplicationFilter) -> Iterator[str]:
    """Yield a phrase for each required condition."""
    for item in leaf_conditions(objects):
        yield _describe_condition(item, is_negated=False)
    if objects.skips_sse_kms:
        yield "the encryption is not SSE-KMS"
    for part in objects.parts:
        yield from _requirements(part)
    if objects.any_of:
        alternatives = " or ".join(_describe_group(part) for part in objects.any_of)
        is_alone = objects == ReplicationFilter(any_of=objects.any_of)
        yield alternatives if is_alone or len(objects.any_of) == 1 else f"({alternatives})"
    for part in objects.none_of:
        yield _describe_negation(part)


def _describe_group(objects: ReplicationFilter) -> str:
    requirements = list(_requirements(objects))
    if not requirements:
        return "any object"
    return requirements[0] if len(requirements) == 1 else f"({' and '.join(requirements)})"


def _describe_negation(objects: ReplicationFilter) -> str:
    items = list(leaf_conditions(objects))
    inner = (*objects.parts, *objects.any_of, *objects.none_of)
    if len(items) == 1 and not inner and not objects.skips_sse_kms:
        return _describe_condition(items[0], is_negated=True)
    return f"not ({describe_filter(objects) or 'any object'})"


def _describe_condition(item: Condition, *, is_negated: bool) -> str:
    pattern = _PHRASES[item.subject][is_negated]
    if item.subject in (Subject.TAG, Subject.METADATA):
        name, _, value = item.text.partition("=")
        return pattern.format(name, value)
    if item.subject == Subject.TYPE:
        return pattern.format(" or ".join(item.text.split(", ")))
    return pattern.format(item.text)


def describe_limit(rule: Rule) -> str:
    """Describe a rule's limit, such as `At most 200 KiB/s from each node`; "" without one."""
    rate = rule.bandwidth_bytes_per_second
    if not rate:
        return "Limited at certain hours" if rule.schedule else ""
    hours = ", except at certain hours" if rule.schedule else ""
    senders = "each node" if rule.limit_per_node else "all nodes together"
    return f"At most {format_exact_rate(rate)} from {senders}{hours}"


def copies_expiries(rule: Rule) -> bool:
    return rule.expiries and (rule.delete_markers or rule.version_deletes)


def describe_deletes(rule: Rule) -> str:
    """Say which deletes an ordinary rule copies; "" if it copies those of clients, as most do."""
    if not (rule.delete_markers or rule.version_deletes):
        return "Copies no deletes"
    return "Copies expiries too" if rule.expiries and not rule.is_mirror else ""


def rule_notes(rule: Rule) -> list[str]:
    """Describe a rule's other effects, a sentence each; default behaviour is omitted."""
    transforms = ", ".join(str(step.get("kind", "?")) for step in rule.transforms)
    limit = describe_limit(rule)
    notes = {
        f"{limit}.": bool(limit),
        "Nothing is sent while the rule is off.": not rule.is_enabled,
        "The rule is paused: changes wait until it is resumed.": rule.is_enabled and rule.is_paused,
        "It copies only objects written after it was created.": bool(rule.since_hlc),
        "Deleting an object here does not delete its copy.": not rule.delete_markers,
        "Objects that expire here are deleted there too.": copies_expiries(rule),
        "It also forwards objects that other regions wrote.": rule.forwards,
        "Clients of the destination can read objects before they are copied.": rule.read_through,
        "If an object no longer matches, its copy is removed.": rule.on_exit == OnExit.REMOVE,
        f"Copies get the storage class {rule.storage_class}.": bool(rule.storage_class),
        f"It transforms the copies: {transforms}.": bool(rule.transforms),
    }
    return [sentence for sentence, applies in notes.items() if applies]


def describe_transform(step: Mapping[str, Any]) -> str:
    """Describe a step of a rule's transforms, such as `set the tags copy=yes`."""
    kind = step.get("kind")
    if kind == "custom":
        return f"run the function {step.get('name')}"
    if kind == "key":
        return f"give objects with SSE-KMS the key {step.get('name')}"
    if kind == "prefix":
        old, new = step.get("from", ""), step.get("to", "")
        if old and new:
            return f"replace the key prefix “{old}” with “{new}”"
        return f"remove the key prefix “{old}”" if old else f"add the key prefix “{new}”"
    if kind == "recompress":
        encoding = step.get("encoding")
        return "decompress" if encoding == "identity" else f"compress with {encoding}"
    if kind in ("headers", "metadata", "tags"):
        pairs = [f"{name}={value}" for name, value in (step.get("set") or {}).items()]
        actions = {"set": pairs, "remove": step.get("remove")}
        return " and ".join(
            f"{verb} the {kind} {', '.join(names)}" for verb, names in actions.items() if names
        )
    options = ", ".join(f"{name} {value}" for name, value in step.items() if name != "kind")
    return f"{kind}: {options}"


def format_option(name: str, value: Any) -> str:
    """Format an option's value from a rule's register for people."""
    if name == "filter":
        return describe_filter(ReplicationFilter.from_json(value)) or "all objects"
    if name == "bandwidth_bytes_per_second":
        return format_exact_rate(value)
    if name == "schedule":
        with suppress(BadLimit):
            return (
                "; ".join(map(bandwidth_schedule_text.format_window, parse_schedule(value)))
                or "none"
            )
    if name == "transforms":
        return "; ".join(map(describe_transform, value or ())) or "none"
    if name == "rpo_seconds":
        return format_duration(value) if value else "none"
    if isinstance(value, bool) or name == "since_hlc":
        return "yes" if value else "no"
    if isinstance(value, list | dict):
        return json.dumps(value, ensure_ascii=False) if value else "none"
    return str(value) if value != "" else "–"


@dataclass(frozen=True, slots=True)
class Change:
    """An option that differs between two revisions, with both JSON values."""

    name: str
    before: Any
    after: Any


def options_from_register(rule_name: str, value: Mapping[str, Any]) -> dict[str, Any]:
    """Return a rule's options from its register, with defaults for missing ones."""
    place = {"bucket": value.get("bucket", ""), "region": value.get("region", "")}
    return {**stored_options(rule_name, value), **place, SINCE: value.get(SINCE, 0)}


def options_etag(content: Mapping[str, Any]) -> str:
    """Return a short hash of a rule's options, to detect concurrent edits.

    An option that was added after 0.5.0 counts only if the rule would mean something else
    without it. So a rule keeps the ETag that programs have read before an upgrade.
    """
    older = {name: value for name, value in content.items() if name not in LATER_OPTIONS}
    implied = stored_options("", older)
    later = {name: content[name] for name in LATER_OPTIONS if content[name] != implied[name]}
    text = json.dumps(older | later, sort_keys=True, separators=(",", ":"))
    return hashlib.sha256(text.encode()).hexdigest()[:32]


def option_changes(before: Mapping[str, Any], after: Mapping[str, Any]) -> tuple[Change, ...]:
    """Return which options differ between two contents, in the order of the form."""
    names = ("bucket", "region", SINCE, *OPTION_NAMES)
    return tuple(
        Change(name, before.get(name), after.get(name))
        for name in names
        if before.get(name) != after.get(name)
    )
