"""Hand-written SQL for index entries, small bodies and the clock; for both databases.

Every request runs some of it, and the ORM would cost several times as much. Functions that read
entries raise `EntryDamaged` if a row does not match its checksums.
"""

import hashlib
import json
from collections import deque
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import lru_cache
from typing import Any, NoReturn

from django.db.models import F

from rs3gw.common import clock, hlc
from rs3gw.common.database import (
    Returning,
    Row,
    execute,
    execute_many,
    fetch_all,
    fetch_one,
    fetch_where_in,
    insert,
)
from rs3gw.common.vector_clock import EMPTY_CLOCK, VectorClock
from rs3gw.storage import damaged_rows
from rs3gw.storage.clock_shards import shard_count
from rs3gw.storage.core import row_sums
from rs3gw.storage.core.copy_wanted import STAND_IN
from rs3gw.storage.core.objects import (
    MODIFIED_MS,
    EncodedParts,
    Entry,
    ObjectHeaders,
    PartInfo,
    ResolvedConflict,
)
from rs3gw.storage.core.siblings import Sibling, Stamp
from rs3gw.storage.errors import EntryDamaged
from rs3gw.storage.models import Bucket

# PLACING is an SQL keyword, so PostgreSQL needs it quoted.
ENTRY_COLUMNS = (
    "id, bucket_id, key, version_id, actor, seq, hlc, context, state, etag, sha256, size_bytes, "
    "content_type, headers, metadata, tags, checksums, checksum_type, parts, origin_node, "
    'is_latest, origin_region, settles, "placing", listed_sum, entry_sum'
)
_HEADERS_COLUMN = ENTRY_COLUMNS.split(", ").index("headers")
_TAGS_COLUMN = ENTRY_COLUMNS.split(", ").index("tags")
INSERT_ENTRY = (
    f"INSERT INTO storage_objectversion ({ENTRY_COLUMNS.removeprefix('id, ')}, last_modified) "  # noqa: S608
    f"VALUES ({', '.join(['%s'] * 26)})"
)
_INSERT_PART = "INSERT INTO storage_partreference (version_id, sha256) VALUES (%s, %s)"
# A key with more values than this is read through `rs3gw.storage.key_heads`.
FEW_VALUES = 8
SIBLING_COLUMNS = (
    "v.id, v.version_id, v.actor, v.seq, v.hlc, v.context, v.state, v.is_latest, "
    'v."placing", v.listed_sum, v.entry_sum'
)
_SIBLINGS = (
    f"SELECT {SIBLING_COLUMNS} FROM storage_objectversion v "  # noqa: S608  (our own columns)
    "WHERE v.bucket_id = %s AND v.key = %s"
)
_STAMP_AND_SIBLINGS = (
    f"SELECT {SIBLING_COLUMNS}, b.id, c.actor, c.seq, c.position, c.hlc "  # noqa: S608
    "FROM storage_clockshard c LEFT JOIN storage_bucket b ON b.id = %s AND b.name = %s "
    "AND b.owner = %s AND b.versioning = %s AND b.settings_revision = %s AND b.state = 'live' "
    "LEFT JOIN storage_objectversion v ON v.bucket_id = b.id AND v.key = %s WHERE c.shard = %s "
    f"LIMIT {FEW_VALUES + 1}"
)
# Few versions have parts, or attributes that were changed by themselves.
_DELETE_VERSION = Returning(
    "DELETE FROM storage_objectversion WHERE id = %s",
    "actor, seq, "
    "EXISTS (SELECT 1 FROM storage_partreference p WHERE p.version_id = storage_objectversion.id), "
    "EXISTS (SELECT 1 FROM storage_versionattribute a WHERE a.actor = storage_objectversion.actor "
    "AND a.seq = storage_objectversion.seq)",
    source="storage_objectversion WHERE id = %s",
)
_OF_KEY = (
    f"SELECT {ENTRY_COLUMNS} FROM storage_objectversion "  # noqa: S608  (our own columns)
    "WHERE bucket_id = %s AND key = %s AND is_latest AND state = 'live'"
)
_STAND_INS = (
    f"SELECT {ENTRY_COLUMNS} FROM storage_objectversion "  # noqa: S608  (our own columns)
    f'WHERE bucket_id = %s AND key = %s AND "placing" >= {STAND_IN}'
)
_CHANGE = (
    "UPDATE storage_objectversion SET headers = %s, tags = %s, listed_sum = %s, entry_sum = %s "
    "WHERE id = %s"
)
# The last bit of the sum is a copy of `is_latest`.
_SET_LATEST = (
    "UPDATE storage_objectversion SET is_latest = %s, "
    "listed_sum = listed_sum - listed_sum %% 2 + %s WHERE id = %s"
)
INSERT_INLINE = (
    "INSERT INTO storage_inlinebody (sha256, data, touched_at) VALUES (%s, %s, %s) "
    "ON CONFLICT (sha256) DO UPDATE SET data = excluded.data, touched_at = excluded.touched_at"
)
_TICK = (
    "UPDATE storage_clockshard SET seq = seq + 1, position = position + 1, "
    "hlc = CASE WHEN hlc + 1 > %s THEN hlc + 1 ELSE %s END WHERE shard = %s"
)
_SHARD = "storage_clockshard WHERE shard = %s"
_STAMPS = Returning(
    "UPDATE storage_clockshard SET seq = seq + %s, position = position + %s, "
    "hlc = %s + CASE WHEN hlc > %s THEN hlc ELSE %s END WHERE shard = %s",
    "actor, seq, position, hlc",
    source=_SHARD,
)
_FORWARD = Returning(
    "UPDATE storage_clockshard SET position = position + 1 WHERE shard = %s",
    "position",
    source=_SHARD,
)
_OBSERVE = (
    "UPDATE storage_clockshard SET hlc = CASE WHEN hlc > %s THEN hlc ELSE %s END WHERE shard = %s"
)
_encode = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False).encode


