"""Tracks which rows of the database have changed, and reads those rows for the journal.

A node can recover a lost database from its object disks. For that it keeps a backup there, and the
*journal*: a log of the rows that have changed since the backup. This module supplies those rows:

1. For each insert, update and delete, a database trigger adds a *note* to `storage_journalnote`.
   A note only names the row, by its primary key and its model's label ("storage.inlinebody").
2. The journal's writer (`writing`) calls `read_after` to get the current values of the noted rows,
   and appends these values to the journal as one *record*.
3. `trim` later deletes the notes that the journal has passed.

The ID of a note is its *position*, and the journal remembers the last position that it has written.
The note at that position is never trimmed. If it is missing, the database has been replaced.

Positions must grow in the order of the commits, or `read_after` would skip a note that is committed
late. SQLite's IDs do so, but PostgreSQL's do not. So in PostgreSQL the triggers assign negative
IDs, and `read_after` gives the next positions to the notes that it finds committed.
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

# The table of small bodies. A body is the contents of an object, and a small body is stored in the
# database itself.
SMALL_BODIES = "storage.inlinebody"
# The most notes whose rows go into one record of the journal.
NOTES_PER_RECORD = 900
# The most notes that one transaction deletes, so that the write lock is held only briefly.
NOTES_PER_DELETE = 5000
# The name that tells the journal's triggers from other triggers on the same tables.
_PURPOSE = "journal"
# In the table of notes, `source` names the changed row's model, and `row_key` is its primary key.
_LAST_POSITION = "SELECT MAX(id) FROM storage_journalnote WHERE id > 0 AND id <= %s"
_NOTES_FROM = (
    "SELECT id, source, row_key FROM storage_journalnote WHERE id >= %s ORDER BY id LIMIT %s"
)
# For PostgreSQL: replaces the committed notes with negative IDs by notes with the next positions.
# Several notes of one row become one note. MAX(id) is the highest position so far.
# This runs at the start of the transaction in which `read_after` reads the rows. With
# `synchronous_commit`, that transaction's commit also flushes all earlier commits to the disk, so
# the rows that it has read are durable.
_ASSIGN_POSITIONS = """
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
# The *reader* is the separate connection on which `read_after` runs, kept here by database name.
# The calling thread's connection cannot be used, because it may be inside a transaction.
_readers: dict[str, BaseDatabaseWrapper] = {}
os.register_at_fork(after_in_child=_readers.clear)


class Batch(NamedTuple):
    """The changed rows for one record of the journal.

    Attributes:
        last: The position of the last note that the batch covers.
        changes: For each table, the keys of the changed rows and the rows that still exist.
        is_all: False if more notes were waiting than fit into the batch.
    """

    last: int
    changes: Changes
    is_all: bool


def install_triggers(*, is_serving: bool) -> None:
    """Create the triggers that insert a note for each changed row.

    Args:
        is_serving: Whether the node already serves requests. Writers are then kept out of each
            table while its trigger is created.

    Raises:
        OperationalError: The node is serving, and a table stays too busy to be locked.
    """
    # Use one transaction for SQLite, because each commit that changes the schema makes every
    # connection read the schema again.
    with transaction.atomic() if connection.vendor == "sqlite" else nullcontext():
        # `on_missing` is called for each trigger that gets created. The journal needs no such hook.
        triggers.install(_triggers(), on_missing=lambda: None, is_serving=is_serving)


def has_triggers() -> bool:
    """Return whether all of the journal's triggers exist."""
    return len(triggers.existing(_PURPOSE)) == len(list(_triggers()))


def has_any_trigger() -> bool:
    """Return whether at least one of the journal's triggers exists."""
    return bool(triggers.existing(_PURPOSE))


def remove_triggers() -> None:
    """Drop the journal's triggers, so that changes leave no more notes."""
    triggers.remove(_PURPOSE)


def _triggers() -> Iterator[triggers.Trigger]:
    """Yield the definitions of the triggers for all tables that the journal covers."""
    for label, model in tables.journaled_models().items():
        table, key = model._meta.db_table, f'"{model._meta.pk.column}"'
        insert = "INSERT INTO storage_journalnote"
        if connection.vendor == "sqlite":
            for event, row in (("insert", "NEW"), ("update", "NEW"), ("delete", "OLD")):
                action = f"{insert} (source, row_key) VALUES ('{label}', {row}.{key})"
                yield triggers.Trigger(table, _PURPOSE, event, action)
        else:
            action = (
                f"{insert} (id, source, row_key) VALUES (-nextval('storage_journalnote_id_seq'), "
                f"'{label}', COALESCE(NEW.{key}, OLD.{key}))"
            )
            yield triggers.Trigger(table, _PURPOSE, "insert OR update OR delete", action)


