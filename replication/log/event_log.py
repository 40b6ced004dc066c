"""The event log of this node: each change is logged in its own transaction, and lanes read it."""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from replication.core.events import EventKind, ReplicationEvent
from replication.log.entry_conversion import KEY_KINDS
from replication.log.member_endpoints import ChangesRequest
from replication.models import ReplicationEventRecord
from rs3gw.common import clock, database, hlc
from rs3gw.common.vector_clock import EMPTY_CLOCK, VectorClock
from rs3gw.storage import rows

_COLUMNS = (
    "shard, position, actor, seq, hlc, event_id, kind, origin_node, origin_region, via, bucket, "
    "bucket_incarnation, key, version_id, context, body_sha256, body_size_bytes, payload"
)
_MARKS = ", ".join(["%s"] * 19)
_INSERT = (
    f"INSERT INTO replication_replicationeventrecord ({_COLUMNS}, created_at) "  # noqa: S608
    f"VALUES ({_MARKS})"
)
_AFTER = (
    f"SELECT id, {_COLUMNS} FROM replication_replicationeventrecord "  # noqa: S608
    "WHERE shard = %s AND position > %s ORDER BY position LIMIT %s"
)
_BY_ID = f"SELECT id, {_COLUMNS} FROM replication_replicationeventrecord WHERE id IN "  # noqa: S608


@dataclass(frozen=True, slots=True)
class LogEntry:
    """An event and its place in this node's log."""

    row_id: int
    shard: int
    position: int
    event: ReplicationEvent


def append(event: ReplicationEvent, *, shard: int, position: int) -> None:
    """Write an event to the log, in the transaction of the change that it reports."""
    database.execute(
        _INSERT,
        (
            shard,
            position,
            event.actor,
            event.seq,
            event.hlc,
            event.event_id,
            str(event.kind),
            event.origin_node,
            event.origin_region,
            rows.compact_json(list(event.via)) if event.via else "[]",
            event.bucket,
            event.bucket_incarnation,
            event.key,
            event.version_id,
            event.context.to_text(),
            event.body_sha256,
            event.body_size_bytes,
            rows.compact_json(dict(event.payload)),
            clock.from_ms(event.created_at_ms),
        ),
    )


def remove_event(event: ReplicationEvent) -> None:
    """Delete the earlier state of a change from the log, before the later one is appended."""
    # There seldom is one, and Django's delete costs as much as storing the version.
    if logged_dots([(event.actor, event.seq)]):
        ReplicationEventRecord.objects.filter(actor=event.actor, seq=event.seq).delete()


def read_after(shard: int, position: int, limit: int) -> list[LogEntry]:
    """Return up to `limit` entries of a shard after `position`, in order."""
    return _entries_from_rows(database.fetch_all(_AFTER, (shard, position, limit)))


def read_rows(row_ids: Sequence[int]) -> list[LogEntry]:
    """Return the entries with these row ids, at most a few hundred."""
    if not row_ids:
        return []
    marks = ", ".join(["%s"] * len(row_ids))
    return _entries_from_rows(database.fetch_all(f"{_BY_ID}({marks}) ORDER BY id", row_ids))


def read_changes(wanted: ChangesRequest, limit: int) -> list[ReplicationEvent]:
    """Return the first events of one writer that a member asks for, in order."""
    kinds = ", ".join(f"'{kind}'" for kind in sorted(KEY_KINDS))
    values: list[object] = [wanted["actor"], wanted["after"], wanted["through"]]
    if not wanted["bucket"]:
        condition = f"kind NOT IN ({kinds})"
    elif wanted["is_prefix"]:
        condition = "bucket = %s AND SUBSTR(key, 1, %s) = %s"
        values += [wanted["bucket"], len(wanted["key"]), wanted["key"]]
    else:
        condition = "bucket = %s AND key = %s"
        values += [wanted["bucket"], wanted["key"]]
    statement = (
        f"SELECT id, {_COLUMNS} FROM replication_replicationeventrecord "  # noqa: S608
        f"WHERE actor = %s AND seq > %s AND seq <= %s AND {condition} ORDER BY seq LIMIT %s"
    )
    found = database.fetch_all(statement, [*values, limit])
    return [entry.event for entry in _entries_from_rows(found)]


