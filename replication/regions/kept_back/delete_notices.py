"""Notices that tell a region of a delete which it is not to carry out."""

from collections.abc import Iterable
from dataclasses import replace

from replication.core.events import EventKind, ReplicationEvent
from replication.core.rules import Rule, mismatch_reason
from replication.log import entry_conversion
from rs3gw.storage.core.copy_wanted import decided_hlc
from rs3gw.storage.core.kept_marks import KeptMark

_DELETES = entry_conversion.OBJECT_KINDS - {EventKind.PUT_OBJECT}


def mark_of(event: ReplicationEvent) -> KeptMark | None:
    """Return the mark for what an event deletes or replaces; None if it only removes a copy."""
    if event.kind == EventKind.PUT_OBJECT_KEPT:
        value = event.payload["value"]
        return KeptMark.from_json(value) if value else None
    is_removal = event.kind in _DELETES and decided_hlc(entry_conversion.placement_decision(event))
    if is_removal or event.kind not in entry_conversion.OBJECT_KINDS:
        return None
    is_marker = event.kind == EventKind.PUT_DELETE_MARKER
    return KeptMark(hlc=event.hlc, region=event.written_in, is_by_marker=is_marker)


def choose_notice(
    ranked: Iterable[Rule], event: ReplicationEvent, *, own_region: str
) -> tuple[ReplicationEvent, Rule] | None:
    """Return the notice for an event that no rule sends, with the rule that copied its object."""
    is_delete = event.kind in _DELETES or event.kind == EventKind.PUT_OBJECT_KEPT
    mark = mark_of(event) if is_delete else None
    if mark is None:
        return None
    delete = replace(event, kind=EventKind.DELETE_OBJECT, origin_region=mark.region)
    for rule in ranked:
        if not mismatch_reason(replace(rule, delete_markers=True), delete, own_region=own_region):
            payload = {"value": mark.to_json()}
            return replace(event, kind=EventKind.PUT_OBJECT_KEPT, payload=payload), rule
    return None
