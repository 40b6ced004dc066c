"""Removes the hashes that another region's event names where no receiver asks for their bytes."""

from dataclasses import replace

from replication.core.events import EventKind, ReplicationEvent


def without_hidden_bodies(event: ReplicationEvent) -> ReplicationEvent:
    """Return an event whose row in the index refers only to bodies that are checked on arrival.

    Those are the parts of a written object, or else its single body. A row would also take a hash
    from a delete, from an object that has parts too, and from the properties in `was`.
    """
    payload, sha256 = dict(event.payload), event.body_sha256
    if event.kind != EventKind.PUT_OBJECT:
        payload.pop("parts", None)
    if event.kind != EventKind.PUT_OBJECT or payload.get("parts"):
        sha256 = ""
    if "was" in payload:
        payload["was"] = {name: fact for name, fact in payload["was"].items() if name != "parts"}
    if sha256 == event.body_sha256 and payload == event.payload:
        return event
    return replace(event, payload=payload, body_sha256=sha256)