def compact_json(value: object) -> str:
    """Return compact JSON for columns outside the index."""
    return "{}" if value == {} else _encode(value)


def allocate_stamp(shard: int, now_ms: int) -> tuple[Stamp, int]:
    """Allocate the stamp and the log position of a local change.

    The row stays locked until the transaction ends, so numbers follow commit order.
    """
    return allocate_stamps(shard, now_ms, 1)[0]


def allocate_stamps(shard: int, now_ms: int, count: int) -> list[tuple[Stamp, int]]:
    """Like `count` calls of `allocate_stamp`."""
    if not count:
        return []
    before = hlc.pack(now_ms) - 1
    row = _STAMPS.run((count, count, count, before, before, shard), key=(shard,))
    assert row is not None, "init_node has not been run"
    actor, seq, position, stamp = row
    return [(Stamp(actor, seq - n, stamp - n), position - n) for n in reversed(range(count))]


def allocate_position(shard: int) -> int:
    """Allocate the log position of a change that this node forwards for another."""
    row = _FORWARD.run((shard,), key=(shard,))
    assert row is not None, "init_node has not been run"
    return int(row[0])


def observe_clock(shard: int, remote_hlc: int) -> None:
    """Raise a shard's clock to a remote timestamp, and lock the shard until commit."""
    execute(_OBSERVE, (remote_hlc, remote_hlc, shard))


def observe_all_clocks(remote_hlc: int) -> None:
    """Advance the clock of every shard of the log to at least this timestamp."""
    for shard in range(shard_count()):
        observe_clock(shard, remote_hlc)


def lock_shard(shard: int) -> None:
    """Keep other changes out of a shard of the log until this transaction ends.

    Lock a shard before locking any of the rows whose changes it orders.
    """
    execute(_OBSERVE, (0, 0, shard))


def lock_all_shards() -> None:
    """Keep other changes out of all shards of the log until this transaction ends."""
    observe_all_clocks(0)


def read_siblings(bucket_id: int, key: str) -> list[Sibling]:
    """Return all values of a key. There may be very many, so requests use `key_heads`."""
    return to_siblings(bucket_id, key, fetch_all(_SIBLINGS, (bucket_id, key)))


