"""Holds the end of a lock that was set here, when a mirror's other region sends it.

After a fail-over, that region is the only one where a client can end the lock.
"""

from replication.core.events import EventKind, ReplicationEvent
from replication.regions.agreed.held_change_values import Details, register_name
from replication.regions.standby import held_changes
from replication.regions.standby.held_changes import APPROVED, HELD_CHANGES, LOCK, WAITING
from rs3gw.storage.models import Bucket

WAITING_MAX = 1000
_ACTIONS = {
    EventKind.PUT_OBJECT_LEGAL_HOLD: "End the legal hold of",
    EventKind.PUT_OBJECT_RETENTION: "Shorten the governance retention of",
}


def _subject(event: ReplicationEvent) -> str:
    return f"{event.actor:x}-{event.seq:x}"


def is_approved(bucket: Bucket, event: ReplicationEvent) -> bool:
    held = HELD_CHANGES.read(register_name(bucket, f"{LOCK}/{_subject(event)}"))
    if held is None or held["state"] != APPROVED:
        return False
    return _effect(ReplicationEvent.from_wire(held["event"])) == _effect(event)


def _effect(event: ReplicationEvent) -> object:
    change = [event.payload.get(name) for name in ("of_actor", "of_seq", "value")]
    return event.kind, event.key, event.version_id, event.hlc, change


def has_room() -> bool:
    return HELD_CHANGES.count(value__kind=LOCK, value__state=WAITING) < WAITING_MAX


def hold(bucket: Bucket, event: ReplicationEvent, *, region: str) -> None:
    action = _ACTIONS.get(event.kind, "Bypass the governance retention, and delete")
    details: Details = {
        "region": region,
        "author": "",
        "event": event.to_wire(),
        "description": f"{action} {event.key}, version {event.version_id}.",
        "subject": _subject(event),
    }
    held_changes.store(bucket, LOCK, event.hlc, details)