def next_logged(actor: int, after: int) -> int | None:
    """Return the number of a writer's first event in the log after a number, if there is one."""
    statement = (
        "SELECT MIN(seq) FROM replication_replicationeventrecord WHERE actor = %s AND seq > %s"
    )
    [(seq,)] = database.fetch_all(statement, (actor, after))
    return None if seq is None else int(seq)


def logged_dots(dots: Iterable[tuple[int, int]]) -> frozenset[tuple[int, int]]:
    """Return which of these events, at most a few hundred, are in the log."""
    wanted = sorted(set(dots))
    if not wanted:
        return frozenset()
    marks = ", ".join(["(%s, %s)"] * len(wanted))
    statement = (
        "SELECT actor, seq FROM replication_replicationeventrecord "  # noqa: S608
        # Without the inner SELECT, SQLite reads the whole log.
        f"WHERE (actor, seq) IN (SELECT * FROM (VALUES {marks}) AS dots)"
    )
    found = database.fetch_all(statement, [number for dot in wanted for number in dot])
    return frozenset((int(actor), int(seq)) for actor, seq in found)


def find(event: ReplicationEvent) -> LogEntry | None:
    """Return the newest change in the log with this kind, bucket, key and entity tag."""
    statement = (
        f"SELECT id, {_COLUMNS} FROM replication_replicationeventrecord "  # noqa: S608
        "WHERE bucket = %s AND key = %s AND kind = %s ORDER BY hlc DESC LIMIT 100"
    )
    found = database.fetch_all(statement, (event.bucket, event.key, str(event.kind)))
    for entry in _entries_from_rows(found):
        if entry.event.payload.get("etag") == event.payload.get("etag"):
            return entry
    return None


def last_position(shard: int) -> int:
    row = database.fetch_one("SELECT position FROM storage_clockshard WHERE shard = %s", (shard,))
    return 0 if row is None else int(row[0])


def confirmed_position(shard: int, cursor: int, actor: int, frontier: int) -> int:
    """Return the position up to which a peer has everything, given its frontier of one writer.

    The first entry that the frontier does not cover ends it.
    """
    # One statement: an event that is added between two would count as confirmed.
    ((first_missing, last),) = database.fetch_all(
        "SELECT (SELECT MIN(position) FROM replication_replicationeventrecord "
        "WHERE shard = %s AND position > %s AND NOT (actor = %s AND seq <= %s)), "
        "(SELECT MAX(position) FROM replication_replicationeventrecord WHERE shard = %s)",
        (shard, cursor, actor, frontier, shard),
    )
    return max(cursor, int(last or 0)) if first_missing is None else int(first_missing) - 1


def _entries_from_rows(found: Sequence[database.Row]) -> list[LogEntry]:
    # Parsing one long text takes half the time of many short ones.
    payloads = json.loads(f"[{','.join([row[18] for row in found])}]")
    return list(map(_entry_from_row, found, payloads, strict=False))


def _entry_from_row(row: database.Row, payload: Mapping[str, Any]) -> LogEntry:
    event = ReplicationEvent(
        actor=row[3],
        seq=row[4],
        hlc=row[5],
        event_id=row[6],
        kind=EventKind(row[7]),
        origin_node=row[8],
        origin_region=row[9],
        # Most events were not passed on and follow nothing.
        via=() if row[10] == "[]" else tuple(json.loads(row[10])),
        bucket=row[11],
        bucket_incarnation=row[12],
        key=row[13],
        version_id=row[14],
        context=EMPTY_CLOCK if row[15] == "{}" else VectorClock.from_json(json.loads(row[15])),
        body_sha256=row[16],
        body_size_bytes=row[17],
        payload=payload,
        created_at_ms=hlc.physical_ms(row[5]),
    )
    return LogEntry(row[0], row[1], row[2], event)