def begin_write(bucket: Bucket, key: str, shard: int) -> tuple[Stamp, int, list[Sibling] | None]:
    """Like `allocate_stamp`, and return the values of a key too.

    They are None if the bucket has changed, or if there are more than `FEW_VALUES`.
    """
    physical = hlc.pack(clock.now_ms())
    # Without RETURNING, for which SQLite builds a temporary table.
    execute(_TICK, (physical, physical, shard))
    known = (bucket.id, bucket.name, bucket.owner, bucket.versioning, bucket.settings_revision)
    found = fetch_all(_STAMP_AND_SIBLINGS, (*known, key, shard))
    assert found, "init_node has not been run"
    *_sibling, bucket_id, actor, seq, position, stamp = found[0]
    if bucket_id is None or len(found) > FEW_VALUES:
        return Stamp(actor, seq, stamp), position, None
    siblings = [] if found[0][0] is None else to_siblings(bucket.id, key, found)
    return Stamp(actor, seq, stamp), position, siblings


def raise_if_flag_damaged(siblings: Iterable[Sibling]) -> None:
    """Make sure that no damaged `is_latest` hides a version that was not found."""
    for sibling in siblings:
        if sibling.is_latest is None:
            raise_damaged(sibling.row_id)


def to_siblings(bucket_id: int, key: str, found: Iterable[Row]) -> list[Sibling]:
    """Check and convert rows that begin with `SIBLING_COLUMNS`."""
    siblings, has_stand_ins = [], False
    for row in found:
        # fmt: off
        (row_id, version_id, actor, seq, stamp, context, state, is_latest, placing,
         listed_sum, entry_sum, *_) = row
        # fmt: on
        mark: bool | None = bool(is_latest)
        if listed_sum is not None and entry_sum is not None:
            history = row_sums.history_checksum(
                key, (version_id, actor, seq, stamp, context, state, placing)
            )
            if history != entry_sum >> 32 or bucket_id != listed_sum // row_sums.BUCKET_UNIT:
                read_entries([row_id])
            if is_latest != listed_sum % 2:
                mark = None
        sibling = Sibling(
            Stamp(actor, seq, stamp),
            EMPTY_CLOCK if context == "{}" else VectorClock.from_json(json.loads(context)),
            state == "tombstone",
            version_id,
            row_id=row_id,
            is_latest=mark,
            is_marker=state == "marker",
            placing=placing,
        )
        siblings.append(sibling)
        has_stand_ins |= placing >= STAND_IN
    return _with_original_stamps(bucket_id, key, siblings) if has_stand_ins else siblings


def _with_original_stamps(bucket_id: int, key: str, siblings: Iterable[Sibling]) -> list[Sibling]:
    """Give stand-ins the stamps of their originals, so that they compete as those would."""
    stand_ins = map(to_entry, fetch_all(_STAND_INS, (bucket_id, key)))
    originals = {entry.row_id: entry.as_written() for entry in stand_ins}
    values = []
    for sibling in siblings:
        if original := originals.get(sibling.row_id):
            stamp = Stamp(original.actor, original.seq, original.hlc)
            dot = sibling.row_dot
            values.append(replace(sibling, stamp=stamp, placing=original.placing, stand_in=dot))
        elif sibling.placing < STAND_IN:
            values.append(sibling)
    return values


def read_rows(row_ids: Sequence[int]) -> list[Row]:
    """Return the rows with these ids, at most a few hundred, as they are."""
    if not row_ids:
        return []
    marks = ", ".join(["%s"] * len(row_ids))
    statement = (
        f"SELECT {ENTRY_COLUMNS} FROM storage_objectversion "  # noqa: S608  (our own columns)
        f"WHERE id IN ({marks}) ORDER BY id"
    )
    return fetch_all(statement, row_ids)


def read_entries(row_ids: Sequence[int]) -> list[Entry]:
    """Return the entries with these row ids, at most a few hundred."""
    return list(map(to_entry, read_rows(row_ids)))


