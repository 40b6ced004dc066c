"""Has the database note each changed row, and reads those rows for the journal.

The ID of a note is its position in the journal. PostgreSQL commits rows in another order than that
of their IDs, so its triggers give negative ones, and the reader numbers the committed notes.
"""

import os
import sqlite3
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from functools import cache, partial
from typing import Any, NamedTuple

from django.db import DatabaseError, connection, models, transaction
from django.db.backends.base.base import BaseDatabaseWrapper

from rs3gw.backup import tables
from rs3gw.backup.core.journal_format import Changes, TableChanges
from rs3gw.common import database, process_state, triggers
from rs3gw.storage import commit
from rs3gw.storage.disks import body_references
from rs3gw.storage.models import JournalNote

SMALL_BODIES = "storage.inlinebody"
NOTES_PER_RECORD = 900
NOTES_PER_DELETE = 5000
_PURPOSE = "journal"
_LAST = "SELECT MAX(id) FROM storage_journalnote WHERE id > 0 AND id <= %s"
_AFTER = "SELECT id, source, row_key FROM storage_journalnote WHERE id >= %s ORDER BY id LIMIT %s"
_NUMBER = """
SET LOCAL synchronous_commit = on;
WITH new AS (DELETE FROM storage_journalnote WHERE id < 0 RETURNING source, row_key)
INSERT INTO storage_journalnote (id, source, row_key)
SELECT (SELECT MAX(id) FROM storage_journalnote) + row_number() OVER (), source, row_key
FROM (SELECT DISTINCT source, row_key FROM new) changed
"""
_DELETE_SOME = (
    "DELETE FROM storage_journalnote WHERE id IN "
    "(SELECT id FROM storage_journalnote WHERE id > 0 AND id < %s ORDER BY id LIMIT %s)"
)
# By the name of the database. A caller's own connection may be in a transaction.
_readers: dict[str, BaseDatabaseWrapper] = {}
os.register_at_fork(after_in_child=_readers.clear)


class Batch(NamedTuple):
    """The rows that have changed up to the position `last`; `is_all` unless more notes follow."""

    last: int
    changes: Changes
    is_all: bool


def install_triggers(*, is_serving: bool) -> None:
    """Raise `OperationalError` if the node `is_serving`, and a table stays busy."""
    # Each connection to SQLite reads the schema again after a commit that has changed it.
    with transaction.atomic() if connection.vendor == "sqlite" else nullcontext():
        triggers.install(_triggers(), lambda: None, is_serving=is_serving)


def has_triggers() -> bool:
    return len(triggers.existing(_PURPOSE)) == len(list(_triggers()))


def has_any_trigger() -> bool:
    return bool(triggers.existing(_PURPOSE))


def remove_triggers() -> None:
    triggers.remove(_PURPOSE)


def _triggers() -> Iterator[triggers.Trigger]:
    for name, model in tables.journaled_models().items():
        table, key = model._meta.db_table, f'"{model._meta.pk.column}"'
        insert = "INSERT INTO storage_journalnote"
        if connection.vendor == "sqlite":
            for event, row in (("insert", "NEW"), ("update", "NEW"), ("delete", "OLD")):
                action = f"{insert} (source, row_key) VALUES ('{name}', {row}.{key})"
                yield triggers.Trigger(table, _PURPOSE, event, action)
        else:
            action = (
                f"{insert} (id, source, row_key) VALUES (-nextval('storage_journalnote_id_seq'), "
                f"'{name}', COALESCE(NEW.{key}, OLD.{key}))"
            )
            yield triggers.Trigger(table, _PURPOSE, "insert OR update OR delete", action)


def set_positions(*positions: int) -> None:
    """Replace all notes by ones without a row. The next change comes behind the highest."""

    def write() -> None:
        JournalNote.objects.all().delete()
        if connection.vendor == "sqlite":
            database.execute("DELETE FROM sqlite_sequence WHERE name = 'storage_journalnote'", ())
        JournalNote.objects.bulk_create(JournalNote(pk=one) for one in positions if one)

    commit.run(write)


def last_position(highest: int = 2**63 - 1) -> int:
    """Return the last position up to `highest` that the database has a note of; else 0."""
    return int(database.fetch_all(_LAST, (highest,))[0][0] or 0)


def has_backlog(position: int) -> bool:
    """Return whether more notes wait than fit into a record."""
    waiting = JournalNote.objects.filter(pk__gt=position), JournalNote.objects.filter(pk__lt=0)
    return any(some.order_by("pk")[NOTES_PER_RECORD:].exists() for some in waiting)