def set_positions(*positions: int) -> None:
    """Delete all notes, and insert a placeholder (a note that names no row) at each position.

    `read_after` can start at a placeholder, and the next change gets a position above the highest
    placeholder. A position of 0 is skipped.

    A new journal needs one placeholder. A recovered database can get two: one at the end of its
    journal, and one far ahead, above any position that the lost database has used.
    """

    def write() -> None:
        JournalNote.objects.all().delete()
        if connection.vendor == "sqlite":
            # Reset SQLite's counter of IDs, so that it continues after the highest placeholder.
            database.execute("DELETE FROM sqlite_sequence WHERE name = 'storage_journalnote'", ())
        JournalNote.objects.bulk_create(
            JournalNote(pk=position) for position in positions if position
        )

    # This calls `write` in a transaction: the caller's if there is one, or else a new one.
    commit.run(write)


def last_position(highest: int = 2**63 - 1) -> int:
    """Return the highest position, up to `highest`, that has a note; 0 if there is none."""
    [(position,)] = database.fetch_all(_LAST_POSITION, (highest,))
    return int(position or 0)


def has_backlog(position: int) -> bool:
    """Return whether more notes wait after `position` than fit into one record."""
    # In PostgreSQL, the notes with negative IDs are waiting too: they have no position yet.
    waiting = JournalNote.objects.filter(pk__gt=position), JournalNote.objects.filter(pk__lt=0)
    return any(notes.order_by("pk")[NOTES_PER_RECORD:].exists() for notes in waiting)


def trim(position: int) -> None:
    """Delete the notes before `position`, the position that the journal has reached.

    Up to `NOTES_PER_RECORD` such notes may stay. A nearly idle node thus does not write to its disk
    at every call, just to delete a few notes.
    """
    older = JournalNote.objects.filter(pk__gt=0, pk__lt=position).order_by("pk")
    while older[NOTES_PER_RECORD:].exists():
        commit.run(partial(database.execute, _DELETE_SOME, (position, NOTES_PER_DELETE)))


def read_after(position: int) -> Batch | None:
    """Return the rows that have changed after a position, with their current values.

    Only one thread of the whole node may call this at a time, so the caller holds the journal's
    lock. The returned rows are durable in the database, so after a power cut the journal has no
    change that the database has lost.

    A row is read as it is now, and not as it was when its note was made. So a batch that does not
    cover all notes (`is_all` is False) is consistent only together with the batches that follow.

    Returns:
        The next batch, whose `last` is `position` if nothing has changed. None if the database has
        no note at that position, which means that the database was replaced. The caller then stops
        the journal.
    """
    try:
        return _read_after(_reader(), position)
    except DatabaseError:
        # PostgreSQL may have been restarted since the last call.
        close_reader()
        return _read_after(_reader(), position)


def _read_after(reader: Any, position: int) -> Batch | None:
    """Do the work of `read_after` in one snapshot of the connection `reader`."""
    with reader.wrap_database_errors, _snapshot(reader):
        # Read two notes more than a record takes: the note at `position` itself, and one that shows
        # whether more notes follow.
        found = _fetch(reader, _NOTES_FROM, (position, NOTES_PER_RECORD + 2))
        if not found:
            return None
        (first_id, _, _), *waiting = found
        if first_id != position:
            return None
        notes = waiting[:NOTES_PER_RECORD]
        last_id = max((note_id for note_id, _, _ in notes), default=position)
        batch = Batch(last_id, _changes(reader, notes), is_all=len(notes) == len(waiting))
    # A commit of SQLite can be read before it is on disk. Sync the write-ahead log, so that the
    # journal gets only durable rows. `wal_sync` comes from rs3gw's own SQLite backend.
    if batch.last > position and reader.vendor == "sqlite":
        reader.wal_sync.sync_all()
    return batch


@contextmanager
def _snapshot(reader: Any) -> Iterator[None]:
    """Run the block in one transaction; in PostgreSQL, first give the new notes their positions."""
    run = reader.connection.execute
    try:
        if reader.vendor == "sqlite":
            # Outside a transaction, SAVEPOINT begins one, and RELEASE ends it.
            run("SAVEPOINT journal")
        else:
            run(f"BEGIN ISOLATION LEVEL REPEATABLE READ; {_ASSIGN_POSITIONS}")
        yield
    except BaseException:
        # Closing the connection rolls the transaction back.
        close_reader()
        raise
    run("RELEASE journal" if reader.vendor == "sqlite" else "COMMIT")


