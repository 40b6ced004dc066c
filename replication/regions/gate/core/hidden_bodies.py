"""Strips from another region's event the content hashes that this region would not verify.

Regions (clusters) replicate by sending each other events, each the record of one change. A body,
the bytes of an object, is stored once under its SHA-256 hash. So whoever can put a hash into an
object's metadata can read those bytes, even if they belong to somebody else's object.

For the bodies of a written object, the receiver therefore checks that the sending region really has
the bytes. But an event has other fields for a hash, which nothing checks, and in which a malicious
region could hide a reference to a body. `gate.batches` calls this module to empty those fields in
each incoming event about an object, before the event is applied.
"""

from dataclasses import replace

from replication.core.events import EventKind, ReplicationEvent


def without_hidden_bodies(event: ReplicationEvent) -> ReplicationEvent:
    """Return the event with only those hashes that are verified when it arrives.

    The verified hashes are those of a written object (`PUT_OBJECT`): the hashes of its multipart
    `parts` if it has any, and otherwise `body_sha256`. These unverified hashes are removed:

    - `body_sha256` and `parts` in all other kinds of events, such as deletes.
    - `body_sha256` of a written object that also has parts.
    - The `parts` inside `payload["was"]`, which describes the version that the event deletes or
      changes.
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