def trim(position: int) -> None:
    """Delete the notes before a position, once there are many. An idle node writes nothing."""
    older = JournalNote.objects.filter(pk__gt=0, pk__lt=position).order_by("pk")
    while older[NOTES_PER_RECORD:].exists():
        commit.run(partial(database.execute, _DELETE_SOME, (position, NOTES_PER_DELETE)))


def read_after(position: int) -> Batch | None:
    """Return the next changed rows, as they are now. Only one thread of the node may ask at a time.

    What it returns is durable in the database, so the journal never gets ahead of that.

    Returns:
        None if the database has no note of that position, because it was replaced.
    """
    try:
        return _read_after(_reader(), position)
    except DatabaseError:
        # PostgreSQL may have been restarted since the last call.
        close_reader()
        return _read_after(_reader(), position)


def _read_after(reader: Any, position: int) -> Batch | None:
    with reader.wrap_database_errors, _snapshot(reader):
        found = _fetch(reader, _AFTER, (position, NOTES_PER_RECORD + 2))
        if not found or found[0][0] != position:
            return None
        notes = found[: NOTES_PER_RECORD + 1]
        batch = Batch(notes[-1][0], _changes(reader, notes[1:]), is_all=len(notes) == len(found))
    if batch.last > position and reader.vendor == "sqlite":
        reader.wal_sync.sync_all()
    return batch


@contextmanager
def _snapshot(reader: Any) -> Iterator[None]:
    run = reader.connection.execute
    try:
        if reader.vendor == "sqlite":
            run("SAVEPOINT journal")
        else:
            run(f"BEGIN ISOLATION LEVEL REPEATABLE READ; {_NUMBER}")
        yield
    except BaseException:
        close_reader()
        raise
    run("RELEASE journal" if reader.vendor == "sqlite" else "COMMIT")


def _changes(reader: Any, notes: Sequence[database.Row]) -> Changes:
    keys = defaultdict[str, set[Any]](set)
    for _, table, key in notes:
        if table:
            keys[table].add(_query_of(table).key_type(key))
    bodies, changes = keys.pop(SMALL_BODIES, set()), Changes()
    for table, some in keys.items():
        changes[table] = TableChanges(list(some), _rows(reader, table, some))
        if table in body_references.TABLES:
            # A backup lacks the bodies that no row needed at its time.
            at = _query_of(table).columns.index("sha256")
            bodies.update(row[at] for row in changes[table].rows if row[at])
    if bodies:
        changes[SMALL_BODIES] = TableChanges(list(bodies), _rows(reader, SMALL_BODIES, bodies))
    return changes


class _Query(NamedTuple):
    text: str
    columns: list[str]
    key_type: type


@cache
def _query_of(table: str) -> _Query:
    meta = tables.journaled_models()[table]._meta
    columns = [str(field.column) for field in meta.concrete_fields]
    names = ", ".join(f'"{one}"' for one in columns)
    text = f'SELECT {names} FROM "{meta.db_table}" WHERE "{meta.pk.column}" IN'  # noqa: S608
    return _Query(text, columns, int if isinstance(meta.pk, models.IntegerField) else str)


def _rows(reader: Any, table: str, keys: Collection[Any]) -> list[database.Row]:
    return _fetch(reader, *database.where_in(_query_of(table).text, (), list(keys)))


def _fetch(reader: Any, query: str, parameters: Sequence[Any]) -> list[database.Row]:
    raw = reader.connection
    if reader.vendor != "sqlite":
        return list(raw.execute(query, parameters).fetchall())
    query = query.replace("%s", "?")
    try:
        return list(raw.execute(query, parameters).fetchall())
    except sqlite3.OperationalError:
        # A row with damaged text must not stop the journal. Its checksum still shows the damage.
        raw.text_factory = partial(bytes.decode, errors="replace")
        return list(raw.execute(query, parameters).fetchall())


def _reader() -> BaseDatabaseWrapper:
    own = database.thread_connection()
    if (reader := _readers.get(own.settings_dict["NAME"])) is None:
        reader = own.copy()
        # Those who wait for the journal may hold all connections of the pool.
        reader.settings_dict["OPTIONS"].pop("pool", None)
        reader.inc_thread_sharing()
        reader.ensure_connection()
        if reader.vendor == "sqlite":
            # SQLite maps the file again after each commit of another connection.
            reader.connection.execute("PRAGMA mmap_size=0")
        _readers[own.settings_dict["NAME"]] = reader
    return reader


@process_state.on_reset
def close_reader() -> None:
    while _readers:
        _readers.popitem()[1].close()