def _changes(reader: Any, notes: Sequence[database.Row]) -> Changes:
    """Read the rows that these notes name, and the small bodies that those rows refer to."""
    keys = defaultdict[str, set[Any]](set)
    for _, label, key in notes:
        # A placeholder from `set_positions` has no label.
        if label:
            keys[label].add(_query_of(label).key_type(key))
    # The primary key of a small body is its hash.
    body_hashes = keys.pop(SMALL_BODIES, set())
    changes = Changes()
    for label, row_keys in keys.items():
        # A key for which no row is found stands for a deleted row.
        rows = _rows(reader, label, row_keys)
        changes[label] = TableChanges(keys=list(row_keys), rows=rows)
        can_refer_to_bodies = label in body_references.TABLES
        if can_refer_to_bodies:
            # Add the small body of each changed row, even if that body has no note. The journal is
            # replayed on top of a backup, and a backup omits the bodies that were unused when it
            # was made. A row may have begun to refer to such a body since.
            hash_column = _query_of(label).columns.index("sha256")
            body_hashes.update(row[hash_column] for row in rows if row[hash_column])
    if body_hashes:
        body_rows = _rows(reader, SMALL_BODIES, body_hashes)
        changes[SMALL_BODIES] = TableChanges(keys=list(body_hashes), rows=body_rows)
    return changes


class _Query(NamedTuple):
    """The query for the rows of one table.

    Attributes:
        text: A SELECT that ends with "IN", to which the list of primary keys is appended.
        key_type: Converts the key in a note into the type of the table's primary key.
    """

    text: str
    columns: list[str]
    key_type: type


@cache
def _query_of(label: str) -> _Query:
    """Return the query for the rows of the table with this model label."""
    meta = tables.journaled_models()[label]._meta
    columns = [str(field.column) for field in meta.concrete_fields]
    names = ", ".join(f'"{column}"' for column in columns)
    text = f'SELECT {names} FROM "{meta.db_table}" WHERE "{meta.pk.column}" IN'  # noqa: S608
    return _Query(text, columns, int if isinstance(meta.pk, models.IntegerField) else str)


def _rows(reader: Any, label: str, keys: Collection[Any]) -> list[database.Row]:
    """Return the rows with these primary keys from the table with this model label."""
    query, parameters = database.where_in(_query_of(label).text, (), list(keys))
    return _fetch(reader, query, parameters)


def _fetch(reader: Any, query: str, parameters: Sequence[Any]) -> list[database.Row]:
    """Run a query directly on the driver's connection that `reader` wraps; return all rows."""
    raw = reader.connection
    if reader.vendor != "sqlite":
        return list(raw.execute(query, parameters).fetchall())
    query = query.replace("%s", "?")
    try:
        return list(raw.execute(query, parameters).fetchall())
    except sqlite3.OperationalError:
        # sqlite3 raises this for invalid UTF-8, which must not stop the journal. Retry with lenient
        # decoding. The row's stored checksum still reveals the damage when the row is read later.
        raw.text_factory = partial(bytes.decode, errors="replace")
        return list(raw.execute(query, parameters).fetchall())


def _reader() -> BaseDatabaseWrapper:
    """Return this process's separate connection for reading notes, which opens at first use."""
    thread_connection = database.thread_connection()
    database_name = thread_connection.settings_dict["NAME"]
    reader = _readers.get(database_name)
    if reader is None:
        reader = thread_connection.copy()
        # Bypass the connection pool, because the requests that wait for the journal may hold all
        # pooled connections.
        reader.settings_dict["OPTIONS"].pop("pool", None)
        reader.inc_thread_sharing()
        reader.ensure_connection()
        if reader.vendor == "sqlite":
            # Turn memory mapping off, because SQLite would map the file again after each commit of
            # another connection.
            reader.connection.execute("PRAGMA mmap_size=0")
        _readers[database_name] = reader
    return reader


# The decorator lets tests close the connection when they reset the state of the process.
@process_state.on_reset
def close_reader() -> None:
    """Close the reader's connection. The next read opens a new one."""
    while _readers:
        _, reader = _readers.popitem()
        reader.close()