def read_entries_of_keys(bucket_id: int, keys: Sequence[str]) -> list[Entry]:
    """Return all values of up to a few hundred keys, with tombstones."""
    query = f"SELECT {ENTRY_COLUMNS} FROM storage_objectversion WHERE bucket_id = %s AND key IN"  # noqa: S608
    return list(map(to_entry, fetch_where_in(query, (bucket_id,), keys)))


def intact_entries(found: Iterable[Row]) -> list[Entry]:
    """Convert rows of `ENTRY_COLUMNS`; report and skip damaged ones, so that scans go on."""
    entries = []
    for row in found:
        with suppress(EntryDamaged):
            entries.append(to_entry(row))
    return entries


def insert_entry(entry: Entry, *, is_latest: bool) -> int:
    """Insert a version row and return its id."""
    row_id = insert(INSERT_ENTRY, entry_values(entry, is_latest=is_latest))
    if entry.parts:
        # In order, they touch each page of the index once.
        names = sorted([part.sha256 for part in entry.parts])
        execute_many(_INSERT_PART, [(row_id, sha256) for sha256 in names])
    return row_id


def entry_values(entry: Entry, *, is_latest: bool) -> tuple[Any, ...]:
    """Return the parameters of `INSERT_ENTRY`."""
    headers = entry.headers
    # Most of these are empty; all texts are as `row_sums.dump` writes them.
    values = (
        None,
        entry.bucket_id,
        entry.key,
        entry.version_id,
        entry.actor,
        entry.seq,
        entry.hlc,
        entry.context.to_text(),
        "tombstone" if entry.is_tombstone else "marker" if entry.is_delete_marker else "live",
        entry.etag,
        entry.sha256,
        entry.size_bytes,
        headers.content_type,
        headers.as_column,
        row_sums.dump(dict(headers.metadata)) if headers.metadata else "{}",
        row_sums.dump(dict(headers.tags)) if headers.tags else "{}",
        row_sums.dump(dict(entry.checksums)) if entry.checksums else "{}",
        entry.checksum_type,
        EncodedParts.of(entry.parts).column if entry.parts else "[]",
        entry.origin_node,
        is_latest,
        entry.origin_region,
        "{}" if entry.settles is None else row_sums.dump(entry.settles.to_json()),
        entry.placing,
    )
    has_sums = clock.now() >= damaged_rows.checksums_start_time()
    sums = row_sums.row_checksums(values) if has_sums else (None, None)
    # The database chooses the row's id.
    _id, *inserted = values
    return (*inserted, *sums, entry.last_modified)


def delete_versions(row_ids: Sequence[int], *, keeps_attributes: bool = False) -> None:
    """Delete version rows and what refers to them; attributes stay for a row that moves."""
    for row_id in row_ids:
        row = _DELETE_VERSION.run((row_id,), key=(row_id,))
        if row is None:
            continue
        actor, seq, has_parts, has_attributes = row
        if has_parts:
            execute("DELETE FROM storage_partreference WHERE version_id = %s", (row_id,))
        if has_attributes and not keeps_attributes:
            execute(
                "DELETE FROM storage_versionattribute WHERE actor = %s AND seq = %s", (actor, seq)
            )


def verify_listing_rows(bucket_id: int, lines: Sequence[Row]) -> None:
    """Check the rows of a listing against their checksums."""
    for key in row_sums.mismatched_keys(bucket_id, lines):
        # Its JSON may only be formatted differently, so check the whole row.
        deque(map(to_entry, fetch_all(_OF_KEY, (bucket_id, key))), maxlen=0)


def set_latest(row_id: int, *, is_latest: bool) -> None:
    """Mark whether readers see a version."""
    execute(_SET_LATEST, (is_latest, int(is_latest), row_id))


def fields_for_bucket_move(source_id: int, target_id: int) -> dict[str, Any]:
    """Return the fields of an update that moves rows to another bucket."""
    further = (target_id - source_id) * row_sums.BUCKET_UNIT
    return {"bucket": target_id, "listed_sum": F("listed_sum") + further}


