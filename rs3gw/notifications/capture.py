"""Turns events of the log into notifications, in the transaction of their change.

The node where a change enters the region applies the bucket's rules. The event carries the result
to the members, so a notification is on as many disks as its change.
"""

import json
import logging
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import replace
from typing import NamedTuple

from django.conf import settings
from django.db import DatabaseError

from replication.core.events import EventKind, ReplicationEvent
from replication.log.notification_hooks import NOTIFY
from rs3gw.common import clock, database, hlc, identity
from rs3gw.common.logs import request_ids
from rs3gw.notifications import queue
from rs3gw.notifications.core.messages import Facts
from rs3gw.notifications.core.rules import rules_in
from rs3gw.notifications.models import NotificationTarget
from rs3gw.storage import commit, rows
from rs3gw.storage.core.attributes import Mark
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket

logger = logging.getLogger(__name__)
_ACCOUNTS = "SELECT accounts FROM notifications_notificationtarget WHERE name = %s"
_CREATED = {
    "PostObject": "Post",
    "CopyObject": "Copy",
    "CompleteMultipartUpload": "CompleteMultipartUpload",
}


class Cause(NamedTuple):
    """Who changes or reads an object, and by which S3 operation. The default is the node itself."""

    operation: str = ""
    principal: str = "rs3gw"
    address: str = ""


LIFECYCLE = Cause("Lifecycle", "rs3gw:lifecycle")
REPLICATION = Cause("", "rs3gw:replication")
_cause: ContextVar[Callable[[], Cause]] = ContextVar("cause", default=Cause)


@contextmanager
def caused_by(cause: Callable[[], Cause]) -> Iterator[None]:
    """Name the cause of the changes inside. A form upload knows its user only when it writes."""
    token = _cause.set(cause)
    try:
        yield
    finally:
        _cause.reset(token)


def attach(event: ReplicationEvent, bucket: Bucket) -> ReplicationEvent:
    """Queue the notifications of an event, and return the event with them."""
    cause, stream, earliest = _cause.get()(), f"{event.actor:016x}", event.hlc
    if event.origin_region != settings.RS3GW_REGION:
        # A copy may be years old. It has waited only since it arrived.
        cause, stream = REPLICATION, f"{identity.load().actor:016x}-copies"
        earliest = max(earliest, hlc.pack(clock.now_ms()))
    storage_class = ""
    if event.kind == EventKind.PUT_OBJECT_TIER:
        cause, storage_class = LIFECYCLE, Mark.from_json(event.payload["value"]).name
    facts = Facts(
        name=_event_name(event, cause),
        owner=bucket.owner,
        principal=cause.principal,
        address=cause.address,
        bucket=bucket.name,
        key=event.key,
        version_id=event.version_id,
        size_bytes=event.payload.get("size"),
        etag=event.payload.get("etag"),
        hlc=event.hlc,
        actor=event.actor,
        request_id=request_ids.request_of(event.event_id),
        node=event.origin_node,
        storage_class=storage_class,
    )
    items = _queue(bucket, facts, stream, earliest)
    note = {"region": settings.RS3GW_REGION, "targets": items}
    return replace(event, payload={**event.payload, NOTIFY: note}) if items else event


def receive(event: ReplicationEvent) -> None:
    """Queue the notifications that a member has attached to an event."""
    note = event.payload[NOTIFY]
    # A member of an earlier release passes on what another region has attached.
    if note["region"] == settings.RS3GW_REGION:
        for target, item in note["targets"].items():
            queue.add(target, [queue.Item(*item)])


def note_read(bucket: Bucket, entry: Entry, name: str, cause: Cause, request_id: str) -> None:
    """Queue the notifications of a read on this node. Their failure does not fail the read."""
    own, now = identity.load(), hlc.pack(clock.now_ms())
    facts = Facts(
        *(name, bucket.owner, cause.principal, cause.address, bucket.name),
        *(entry.key, entry.version_id, entry.size_bytes, entry.etag),
        *(max(now, entry.hlc + 1), own.actor, request_id, own.node_id),
    )
    try:
        commit.run_soon(lambda: _queue(bucket, facts, f"{own.actor:016x}-reads", facts.hlc))
    except DatabaseError as error:
        logger.warning("the notification of a read cannot be queued: %s", error)


def _queue(bucket: Bucket, facts: Facts, stream: str, earliest_hlc: int) -> dict[str, queue.Item]:
    rules = {r.target: r for r in rules_in(bucket.notification) if r.matches(facts.name, facts.key)}
    return {
        target: queue.append(target, stream, earliest_hlc, rule.rule_id, rows.dump(facts))
        for target, rule in sorted(rules.items())
        if _is_allowed(target, bucket.owner)
    }


def _is_allowed(target: str, account: str) -> bool:
    """Check again: the account may have lost the target since it saved the rule."""
    row = database.fetch_one(_ACCOUNTS, (target,))
    return row is not None and NotificationTarget(accounts=json.loads(row[0])).allows(account)


def _event_name(event: ReplicationEvent, cause: Cause) -> str:
    """Return S3's name of an event; "" if it has none."""
    removed = "LifecycleExpiration" if cause == LIFECYCLE else "ObjectRemoved"
    match event.kind:
        case EventKind.PUT_OBJECT:
            return f"ObjectCreated:{_CREATED.get(cause.operation, 'Put')}"
        case EventKind.DELETE_OBJECT | EventKind.DELETE_OBJECT_VERSION:
            return f"{removed}:Delete"
        case EventKind.PUT_DELETE_MARKER:
            return f"{removed}:DeleteMarkerCreated"
        case EventKind.PUT_OBJECT_TAGGING:
            has_tags = event.payload.get("was", {}).get("tags")
            is_put = has_tags or cause.operation == "PutObjectTagging"
            return "ObjectTagging:Put" if is_put else "ObjectTagging:Delete"
        case EventKind.PUT_OBJECT_ACL:
            return "ObjectAcl:Put"
        case EventKind.PUT_OBJECT_TIER:
            return "LifecycleTransition"
    return ""
