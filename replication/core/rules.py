"""Replication rules, and the choice of the rule that applies to an object.

A bucket goes to one bucket of a region. If several rules target it, the one with the highest
priority that selects an object decides how it is sent, as with Amazon's rules. Rules of the same
priority are ordered by name.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any

from replication.core.events import ATTRIBUTE_KINDS, MIRRORED, EventKind, ReplicationEvent
from replication.core.filters import ObjectProperties, ReplicationFilter
from replication.core.local_only_changes import local_only_reason
from replication.core.rule_options import (
    OPTION_NAMES,
    OPTIONS,
    OnExit,
    RuleOptions,
    options_from_json,
    stored_options,
)
from rs3gw.common import hlc

# In the `encryption` of an object on its way: the key that its rule names at the destination.
REPLICA_KEY = "replica_key"


class OnDeselect(StrEnum):
    """What happens to copies of objects that an edited rule no longer selects."""

    KEEP = "keep"
    REMOVE = "remove"


@dataclass(frozen=True, slots=True, kw_only=True)
class Rule(RuleOptions):
    """A rule: the objects of a bucket go to a region.

    `RuleOptions` declares what a user chooses. The node sets the attributes below.

    Attributes:
        owner: The account whose bucket it was made for; "" until there is such a bucket.
        is_mirror: Whether a mirror keeps it; it then outranks the bucket's other rules.
        since_hlc: Only objects written from this time on are sent; 0 for all.
        selects_since_ms: When its selection last changed, in ms since 1970.
        places_since_ms: When its filter or the keys there last changed. Pausing it, or switching it
            off and on, does not count.
    """

    name: str
    bucket: str
    region: str
    owner: str = ""
    is_mirror: bool = False
    since_hlc: int = 0
    revision: int = 0
    selects_since_ms: int = 0
    places_since_ms: int = 0

    @property
    def target_bucket(self) -> str:
        return self.destination_bucket or self.bucket

    @property
    def has_limit(self) -> bool:
        return bool(self.bandwidth_bytes_per_second or self.schedule)

    @property
    def renames(self) -> tuple[Mapping[str, Any], ...]:
        """Return the transforms that change the keys of objects."""
        return tuple(step for step in self.transforms if step.get("kind") == "prefix")

    @property
    def replica_key(self) -> str:
        """Return the destination's key for objects with a named key; "" if they keep theirs."""
        return next((str(one["name"]) for one in self.transforms if one.get("kind") == "key"), "")

    def shares_route_with(self, other: Rule) -> bool:
        """Return whether both rules replicate the same owner's bucket to the same region."""
        is_same_owner = self.owner == other.owner or not (self.owner and other.owner)
        return is_same_owner and (self.bucket, self.region) == (other.bucket, other.region)

    def selection(self) -> tuple[object, ...]:
        """Return everything that decides which changes are sent where, but not how."""
        place = (self.bucket, self.region, self.target_bucket)
        kinds = (self.delete_markers, self.version_deletes, self.replica_changes, self.forwards)
        states = (self.is_enabled, self.is_paused, self.is_mirror)
        return (*place, self.filter, self.renames, *kinds, *states)

    def log_covered(self, written_at_ms: int, retention_seconds: float) -> bool:
        """Return whether the log still had changes of that time when the rule began.

        A rule reads the whole log when it is new or its selection has changed.
        """
        return written_at_ms >= self.selects_since_ms - retention_seconds * 1000

    def options(self) -> dict[str, Any]:
        """Return the options as `save_rule` takes them."""
        return {name: getattr(self, name) for name in OPTION_NAMES}

    def to_json(self) -> dict[str, Any]:
        """Return the options as they are stored in the rule's register."""
        return {name: option.to_json(getattr(self, name)) for name, option in OPTIONS.items()}

    @classmethod
    def from_json(cls, name: str, value: Mapping[str, Any]) -> Rule:
        """Read a rule from its register; missing options have their defaults.

        Raises:
            ValueError, KeyError, TypeError: The value is not a rule.
        """
        options = options_from_json(stored_options(value))
        bucket, region = str(value["bucket"]), str(value["region"])
        owner = str(value.get("owner", ""))
        return cls(name=name, bucket=bucket, region=region, owner=owner, **options)


def sort_by_priority(rules: Iterable[Rule]) -> list[Rule]:
    return sorted(rules, key=lambda rule: (not rule.is_mirror, -rule.priority, rule.name))


