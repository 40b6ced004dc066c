"""Fills a node's database quickly, and counts the work of SQLite."""

import hashlib
import re
import uuid
from contextlib import contextmanager
from datetime import timedelta
from types import SimpleNamespace

from django.db import connection, transaction

from rs3gw.common import clock, database, hlc, ids
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage import clock_shards, key_heads, rows
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.core.siblings import causal_context
from rs3gw.storage.models import Bucket
from tests.helpers import cache_checks

EMPTY_SHA256 = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
EMPTY_ETAG = "d41d8cd98f00b204e9800998ecf8427e"
DAY_MS = 86_400_000
# SQLite reads a whole table for this in a single instruction.
_COUNT_OF_TABLE = re.compile(
    r'SELECT COUNT\(\*\)(?: AS \S+)? FROM "?(\w+)"?\s*(?:$|\))', re.IGNORECASE
)


def tables_counted_by(statement):
    return _COUNT_OF_TABLE.findall(statement)


def row_count(sqlite, table):
    return sqlite.execute(f"SELECT COUNT(*) FROM main.{table}").fetchone()[0]


@contextmanager
def sqlite_steps(every=1):
    """Count the instructions that SQLite runs for this thread, in `count`.

    A `COUNT(*)` of a whole table adds one for each row, at the end of the block.
    A larger `every` is faster, and less exact.
    """
    steps, counted = SimpleNamespace(count=0), []

    def step():
        steps.count += every

    connection.ensure_connection()
    sqlite = connection.connection
    sqlite.set_progress_handler(step, every)
    sqlite.set_trace_callback(lambda statement: counted.extend(tables_counted_by(statement)))
    try:
        with cache_checks.unchecked():
            yield steps
    finally:
        sqlite.set_progress_handler(None, 1)
        sqlite.set_trace_callback(None)
    steps.count += sum(row_count(sqlite, table) for table in counted)


def _new_writer():
    return uuid.uuid4().int >> 66


def _empty_object(bucket, key, **fields):
    return Entry(bucket_id=bucket.pk, key=key, etag=EMPTY_ETAG, sha256=EMPTY_SHA256, **fields)


def new_writers():
    return [_new_writer() for _ in range(3)]


def add_versions(bucket, key, count, *, deleted=0, writers=None):
    """Give a key empty versions from three writers in turn; return their ids, the oldest first.

    Those of a new key are a month old. `deleted` tombstones of other versions follow them.
    The writers are new, unless `writers` names those that have written only this key.
    """
    writers = writers or new_writers()
    heads = key_heads.read_heads(bucket.pk, key)
    context = causal_context(heads)
    first = max([hlc.pack(clock.now_ms() - 30 * DAY_MS), *(one.stamp.hlc + 1 for one in heads)])
    entries, last_seq = [], max(context.get(actor, 0) for actor in writers)
    for number in range(count + deleted):
        actor = writers[number % 3]
        entries.append(
            _empty_object(
                bucket,
                key,
                version_id=ids.new_version_id(),
                actor=actor,
                seq=last_seq + number + 1,
                hlc=first + number,
                context=context,
                is_tombstone=number >= count,
            )
        )
        context = context.merge(VectorClock({actor: last_seq + number + 1}))
    values = [
        rows.entry_values(e, is_latest=e.seq - last_seq == (count or deleted)) for e in entries
    ]
    for head in heads:
        rows.set_latest(head.row_id, is_latest=False)
    database.execute_many(rows.INSERT_ENTRY, values)
    rows.observe_clock(clock_shards.shard_of(bucket.name, key), entries[-1].hlc)
    rows.upsert_inline(EMPTY_SHA256, b"")
    return [entry.version_id for entry in entries[:count]]


def add_objects(bucket, keys):
    """Give each of these new keys an empty object that is a month old."""
    actor, stamp = _new_writer(), hlc.pack(clock.now_ms() - 30 * DAY_MS)
    entries = [
        _empty_object(bucket, key, actor=actor, seq=number + 1, hlc=stamp + number)
        for number, key in enumerate(keys)
    ]
    database.execute_many(
        rows.INSERT_ENTRY, [rows.entry_values(entry, is_latest=True) for entry in entries]
    )
    rows.upsert_inline(EMPTY_SHA256, b"")


def add_small_objects(bucket, keys, *, age_days=30):
    """Give each of these new keys an object that contains its key, in a body of its own."""
    actor, stamp = _new_writer(), hlc.pack(clock.now_ms() - age_days * DAY_MS)
    modified, bodies, entries = clock.utcnow() - timedelta(days=age_days), [], []
    for number, key in enumerate(keys):
        data = key.encode()
        entry = Entry(
            bucket_id=bucket.pk,
            key=key,
            actor=actor,
            seq=number + 1,
            hlc=stamp + number,
            etag=hashlib.md5(data).hexdigest(),
            sha256=hashlib.sha256(data).hexdigest(),
            size_bytes=len(data),
            last_modified=modified,
        )
        bodies.append((entry.sha256, data, modified))
        entries.append(rows.entry_values(entry, is_latest=True))
    with transaction.atomic():
        database.execute_many(rows.INSERT_INLINE, bodies)
        database.execute_many(rows.INSERT_ENTRY, entries)


def add_buckets(names, *, owner="root"):
    """Add empty buckets, and return them."""
    actor, now = _new_writer(), clock.utcnow()
    Bucket.objects.bulk_create(
        Bucket(
            name=name,
            incarnation=uuid.uuid4(),
            owner=owner,
            region="us-east-1",
            created_at=now,
            create_actor=actor,
            create_seq=number + 1,
            create_hlc=hlc.pack(clock.now_ms()),
        )
        for number, name in enumerate(names)
    )
    return list(Bucket.objects.filter(create_actor=actor))
