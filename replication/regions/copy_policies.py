"""Gives the copy of a bucket a policy that fits it; `core.policy_fitting` rewrites the text."""

from collections.abc import Sequence
from dataclasses import replace

from replication.core.events import EventKind, ReplicationEvent
from replication.core.rules import Rule
from replication.log import bucket_writes, selectors
from replication.log.applier import SETTING_NAMES
from replication.regions.core.policy_fitting import Renaming, fit, fit_from_unknown_source
from rs3gw.common import hlc
from rs3gw.storage import selectors as storage

_DELETE_KINDS = {
    EventKind.PUT_BUCKET_POLICY: EventKind.DELETE_BUCKET_POLICY,
    EventKind.PUT_BUCKET_SETTING: EventKind.DELETE_BUCKET_SETTING,
}


def is_of_policy(event: ReplicationEvent) -> bool:
    """Return whether an event changes a policy; copy jobs send it as a setting of that name."""
    name, _ = SETTING_NAMES.get(event.kind, (None, ""))
    return name is not None and (name or event.payload.get("name")) == "policy"


def for_copy(event: ReplicationEvent, rule: Rule) -> ReplicationEvent | None:
    """Return a change of a policy as a rule sends it; None if it stays in this region."""
    rules = _with_others(rule)
    renaming = Renaming.of(rules)
    if _leads_to_original(rule) and not renaming.changes_only_name:
        return None
    event = replace(event, hlc=_time_of(event, rules))
    if event.kind not in _DELETE_KINDS:
        return event
    payload, field = dict(event.payload), SETTING_NAMES[event.kind][1]
    text = fit(str(payload.pop(field)), renaming).text
    if text is None:
        # A policy that was copied earlier may allow more.
        return replace(event, kind=_DELETE_KINDS[event.kind], payload=payload)
    return replace(event, payload={**payload, field: text})


def with_name_of_copy(event: ReplicationEvent) -> ReplicationEvent:
    """Put the copy's name into an arriving policy; an earlier release sends the source's."""
    if event.kind not in _DELETE_KINDS or not is_of_policy(event):
        return event
    field = SETTING_NAMES[event.kind][1]
    text = fit_from_unknown_source(str(event.payload[field]), event.bucket)
    return replace(event, payload={**event.payload, field: text})


def notes(rule: Rule) -> tuple[str, ...]:
    """Return which parts of its bucket's policy a rule cannot copy, and why; it may be unsaved."""
    bucket = storage.find_bucket(rule.bucket)
    text = None if bucket is None else bucket_writes.get_bucket_setting(bucket, "policy")
    if text is None:
        return ()
    if _leads_to_original(rule):
        return (f"The policy stays here: the bucket in {rule.region} is the original.",)
    return fit(text, Renaming.of(_with_others(rule))).notes


def _with_others(rule: Rule) -> list[Rule]:
    """Return a rule, and the other enabled rules from its bucket to its region."""
    others = (one for one in selectors.rules_of(rule.bucket) if one.name != rule.name)
    return [rule, *(one for one in others if one.region == rule.region and one.is_enabled)]


def _leads_to_original(rule: Rule) -> bool:
    bucket = storage.find_bucket(rule.bucket)
    return bucket is not None and bucket.region == rule.region


def _time_of(event: ReplicationEvent, rules: Sequence[Rule]) -> int:
    """Return the time of the copy's policy: a little later after each edit of the rules.

    The later policy wins there, so it replaces one that was sent unchanged or for earlier rules.
    It gains only a tick of the clock's counter for each millisecond and revision, so a policy that
    somebody has set there since stays.
    """
    edited_ms = max(rule.selects_since_ms for rule in rules)
    ticks = max(0, edited_ms - hlc.physical_ms(event.hlc)) + sum(rule.revision for rule in rules)
    return event.hlc + ticks
