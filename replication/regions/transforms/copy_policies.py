"""Adapts a bucket's policy to its copy; `core.policy_rewriting` rewrites the text."""

from collections.abc import Sequence
from dataclasses import replace

from django.db.models import Q

from replication.core.events import EventKind, ReplicationEvent
from replication.core.rules import Rule
from replication.log.receiving.applier import SETTING_NAMES
from replication.log.status import selectors
from replication.log.writes import bucket_writes
from replication.models import BucketReplicationConfig
from replication.regions.transforms.core.policy_rewriting import Renaming, rewrite_policy
from rs3gw.common import hlc
from rs3gw.storage import selectors as storage

_DELETE_KINDS = {
    EventKind.PUT_BUCKET_POLICY: EventKind.DELETE_BUCKET_POLICY,
    EventKind.PUT_BUCKET_SETTING: EventKind.DELETE_BUCKET_SETTING,
}


def rewrite_for_copy(event: ReplicationEvent, rule: Rule) -> ReplicationEvent | None:
    """Return a change as a rule sends it, if it is of a policy or a bucket's access list.

    Other events are returned as they are. None means that it stays in this region.
    """
    setting = changed_setting_name(event)
    if setting not in ("policy", "acl"):
        return event
    rules = _with_sibling_rules(rule)
    renaming = _renaming_for_rules(rules)
    if setting == "acl" and not renaming.other_source:
        return event
    if _targets_original_bucket(rule) and not renaming.changes_only_name:
        return None
    event = replace(event, hlc=_policy_hlc(event, [*rules, *rules_with_overlapping_keys(rule)]))
    if event.kind not in _DELETE_KINDS:
        return event
    payload, field = dict(event.payload), SETTING_NAMES[event.kind][1]
    original = str(payload.pop(field))
    text = rewrite_policy(original, renaming).text if setting == "policy" else None
    if text is None:
        # A policy that was copied earlier may allow more.
        return replace(event, kind=_DELETE_KINDS[event.kind], payload=payload)
    return replace(event, payload={**payload, field: text})


def rules_with_overlapping_keys(rule: Rule) -> list[Rule]:
    """Return the rules of other buckets that may copy to the same keys of the same bucket."""
    rows = BucketReplicationConfig.objects.filter(
        Q(destination_bucket=rule.target_bucket)
        | Q(destination_bucket="", bucket=rule.target_bucket),
        region__name=rule.region,
    )
    others = (row.to_rule() for row in rows.exclude(bucket=rule.bucket).select_related("region"))
    own = _new_prefix(rule)
    return [
        other
        for other in others
        if own.startswith(_new_prefix(other)) or _new_prefix(other).startswith(own)
    ]


def may_have_granted_access(rule: Rule) -> bool:
    """Return whether a rule may have sent a policy or an access list under another name."""
    bucket = storage.find_bucket(rule.bucket)
    if bucket is None or bucket.owner != rule.owner or rule.target_bucket == rule.bucket:
        return False
    return not {"policy", "acl"}.isdisjoint(bucket_writes.get_bucket_settings(bucket))


def policy_warnings(rule: Rule) -> tuple[str, ...]:
    """Return which parts of its bucket's policy a rule cannot copy, and why; it may be unsaved."""
    bucket = storage.find_bucket(rule.bucket)
    text = None if bucket is None else bucket_writes.get_bucket_setting(bucket, "policy")
    if text is None:
        return ()
    if _targets_original_bucket(rule):
        return (f"The policy stays here: the bucket in {rule.region} is the original.",)
    return rewrite_policy(text, _renaming_for_rules(_with_sibling_rules(rule))).notes


def changed_setting_name(event: ReplicationEvent) -> str:
    """Return the bucket setting that an event changes; copy jobs send a policy by that name."""
    if event.kind not in SETTING_NAMES:
        return ""
    return SETTING_NAMES[event.kind][0] or str(event.payload.get("name", ""))


def _renaming_for_rules(rules: Sequence[Rule]) -> Renaming:
    others = (_overlapping_source_bucket(rule) for rule in rules)
    return replace(Renaming.of(rules), other_source=next(filter(None, others), ""))


def _overlapping_source_bucket(rule: Rule) -> str:
    """Return a bucket whose copies a rule's policy must not open; "" if there is none.

    Whoever may set the policy of one bucket would otherwise decide about the objects of another.
    """
    if rule.target_bucket == rule.bucket:
        return ""
    namesake = storage.find_bucket(rule.target_bucket)
    if namesake is not None and namesake.owner == rule.owner and not _new_prefix(rule):
        return rule.target_bucket
    return next((other.bucket for other in rules_with_overlapping_keys(rule)), "")


def _new_prefix(rule: Rule) -> str:
    return next((str(step.get("to", "")) for step in rule.renames), "")


def _with_sibling_rules(rule: Rule) -> list[Rule]:
    """Return a rule, and the other enabled rules from its bucket to its region."""
    others = (one for one in selectors.bucket_rules(rule.bucket) if one.name != rule.name)
    return [rule, *(one for one in others if one.region == rule.region and one.is_enabled)]


def _targets_original_bucket(rule: Rule) -> bool:
    bucket = storage.find_bucket(rule.bucket)
    return bucket is not None and bucket.region == rule.region


def _policy_hlc(event: ReplicationEvent, rules: Sequence[Rule]) -> int:
    """Return the time of the copy's policy: a little later after each edit of the rules.

    The later policy wins there, so it replaces one that was sent unchanged or for earlier rules.
    It gains only a tick of the clock's counter for each millisecond and revision, so a policy that
    somebody has set there since stays.
    """
    edited_ms = max(rule.selects_since_ms for rule in rules)
    ticks = max(0, edited_ms - hlc.physical_ms(event.hlc)) + sum(rule.revision for rule in rules)
    return event.hlc + ticks