def update_headers(row_id: int, headers: ObjectHeaders) -> None:
    """Replace a version's headers and tags."""
    [row] = read_rows([row_id])
    if not row_sums.is_intact(row):
        raise_damaged(row_id)
    labels = headers.as_column, row_sums.dump(dict(headers.tags))
    changed = list(row)
    changed[_HEADERS_COLUMN], changed[_TAGS_COLUMN] = labels
    changed = row_sums.normalize_json(changed)
    sums = (None, None) if None in row[row_sums.SUM_COLUMNS] else row_sums.row_checksums(changed)
    execute(_CHANGE, (*labels, *sums, row_id))


def upsert_inline(sha256: str, data: bytes) -> None:
    """Store a small body, or renew its age if it exists."""
    execute(INSERT_INLINE, (sha256, data, clock.utcnow()))


def read_inline(sha256: str) -> bytes | None:
    """Return a small body, or None when this node has none of that hash, or a damaged one."""
    data = read_inline_unchecked(sha256)
    return data if data is not None and matches_hash(sha256, data) else None


def read_inline_unchecked(sha256: str) -> bytes | None:
    """Return a small body without checking its hash."""
    row = fetch_one("SELECT data FROM storage_inlinebody WHERE sha256 = %s", (sha256,))
    return None if row is None else bytes(row[0])


def read_inline_bodies(names: Sequence[str]) -> dict[str, bytes]:
    """Return those of these small bodies, at most a few hundred, that this node has, by hash."""
    found = fetch_where_in("SELECT sha256, data FROM storage_inlinebody WHERE sha256 IN", (), names)
    return {sha256: bytes(data) for sha256, data in found if matches_hash(sha256, data)}


def matches_hash(sha256: str, data: bytes) -> bool:
    """Return whether a small body matches its hash."""
    return hashlib.sha256(data).hexdigest() == sha256


def to_entry(row: Sequence[Any]) -> Entry:
    """Check and convert a row of `ENTRY_COLUMNS`."""
    if not row_sums.is_intact(row):
        raise_damaged(row[0])
    headers = _headers(row[12], row[13], row[14], row[15])
    return Entry(
        row_id=row[0],
        bucket_id=row[1],
        key=row[2],
        version_id=row[3],
        actor=row[4],
        seq=row[5],
        hlc=row[6],
        context=EMPTY_CLOCK if row[7] == "{}" else VectorClock.from_json(json.loads(row[7])),
        is_tombstone=row[8] == "tombstone",
        is_delete_marker=row[8] == "marker",
        is_latest=bool(row[20]),
        etag=row[9],
        sha256=row[10],
        size_bytes=row[11],
        headers=headers,
        checksums={} if row[16] == "{}" else json.loads(row[16]),
        checksum_type=row[17],
        parts=() if row[18] == "[]" else _parts(row[18]),
        last_modified=clock.from_ms(
            int(headers.imported.get(MODIFIED_MS, row[6] >> hlc.LOGICAL_BITS))
        ),
        origin_node=row[19],
        origin_region=row[21],
        settles=None if row[22] == "{}" else ResolvedConflict.from_json(json.loads(row[22])),
        placing=row[23],
    )


# Most objects have only a content type and an owner, so they share their headers.
@lru_cache(maxsize=512)
def _headers(content_type: str, headers: str, metadata: str, tags: str) -> ObjectHeaders:
    found = {**json.loads(headers), "content_type": content_type}
    return ObjectHeaders.from_json(found, json.loads(metadata), json.loads(tags))


# Clients read a large object in hundreds of ranges, and it has up to 10,000 parts.
@lru_cache(maxsize=4)
def _parts(text: str) -> tuple[PartInfo, ...]:
    return tuple(map(PartInfo.from_json, json.loads(text)))


def raise_damaged(row_id: int) -> NoReturn:
    """Report a damaged row for repair, and raise `EntryDamaged`."""
    damaged_rows.report(row_id)
    raise EntryDamaged(row_id)
