"""Decides what rules owe their destination for a change, and in which form.

The change is an event of the log, or one that was made from a stored version. Lanes, jobs,
comparisons, previews, expiry and every status ask `owed`.

A version is owed by the rules as they are now. A delete must also have been made while a rule
copied it, so that no edit destroys a copy because of something that happened before.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from enum import Enum, auto

from replication.core.events import ATTRIBUTE_KINDS, MIRRORED, PLACED, EventKind, ReplicationEvent
from replication.core.filters import ObjectProperties, ReplicationFilter
from replication.core.local_only_changes import local_only_reason
from replication.core.rule_options import OnExit, RuleOptions
from replication.core.rules import Rule
from rs3gw.common import hlc
from rs3gw.storage.core import copy_wanted, write_causes
from rs3gw.storage.core.kept_marks import KeptMark

DELETE_KINDS = frozenset(
    {EventKind.DELETE_OBJECT, EventKind.DELETE_OBJECT_VERSION, EventKind.PUT_DELETE_MARKER}
)
_EVERYTHING = ReplicationFilter()


@dataclass(frozen=True, slots=True, kw_only=True)
class HiddenVersions:
    """What is known of the versions that a delete marker hides.

    Attributes:
        first_hlc: The time of the first write of the key; 0 if that is not known any more.
        are_as_marked: Whether there is one version, which always had the marker's properties.
        is_any_from_there: Whether the destination has written one of them itself.
    """

    first_hlc: int = 0
    are_as_marked: bool = False
    is_any_from_there: bool = False


# Looks them up, for a delete marker and the name of a destination.
HiddenBy = Callable[[ReplicationEvent, str], HiddenVersions]


class Form(Enum):
    """What a destination gets for a change."""

    CHANGE = auto()
    # The object no longer matches the rule, and its copy is withdrawn.
    REMOVAL = auto()
    # The object was deleted here. Its copy stays, and is marked so that it gains no readers.
    NOTICE = auto()
    # The delete stays here, but an older version shows again, which an S3 endpoint may lack.
    UNCOVERED = auto()


@dataclass(frozen=True, slots=True)
class Owed:
    """What a destination is owed, and the rule that decides its key, transforms and limits."""

    rule: Rule
    form: Form = Form.CHANGE


def nothing_known(_marker: ReplicationEvent, _region: str) -> HiddenVersions:
    return HiddenVersions()


def owed(
    ranked: Sequence[Rule],
    event: ReplicationEvent,
    *,
    own_region: str,
    hidden_by: HiddenBy = nothing_known,
) -> Owed | None:
    """Return what a destination is owed for a change; None if nothing. A paused rule owes too.

    Args:
        ranked: The rules of the event's bucket to that destination, by priority.
    """
    for rule in ranked:
        if not why_not_owed(rule, event, own_region=own_region, hidden_by=hidden_by):
            return Owed(rule)
    if mark := kept_mark(event):
        deleted = replace(event, kind=EventKind.PUT_OBJECT, origin_region=mark.region)
        found = (rule for rule in ranked if not why_not_owed(rule, deleted, own_region=own_region))
        return next((Owed(rule, Form.NOTICE) for rule in found), None)
    if event.kind in (EventKind.PUT_OBJECT, EventKind.PUT_OBJECT_TAGGING):
        found = (rule for rule in ranked if _removes_copy(rule, event, own_region))
        return next((Owed(rule, Form.REMOVAL) for rule in found), None)
    return None


def why_not_owed(
    rule: Rule,
    event: ReplicationEvent,
    *,
    own_region: str,
    hidden_by: HiddenBy = nothing_known,
) -> str:
    """Return a readable reason why a rule does not send a change itself; "" if it does."""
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
    if reason := _skipped_kind(rule, event) or _mismatch(rule.filter, event):
        return reason
    if event.kind in DELETE_KINDS and not _was_delete_copied(rule, event, own_region, hidden_by):
        return "no rule copied this delete when it was made"
    return ""


def owes_every_object(rule: Rule) -> bool:
    """Return whether a rule is on, and leaves no object out by a filter or by its age."""
    return rule.is_enabled and rule.filter == _EVERYTHING and not rule.since_hlc


def skips_version(rule: Rule, written_hlc: int, tagged_hlc: int = 0) -> bool:
    """Return whether a version is too old for a rule. New tags count for a filter on tags."""
    newest_hlc = max(written_hlc, tagged_hlc) if rule.filter.depends_on_tags() else written_hlc
    return newest_hlc < rule.since_hlc


def has_copied_every_delete(rule: Rule, delete: ReplicationEvent, *, written_hlc: int) -> bool:
    """Return whether a rule would have sent a delete at any time since its version was copied.

    This decides about a version that is gone here, when nothing records its delete any more.
    """
    if rule.is_mirror:
        return True
    periods = rule.past.periods
    began_ms = min((one.since_ms for one in periods), default=rule.places_since_ms)
    covered_ms = max(hlc.physical_ms(written_hlc), began_ms)
    for period in periods:
        is_copied = not (
            _skipped_kind(period.terms, delete) or _mismatch(period.terms.filter, delete)
        )
        if is_copied and period.since_ms <= covered_ms:
            covered_ms = max(covered_ms, period.until_ms)
    return covered_ms >= rule.places_since_ms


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


def kept_mark(event: ReplicationEvent) -> KeptMark | None:
    """Return the mark for the copies of what an event deletes; None if it deletes no object."""
    if event.kind == EventKind.PUT_OBJECT_KEPT:
        value = event.payload["value"]
        return KeptMark.from_json(value) if value else None
    if event.kind not in DELETE_KINDS or _withdrawn_hlc(event):
        return None
    is_marker = event.kind == EventKind.PUT_DELETE_MARKER
    return KeptMark(hlc=event.hlc, region=event.written_in, is_by_marker=is_marker)


def is_expiry(delete: ReplicationEvent) -> bool:
    return str(delete.payload.get("headers", {}).get("cause")).startswith(write_causes.EXPIRY)


def _mismatch(objects: ReplicationFilter, event: ReplicationEvent) -> str:
    return "" if objects == _EVERYTHING else objects.mismatch(object_properties(event))


def _may_select(terms: RuleOptions, key: str) -> bool:
    return key.startswith(tuple(terms.filter.key_prefixes()))


def _skipped_kind(terms: RuleOptions, event: ReplicationEvent) -> str:
    if event.kind in ATTRIBUTE_KINDS:
        is_skipped = event.payload.get("of_replica", False) and not terms.replica_changes
        return "the rule does not copy changes to replicas" if is_skipped else ""
    if event.kind not in DELETE_KINDS:
        return ""
    if event.kind == EventKind.DELETE_OBJECT_VERSION:
        if not terms.version_deletes:
            return "the rule does not copy deletes of versions"
    elif not terms.delete_markers:
        return "the rule does not copy deletes"
    return "the rule does not copy expiries" if is_expiry(event) and not terms.expiries else ""


def _withdrawn_hlc(delete: ReplicationEvent) -> int:
    """Return when another region's rule withdrew a copy; 0 if the event is an ordinary delete."""
    placing = delete.payload.get(PLACED)
    if isinstance(placing, int) and copy_wanted.is_removed(placing):
        return copy_wanted.decided_hlc(placing)
    return 0


