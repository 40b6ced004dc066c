"""Notices that tell a region of a delete which it is not to carry out."""

from dataclasses import replace

from replication.core.events import EventKind, ReplicationEvent
from replication.core.owed import kept_mark
from rs3gw.storage.core.kept_marks import KeptMark


def mark_of(event: ReplicationEvent) -> KeptMark | None:
    """Return the mark for what an event deletes or replaces; None if it only removes a copy."""
    if event.kind == EventKind.PUT_OBJECT:
        return KeptMark(hlc=event.hlc, region=event.written_in)
    return kept_mark(event)


def notice_of(delete: ReplicationEvent) -> ReplicationEvent:
    """Return the event that is sent for a change which is owed as a notice."""
    mark = kept_mark(delete)
    assert mark is not None
    return replace(delete, kind=EventKind.PUT_OBJECT_KEPT, payload={"value": mark.to_json()})
