"""Strips from another region's event the content hashes that this region would not verify.

An event is the record of one replicated change. A body, the bytes of an object, is stored once
under its SHA-256 hash, so an index row that names a hash gives access to those bytes. For the
bodies of a written object, the receiver checks that the sending region really has the bytes. An
event has other places for a hash, which nothing checks. A malicious region could use them to gain
access to data that is not its own, so they are emptied before the event is applied.
"""

from dataclasses import replace

from replication.core.events import EventKind, ReplicationEvent


def without_hidden_bodies(event: ReplicationEvent) -> ReplicationEvent:
    """Return the event with only those hashes that are verified when it arrives.

    The verified hashes are those of a written object: its `parts` if it has any, and otherwise
    `body_sha256`. Three things are removed: all hashes in other kinds of events, such as deletes;
    `body_sha256` of an object that also has parts; and the `parts` inside `was`, which holds the
    properties of the version that the event deletes or changes.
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