def _was_delete_copied(
    rule: Rule, event: ReplicationEvent, own_region: str, hidden_by: HiddenBy
) -> bool:
    """Return whether a delete was made while a rule copied it, or else cannot hide an older copy.

    An earlier delete marker goes along with the first copy of its key. Without it, the
    destination would show an object that is deleted here.
    """
    at_ms = hlc.physical_ms(max(event.hlc, _withdrawn_hlc(event)))
    if rule.is_mirror or at_ms >= rule.places_since_ms:
        return True
    is_own = event.written_in == own_region
    periods = [one for one in rule.past.periods if is_own or one.terms.forwards]
    matching = [one for one in periods if not _mismatch(one.terms.filter, event)]
    copying = [one for one in matching if not _skipped_kind(one.terms, event)]
    if any(one.since_ms <= at_ms < one.until_ms for one in copying):
        return True
    if event.kind != EventKind.PUT_DELETE_MARKER:
        return False
    hidden = hidden_by(event, rule.region)
    if hidden.is_any_from_there:
        return False
    if not hidden.are_as_marked:
        # Other versions of the key may have had other tags, sizes and types.
        matching = [one for one in periods if _may_select(one.terms, event.key)]
    for period in matching:
        if rule.has_place_of(period.terms) and hlc.physical_ms(hidden.first_hlc) < period.until_ms:
            return at_ms < period.since_ms and period in copying
    return True


def _removes_copy(rule: Rule, event: ReplicationEvent, own_region: str) -> bool:
    """Return whether a change that no rule selects takes an object out of a rule that removes."""
    if rule.on_exit != OnExit.REMOVE:
        return False
    earlier = (one.terms for one in rule.past.periods)
    if not any(_may_select(one, event.key) for one in (rule, *earlier)):
        return False
    if why_not_owed(replace(rule, filter=_EVERYTHING), event, own_region=own_region):
        return False
    at_ms = hlc.physical_ms(event.hlc)
    terms = (one.terms for one in rule.past.periods if one.since_ms <= at_ms < one.until_ms)
    return at_ms >= rule.places_since_ms or _has_removed(rule, terms, event)


def _has_removed(rule: Rule, earlier: Iterable[RuleOptions], event: ReplicationEvent) -> bool:
    """Return whether the terms at the time of a change removed its copy too."""
    return any(
        one.on_exit == OnExit.REMOVE and rule.has_place_of(one) and _mismatch(one.filter, event)
        for one in earlier
    )
