"""Replication rules, and the choice of the rule that applies to an object.

A bucket goes to one bucket of a region. If several rules target it, the one with the highest
priority that selects an object decides how it is sent, as with Amazon's rules. Rules of the same
priority are ordered by name.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Any, TypedDict

from replication.core.events import ATTRIBUTE_KINDS, MIRRORED, EventKind, ReplicationEvent
from replication.core.filters import ObjectProperties, ReplicationFilter
from replication.core.local_only_changes import local_only_reason
from rs3gw.common import hlc

PRIORITY_MAX = 2**31 - 1
COMPRESSION_LEVEL_MAX = 19
# In the `encryption` of an object on its way: the key that its rule names at the destination.
REPLICA_KEY = "replica_key"


class PriorityClass(StrEnum):
    REALTIME = "realtime"
    NORMAL = "normal"
    BULK = "bulk"


class OnExit(StrEnum):
    """What happens at the destination to an object that no longer matches."""

    KEEP = "keep"
    REMOVE = "remove"


class OnDeselect(StrEnum):
    """What happens to copies of objects that an edited rule no longer selects."""

    KEEP = "keep"
    REMOVE = "remove"


class RuleOptions(TypedDict, total=False):
    """The options of a rule; `Rule` explains them."""

    destination_bucket: str
    priority: int
    is_enabled: bool
    is_paused: bool
    filter: ReplicationFilter
    delete_markers: bool
    version_deletes: bool
    replica_changes: bool
    forwards: bool
    on_exit: OnExit
    storage_class: str
    transforms: tuple[Mapping[str, Any], ...]
    compression: bool
    compression_level: int
    encryption: bool
    bandwidth_bytes_per_second: int
    schedule: tuple[Mapping[str, Any], ...]
    limit_per_node: bool
    priority_class: PriorityClass
    rpo_seconds: int
    read_through: bool


OPTION_NAMES = tuple(RuleOptions.__annotations__)


@dataclass(frozen=True, slots=True, kw_only=True)
class Rule:
    """A rule: the objects of a bucket go to a region.

    Attributes:
        owner: The account whose bucket it was made for; "" until there is such a bucket.
        destination_bucket: Name of the bucket there; the same as here if empty.
        priority: 0 or more; of rules that select an object, the highest decides.
        is_enabled: While it is off, changes are skipped; a comparison finds them later.
        is_paused: While it is paused, changes wait in the log.
        delete_markers: Whether deletes of keys are sent.
        version_deletes: Whether deletes of single versions are sent.
        replica_changes: Whether tags, access lists and locks are sent that were set here on objects
            of another region.
        forwards: Whether objects of other regions are sent too, as in the middle of a chain.
        on_exit: What happens there to an object that no longer matches.
        storage_class: Storage class there; the same as here if empty.
        transforms: Changes on the way, in order; each a JSON object with a `kind`.
        encryption: Whether to encrypt the traffic inside the connection as well.
        bandwidth_bytes_per_second: Its bandwidth limit; 0 for none.
        schedule: Other limits at certain hours; each a JSON object.
        limit_per_node: Whether each node may send that much; otherwise the nodes share the limit.
        priority_class: Priority of its traffic on the link.
        rpo_seconds: Longest time that a change should wait; 0 for no target.
        read_through: Whether that region reads objects from here that have not arrived yet.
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
    destination_bucket: str = ""
    priority: int = 1
    is_enabled: bool = True
    is_paused: bool = False
    filter: ReplicationFilter = field(default_factory=ReplicationFilter)
    delete_markers: bool = True
    version_deletes: bool = True
    replica_changes: bool = True
    forwards: bool = False
    on_exit: OnExit = OnExit.KEEP
    storage_class: str = ""
    transforms: tuple[Mapping[str, Any], ...] = ()
    compression: bool = True
    compression_level: int = 3
    encryption: bool = False
    bandwidth_bytes_per_second: int = 0
    schedule: tuple[Mapping[str, Any], ...] = ()
    limit_per_node: bool = False
    priority_class: PriorityClass = PriorityClass.NORMAL
    rpo_seconds: int = 0
    read_through: bool = False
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

    def shares_route_with(self, other: "Rule") -> bool:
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
        return self.options() | {
            "filter": self.filter.to_json(),
            "transforms": [dict(step) for step in self.transforms],
            "schedule": [dict(window) for window in self.schedule],
        }

    @classmethod
    def from_json(cls, name: str, value: Mapping[str, Any]) -> "Rule":
        """Read a rule from its register; missing options have their defaults.

        Raises:
            ValueError, KeyError, TypeError: The value is not a rule.
        """
        options = {option: value[option] for option in OPTION_NAMES if option in value}
        options["filter"] = ReplicationFilter.from_json(value.get("filter", {}))
        for option in ("transforms", "schedule"):
            options[option] = tuple(value.get(option, ()))
        options["limit_per_node"] = is_limit_per_node(value)
        options["on_exit"] = OnExit(value.get("on_exit", OnExit.KEEP))
        options["priority_class"] = PriorityClass(value.get("priority_class", PriorityClass.NORMAL))
        bucket, region = str(value["bucket"]), str(value["region"])
        owner = str(value.get("owner", ""))
        return cls(name=name, bucket=bucket, region=region, owner=owner, **options)


def is_limit_per_node(value: Mapping[str, Any]) -> bool:
    """Return whether the limit in a rule's register is for each node, as all were before 0.6.0."""
    has_limit = bool(value.get("bandwidth_bytes_per_second") or value.get("schedule"))
    return has_limit and bool(value.get("limit_per_node", True))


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
