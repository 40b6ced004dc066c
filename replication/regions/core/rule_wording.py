"""Rules in words: their conditions, and what differs between two states of one."""

import hashlib
import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from replication.core import schedule_text
from replication.core.filters import ReplicationFilter
from replication.core.rules import OPTION_NAMES, OnExit, Rule
from replication.core.schedule import BadLimit, parse_schedule
from replication.regions.core.conditions import Condition, Subject, leaves
from rs3gw.common.units import format_duration, format_rate

# The wording of each condition, and of its negation.
_PHRASES = {
    Subject.KEY: ("the key starts with “{}”", "the key does not start with “{}”"),
    Subject.TAG: ("the tag {0} is “{1}”", "the tag {0} is not “{1}”"),
    Subject.METADATA: ("the metadata {0} is “{1}”", "the metadata {0} is not “{1}”"),
    Subject.TYPE: ("the type is {}", "the type is not {}"),
    Subject.SIZE_MIN: ("the size is at least {}", "the size is less than {}"),
    Subject.SIZE_MAX: ("the size is at most {}", "the size is more than {}"),
}
_PLACE = ("bucket", "region")
# Lanes use this time. People set it indirectly, by choosing whether to copy existing objects.
SINCE = "since_hlc"


def words_of(chosen: ReplicationFilter) -> str:
    """Return what a filter asks for, such as `the key starts with “a/”`; "" for all objects."""
    return " and ".join(_needs(chosen))


def _needs(chosen: ReplicationFilter) -> Iterator[str]:
    """Yield everything that must hold."""
    for item in leaves(chosen):
        yield _phrase(item, is_negated=False)
    for part in chosen.parts:
        yield from _needs(part)
    if chosen.any_of:
        alternatives = " or ".join(_grouped(part) for part in chosen.any_of)
        is_alone = chosen == ReplicationFilter(any_of=chosen.any_of)
        yield alternatives if is_alone or len(chosen.any_of) == 1 else f"({alternatives})"
    for part in chosen.none_of:
        yield _excluded(part)


def _grouped(chosen: ReplicationFilter) -> str:
    needs = list(_needs(chosen))
    if not needs:
        return "any object"
    return needs[0] if len(needs) == 1 else f"({' and '.join(needs)})"


def _excluded(chosen: ReplicationFilter) -> str:
    items = list(leaves(chosen))
    inner = (*chosen.parts, *chosen.any_of, *chosen.none_of)
    if len(items) == 1 and not inner:
        return _phrase(items[0], is_negated=True)
    return f"not ({words_of(chosen) or 'any object'})"


def _phrase(item: Condition, *, is_negated: bool) -> str:
    pattern = _PHRASES[item.subject][is_negated]
    if item.subject in (Subject.TAG, Subject.METADATA):
        name, _, value = item.text.partition("=")
        return pattern.format(name, value)
    if item.subject == Subject.TYPE:
        return pattern.format(" or ".join(item.text.split(", ")))
    return pattern.format(item.text)


def notes_of(rule: Rule) -> list[str]:
    """Return what else a rule does, a sentence each; what rules do by default is left out."""
    found = {
        "Nothing is sent while it is off.": not rule.is_enabled,
        "The rule is paused: changes wait until it is resumed.": rule.is_enabled and rule.is_paused,
        "It copies only objects written after it was created.": bool(rule.since_hlc),
        "Deletes here leave the copy there.": not rule.delete_markers,
        "It also forwards objects that other regions wrote.": rule.forwards,
        "Clients there can read objects before they have arrived.": rule.read_through,
        "An object that no longer matches is removed there.": rule.on_exit == OnExit.REMOVE,
        f"Copies get the storage class {rule.storage_class}.": bool(rule.storage_class),
        f"Changed on the way: {_steps(rule)}.": bool(rule.transforms),
    }
    return [sentence for sentence, is_so in found.items() if is_so]


def _steps(rule: Rule) -> str:
    return ", ".join(str(step.get("kind", "?")) for step in rule.transforms)


def shown_option(name: str, value: Any) -> str:
    """Return the value of a rule's option, as its register has it, for people."""
    if name == "filter":
        return words_of(ReplicationFilter.from_json(value)) or "all objects"
    if name == "bandwidth_bytes_per_second":
        return format_rate(value) if value else "no limit"
    if name == "schedule":
        with suppress(BadLimit):
            return "; ".join(map(schedule_text.in_words, parse_schedule(value))) or "none"
    if name == "rpo_seconds":
        return format_duration(value) if value else "none"
    if isinstance(value, bool) or name == "since_hlc":
        return "yes" if value else "no"
    if isinstance(value, list | dict):
        return json.dumps(value, ensure_ascii=False) if value else "none"
    return str(value) if value != "" else "–"


@dataclass(frozen=True, slots=True)
class Change:
    """One option that differs; each side as JSON has it."""

    name: str
    before: Any
    after: Any


def content_of(value: Mapping[str, Any]) -> dict[str, Any]:
    """Return a rule's options from its register, with defaults for missing ones."""
    plain = Rule(name="", bucket="", region="").to_json() | {"bucket": "", "region": "", SINCE: 0}
    return plain | {name: value[name] for name in plain if name in value}


def content_of_rule(rule: Rule) -> dict[str, Any]:
    return {**rule.to_json(), "bucket": rule.bucket, "region": rule.region, SINCE: rule.since_hlc}


def mark_of(content: Mapping[str, Any]) -> str:
    """Return a short hash of a rule's options, to detect concurrent edits."""
    text = json.dumps(content, sort_keys=True, separators=(",", ":"))
    return hashlib.sha256(text.encode()).hexdigest()[:32]


def changes(before: Mapping[str, Any], after: Mapping[str, Any]) -> tuple[Change, ...]:
    """Return which options differ between two contents, in the order of the form."""
    names = (*_PLACE, SINCE, *OPTION_NAMES)
    return tuple(
        Change(name, before.get(name), after.get(name))
        for name in names
        if before.get(name) != after.get(name)
    )