def object_properties(event: ReplicationEvent) -> ObjectProperties:
    """Return the properties of an event's object; for a delete, those of the deleted object."""
    payload = {**event.payload, **event.payload.get("was", {})}
    return ObjectProperties(
        key=event.key,
        tags=payload.get("tags", {}),
        size_bytes=int(payload.get("size", event.body_size_bytes)),
        content_type=str(payload.get("content_type", "binary/octet-stream")),
        metadata=payload.get("metadata", {}),
        has_named_key=bool(payload.get("has_named_key"))
        or "arn" in payload.get("headers", {}).get("encryption", ()),
    )


def mismatch_reason(rule: Rule, event: ReplicationEvent, *, own_region: str) -> str:
    """Return a readable reason why a rule does not send an event; "" if it sends it."""
    if event.bucket != rule.bucket:
        return f"it applies to the bucket {rule.bucket}"
    if not rule.is_enabled:
        return "the rule is off"
    written_in = event.written_in
    if written_in == rule.region:
        return "it was written there"
    if written_in != own_region and not rule.forwards:
        return (
            f"it was written in {written_in}, and the rule does not forward other regions' writes"
        )
    if not event.key or event.kind in (EventKind.PUT_OBJECT_TIER, EventKind.PUT_OBJECT_KEPT):
        return "" if MIRRORED in event.payload else local_only_reason(event.kind, event.payload)
    if event.hlc < rule.since_hlc:
        return "it is older than the rule, which skips existing objects"
    return _kind_mismatch_reason(rule, event) or rule.filter.mismatch(object_properties(event))


def _kind_mismatch_reason(rule: Rule, event: ReplicationEvent) -> str:
    if event.kind == EventKind.DELETE_OBJECT_VERSION and not rule.version_deletes:
        return "the rule does not copy deletes of versions"
    deletes = (EventKind.DELETE_OBJECT, EventKind.PUT_DELETE_MARKER)
    if event.kind in deletes and not rule.delete_markers:
        return "the rule does not copy deletes"
    is_of_replica = event.kind in ATTRIBUTE_KINDS and event.payload.get("of_replica", False)
    if is_of_replica and not rule.replica_changes:
        return "the rule does not copy changes to replicas"
    return ""


def choose_rule(ranked: Iterable[Rule], event: ReplicationEvent, *, own_region: str) -> Rule | None:
    """Return the rule that sends an event; `ranked` has the rules to one region, by priority."""
    for rule in ranked:
        if not mismatch_reason(rule, event, own_region=own_region):
            return rule
    return None


def choose_removal_rule(
    ranked: Iterable[Rule], event: ReplicationEvent, *, own_region: str
) -> Rule | None:
    """Return the rule that must remove the copy of an object that an event takes out of its filter.

    Call this only if `choose_rule` returns None. Tags that were changed before the rule was edited
    do not count: its editor has decided about those objects.
    """
    if event.kind not in (EventKind.PUT_OBJECT, EventKind.PUT_OBJECT_TAGGING):
        return None
    for rule in ranked:
        is_old = event.kind != EventKind.PUT_OBJECT and predates_selection_change(event, rule)
        if rule.on_exit == OnExit.REMOVE and not is_old:
            everything = replace(rule, filter=ReplicationFilter())
            if not mismatch_reason(everything, event, own_region=own_region):
                return rule
    return None


def predates_selection_change(event: ReplicationEvent, rule: Rule) -> bool:
    """Return whether an event is older than the rule's present selection."""
    return event.hlc < hlc.pack(rule.places_since_ms)


def last_selection_change_hlc(rules: Iterable[Rule], tagged_hlc: int = 0) -> int:
    """Return the time of the last change that decided whether a region gets an object.

    That is an edit of the `rules` from its bucket to the region, or a change of its tags.
    """
    return max([tagged_hlc, *(hlc.pack(rule.places_since_ms) for rule in rules)])


def may_widen_selection(former: Rule | None, rule: Rule) -> bool:
    """Return whether a rule may select objects that it did not select before it was saved."""
    if not rule.is_enabled:
        return False
    if former is None or not former.is_enabled or rule.since_hlc < former.since_hlc:
        return True
    if rule.is_mirror and not former.is_mirror:
        # A mirror also sends the settings that other rules leave in their region.
        return True
    # A pause does not change the selection.
    return replace(former, is_paused=rule.is_paused).selection() != rule.selection()
