"""Turns events of the log into notifications, in the transaction of their change.

The node where a change enters the region applies the bucket's rules. The event carries the result
to the members, so a notification is on as many disks as its change.
"""

import json
import logging
import threading
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import replace
from typing import Any, NamedTuple

from django.conf import settings
from django.db import DatabaseError

from replication.core.events import EventKind, ReplicationEvent
from replication.log import entry_conversion
from replication.log.notification_hooks import NOTIFY
from replication.regions.agreed import mirror_terms
from replication.regions.standby.notifying_region import should_notify_locally
from rs3gw.common import clock, database, hlc, identity, process_state
from rs3gw.common.logs import request_ids
from rs3gw.notifications import queue
from rs3gw.notifications.core.event_filters import Rule, parse_rules
from rs3gw.notifications.core.event_messages import EventFacts
from rs3gw.notifications.core.minio_messages import user_metadata
from rs3gw.notifications.core.target_settings import S3
from rs3gw.notifications.models import NotificationTarget
from rs3gw.storage import commit, rows
from rs3gw.storage.core.attribute_merging import TierMark
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.errors import EntryDamaged
from rs3gw.storage.models import Bucket

logger = logging.getLogger(__name__)
USER_AGENT_CHARS_MAX = 500
_SELECT_TARGET = (
    "SELECT accounts, message_format FROM notifications_notificationtarget WHERE name = %s"
)
_SELECT_VERSION = (
    f"SELECT {rows.ENTRY_COLUMNS} FROM storage_objectversion WHERE actor = %s AND seq = %s"  # noqa: S608
)
_CREATED = {
    "PostObject": "Post",
    "CopyObject": "Copy",
    "CompleteMultipartUpload": "CompleteMultipartUpload",
}


class Cause(NamedTuple):
    """The caller and S3 operation of a change or read; by default the node itself."""

    operation: str = ""
    principal: str = "rs3gw"
    address: str = ""
    user_agent: str = ""


class Match(NamedTuple):
    """The rule that sends an event to a target, and whether that has MinIO's format."""

    rule_id: str
    is_minio: bool


LIFECYCLE = Cause("Lifecycle", "rs3gw:lifecycle", user_agent="Internal: [ILM-Expiry]")
REPLICATION = Cause("", "rs3gw:replication")
_cause: ContextVar[Callable[[], Cause]] = ContextVar("cause", default=Cause)
# Reads that could not be queued, by target. The next read that can be queued stores the counts.
_dropped_reads: Counter[str] = process_state.resettable(Counter())
_dropped_lock = threading.Lock()


@contextmanager
def caused_by(cause: Callable[[], Cause]) -> Iterator[None]:
    """Set the cause of changes in this context. A form upload knows its user only on writing."""
    token = _cause.set(cause)
    try:
        yield
    finally:
        _cause.reset(token)


def attach_notifications(event: ReplicationEvent, bucket: Bucket) -> ReplicationEvent:
    """Queue the notifications of an event, and return the event with them."""
    if not should_notify_locally(event, bucket):
        return event
    cause = cause_of(event, _cause.get()())
    name = event_name(event, cause)
    matches = matching_rules(parse_rules(bucket.notification), name, event.key, bucket.owner)
    return queue_event(event, bucket, name, cause, matches) if matches else event


def cause_of(event: ReplicationEvent, request: Cause) -> Cause:
    """Return the cause of an event: the given request, unless the event shows another."""
    if event.kind == EventKind.PUT_OBJECT_TIER:
        return LIFECYCLE._replace(user_agent="Internal: [ILM-Transition]")
    return (
        request if event.written_in == event.origin_region == settings.RS3GW_REGION else REPLICATION
    )


def matching_rules(rules: Iterable[Rule], name: str, key: str, account: str) -> dict[str, Match]:
    """Return the rule that sends an event to each target, by the name of the target."""
    matches = {}
    for rule in rules:
        if not rule.matches(name, key, as_minio=True):
            continue
        row = database.fetch_one(_SELECT_TARGET, (rule.target,))
        # The account may have lost the target since it saved the rule.
        if row and NotificationTarget(accounts=json.loads(row[0])).allows(account):
            is_minio = row[1] != S3
            if is_minio or rule.matches(name, key):
                matches[rule.target] = Match(rule.rule_id, is_minio)
    return matches


def queue_event(
    event: ReplicationEvent,
    bucket: Bucket,
    name: str,
    cause: Cause,
    matches: Mapping[str, Match],
    *,
    is_late: bool = False,
) -> ReplicationEvent:
    """Queue an event for these targets, and return it with the notifications in its payload."""
    # A stream is sent in the order of its numbers, so events that are found late have their own.
    stream = f"{event.actor:016x}-late" if is_late else f"{event.actor:016x}"
    earliest, seq = event.hlc, event.seq
    if event.origin_region != settings.RS3GW_REGION:
        # A copy may be years old. It has waited only since it arrived.
        stream, seq = f"{identity.load().actor:016x}-copies", 0
        earliest = max(earliest, hlc.pack(clock.now_ms()))
    is_moved, entry = event.kind == EventKind.PUT_OBJECT_TIER, None
    size_bytes, etag = event.payload.get("size"), event.payload.get("etag")
    if event.kind in entry_conversion.ATTRIBUTE_NAMES:
        entry = _changed_version(event)
        # The change of a copy may arrive before the version itself.
        size_bytes = entry.size_bytes if entry else event.payload.get("was", {}).get("size", 0)
        etag = entry.etag if entry else ""
    elif event.kind == EventKind.PUT_OBJECT and any(one.is_minio for one in matches.values()):
        entry = entry_conversion.entry_from_event(event, bucket)
    facts = EventFacts(
        name=name,
        owner=bucket.owner,
        principal=cause.principal,
        address=cause.address,
        bucket=bucket.name,
        key=event.key,
        version_id=event.version_id,
        size_bytes=size_bytes,
        etag=etag,
        hlc=event.hlc,
        actor=event.actor,
        request_id=request_ids.request_id_of_event(event.event_id),
        node=event.origin_node,
        storage_class=TierMark.from_json(event.payload["value"]).name if is_moved else "",
        seq=seq,
    )
    items = {
        target: queue.append(
            target, stream, earliest, one.rule_id, _serialize_facts(facts, one, cause, entry)
        )
        for target, one in sorted(matches.items())
    }
    note = {"region": settings.RS3GW_REGION, "targets": {**attached_notifications(event), **items}}
    return replace(event, payload={**event.payload, NOTIFY: note})


def attached_notifications(event: ReplicationEvent) -> Mapping[str, Sequence[Any]]:
    """Return the notifications that an event carries for this region, by target."""
    note = event.payload.get(NOTIFY)
    # Stored by 24eb8f0: it passed on what another region had attached.
    return note["targets"] if note and note["region"] == settings.RS3GW_REGION else {}


def queue_attached_notifications(event: ReplicationEvent) -> None:
    """Queue the notifications that a member has attached to an event."""
    for target, item in attached_notifications(event).items():
        queue.add(target, [queue.Item(*item)])


def queue_read_event(
    bucket: Bucket, entry: Entry, name: str, cause: Cause, request_id: str
) -> None:
    """Queue the notifications of a read on this node. Their failure does not fail the read."""
    if not mirror_terms.is_main_for(bucket):
        return
    own, now = identity.load(), hlc.pack(clock.now_ms())
    facts = EventFacts(
        *(name, bucket.owner, cause.principal, cause.address, bucket.name),
        *(entry.key, entry.version_id, entry.size_bytes, entry.etag),
        *(max(now, entry.hlc + 1), own.actor, request_id, own.node_id),
    )

    rules = parse_rules(bucket.notification)
    with _dropped_lock:
        dropped = _dropped_reads.copy()
        _dropped_reads.clear()

    def change() -> None:
        for target, count in dropped.items():
            queue.count_dropped(target, count, "the database was too busy to queue reads")
        matches = matching_rules(rules, name, entry.key, bucket.owner)
        for target, one in sorted(matches.items()):
            text = _serialize_facts(facts, one, cause, entry)
            queue.append(
                target, f"{own.actor:016x}{queue.READS_SUFFIX}", facts.hlc, one.rule_id, text
            )

    try:
        if commit.run_in_background(change):
            return
    except DatabaseError as error:
        logger.warning("the notification of a read cannot be queued: %s", error)
    dropped.update({rule.target for rule in rules if rule.matches(name, entry.key)})
    with _dropped_lock:
        _dropped_reads.update(dropped)


def _changed_version(event: ReplicationEvent) -> Entry | None:
    """Return the version whose tags, access list or storage class an event changes."""
    row = database.fetch_one(_SELECT_VERSION, (event.payload["of_actor"], event.payload["of_seq"]))
    try:
        return rows.to_entry(row) if row else None
    except EntryDamaged:
        return None


def _serialize_facts(facts: EventFacts, match: Match, cause: Cause, entry: Entry | None) -> str:
    """Return facts as they are queued. Metadata is large, so only MinIO's format gets it."""
    if match.is_minio:
        facts = facts._replace(
            user_agent=cause.user_agent[:USER_AGENT_CHARS_MAX],
            user_metadata=user_metadata(entry.headers) if entry else None,
        )
    return rows.compact_json(facts)


def event_name(event: ReplicationEvent, cause: Cause) -> str:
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
