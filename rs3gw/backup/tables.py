"""Reads and writes database rows in a form that fits SQLite and PostgreSQL."""

import base64
import json
import uuid
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from datetime import date, datetime
from functools import cache, partial
from typing import Any

from django.apps import apps
from django.apps.registry import Apps
from django.core.exceptions import ValidationError
from django.core.management import call_command
from django.core.management.color import no_style
from django.db import DEFAULT_DB_ALIAS, connection, connections, models, transaction
from django.db.migrations.executor import MigrationExecutor
from django.db.migrations.loader import MigrationLoader

from rs3gw.backup.core import stream_batches
from rs3gw.backup.core.backup_format import ROWS_BYTES, BackupDamaged, Writer
from rs3gw.common import database, process_state

CHUNK_ROWS = 1000
# The number of rows that one DELETE statement names.
DELETED_ROWS = 512
LOAD_CACHE_KIB = 256 * 1024
Model = type[models.Model]
_PLAIN_FIELDS = (
    (models.IntegerField | models.ForeignKey, int),
    (models.CharField | models.TextField, str),
    (models.BooleanField, bool),
)

# People log in again, and the worker recomputes the sums of the index and where each body is.
_NOT_BACKED_UP = frozenset(
    {
        "sessions.session",
        *(f"s3.{name}" for name in ("changedkey", "duekey", "lifecycleschedule")),
        "replication.accepteddifference",
        "replication.comparisoncursor",
        *(f"s3.{name}" for name in ("classcheck", "notedbody")),
        "storage.bodylocation",
        "storage.diskstamp",
        "storage.disktotal",
        "storage.journalnote",
        "storage.locationfill",
        "storage.rowchange",
        "storage.rowfollower",
        "storage.unknownfile",
        *(f"storage.usage{name}" for name in ("change", "state", "sum")),
        *(f"replication.index{name}" for name in ("change", "sum", "sumstate")),
        *(f"replication.body{name}" for name in ("change", "report", "sweep")),
        *(f"replication.{name}" for name in ("copygroup", "membertable", "regionbody")),
    }
)
# Objects and replication state. A node restored without them is like a new one that has its people,
# buckets, regions, rules and keys.
_WITH_INDEX = frozenset(
    {
        *(
            f"storage.{name}"
            for name in (
                "bucketusage",
                "objectversion",
                "versionattribute",
                "inlinebody",
                "partreference",
                "keptbody",
                "conflictrecord",
                "conflictvalue",
                "conflictcount",
                "multipartupload",
                "endedupload",
                "uploadpart",
            )
        ),
        *(
            f"replication.{name}"
            for name in (
                "appliedactor",
                "checkedcode",
                "comparison",
                "damagedbody",
                "deletehold",
                "delivery",
                "dropmark",
                "eviction",
                "foreignpart",
                "foreignupload",
                "healingcount",
                "healingitem",
                "healingjob",
                "helddelete",
                "lane",
                "linkcanary",
                "linksample",
                "memberfrontier",
                "nodesample",
                "peerlink",
                "quarantinedversion",
                "replacedobject",
                "replicationeventrecord",
                "rulepause",
                "skippedevent",
                "takenbucket",
                "takenversion",
                "toldarrival",
                "unconfirmedkey",
                "unusedcopy",
                "upkeepcount",
            )
        ),
        "cluster.leaverun",
        "cluster.nodetransition",
        "cluster.peerview",
        "notifications.notification",
    }
)
# The tables that track work on the files of one node. That work begins anew after a restore.
_WORK_ON_FILES = frozenset(
    {
        *(f"replication.{n}" for n in ("healingitem", "healingjob", "damagedbody", "dropmark")),
        "replication.checkedcode",
        "cluster.leaverun",
    }
)
# The tables whose rows are of use only together with the node's own disks.
_WITH_DISKS = frozenset(
    f"storage.{name}" for name in ("multipartupload", "uploadpart", "diskstamp", "unknownfile")
)


def backed_up_models(*, has_index: bool, models_of: Apps = apps) -> dict[str, Model]:
    """Return the tables of a node's backup file, with or without the index of objects."""
    left_out = _NOT_BACKED_UP if has_index else _NOT_BACKED_UP | _WITH_INDEX
    return _models_except(left_out, models_of)


def regional_models() -> dict[str, Model]:
    """Return the tables of a region's backup."""
    return _models_except(_NOT_BACKED_UP | _WORK_ON_FILES | _WITH_DISKS)


def journaled_models() -> dict[str, Model]:
    """Return the tables that a node keeps on its own disks, in backups and in the journal."""
    return _models_except((_NOT_BACKED_UP | _WORK_ON_FILES) - _WITH_DISKS)


def _models_except(left_out: Collection[str], models_of: Apps = apps) -> dict[str, Model]:
    """Return all managed models by their labels, except those whose label is in `left_out`."""
    return {
        model._meta.label_lower: model
        for model in models_of.get_models(include_auto_created=True)
        if model._meta.managed and model._meta.label_lower not in left_out
    }


def has_pending_migrations() -> bool:
    """Return whether tables are missing, or lack migrations."""
    executor = MigrationExecutor(connection)
    return bool(executor.migration_plan(executor.loader.graph.leaf_nodes()))


def last_migrations() -> list[list[str]]:
    """Return the last migration of each app; rows can only be restored into the same tables."""
    return sorted([app, name] for app, name in _leaf_migrations())


@process_state.resettable
@cache
def _leaf_migrations() -> list[tuple[str, str]]:
    # The loader gets no connection, because connecting would create a missing database.
    return list(MigrationLoader(None).graph.leaf_nodes())


def are_migrations_known(migrations: object) -> bool:
    """Return whether a backup's last migrations are known to this release."""
    known = [list(name) for name in MigrationExecutor(connection).loader.graph.nodes]
    return isinstance(migrations, list) and bool(migrations) and all(m in known for m in migrations)


def is_schema_newer_than(migrations: Sequence[Sequence[str]]) -> bool:
    """Return whether the database has had a migration that comes after those of a backup."""
    loader = MigrationExecutor(connection).loader
    reached = {name for app, last in migrations for name in loader.graph.forwards_plan((app, last))}
    return bool((loader.applied_migrations.keys() & loader.graph.nodes.keys()) - reached)


def migrate_to_backup_schema(migrations: Sequence[Sequence[str]]) -> Apps:
    """Give the database the tables that a backup was made from, and return their models."""
    if migrations == last_migrations():
        if has_pending_migrations():
            call_command("migrate", verbosity=0, interactive=False)
        return apps
    executor, targets = MigrationExecutor(connection), [(app, last) for app, last in migrations]
    executor.migrate(targets)
    return executor.loader.project_state(targets).apps


@contextmanager
def snapshot() -> Iterator[None]:
    """Read the database as it is at one moment, while others go on writing."""
    if connection.vendor == "sqlite":
        connection.ensure_connection()
        # Bypass Django's cursor, which would take the write lock.
        connection.connection.execute("BEGIN")
        try:
            yield
        finally:
            connection.connection.rollback()
        return
    with transaction.atomic():
        with connection.cursor() as cursor:
            cursor.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY")
        yield


def dump(writer: Writer, *, has_index: bool) -> Iterator[bytes]:
    """Yield all rows as records; call it inside a `snapshot`."""
    for name, model in backed_up_models(has_index=has_index).items():
        for rows in as_json(read_rows(model), ROWS_BYTES):
            yield writer.rows(name, columns_of(model), rows)


def columns_of(model: Model) -> list[str]:
    return [field.attname for field in model._meta.concrete_fields]


def read_rows(model: Model) -> Iterator[tuple[Any, ...]]:
    query = model._base_manager.order_by("pk").values_list(*columns_of(model))
    return query.iterator(chunk_size=CHUNK_ROWS)


def as_json(rows: Iterable[Sequence[Any]], batch_bytes: int) -> Iterator[list[str]]:
    """Yield each row as a JSON array, in batches of about this size."""
    texts, size_bytes = [], 0
    for text in map(to_json, rows):
        texts.append(text)
        size_bytes += len(text)
        if size_bytes >= batch_bytes:
            yield texts
            texts, size_bytes = [], 0
    if texts:
        yield texts


def _to_json_text(value: object) -> str:
    """Return a value as text that its field can read again."""
    if isinstance(value, datetime | date):
        return value.isoformat()
    if isinstance(value, bytes | memoryview):
        return base64.b64encode(value).decode()
    if isinstance(value, uuid.UUID):
        return str(value)
    raise TypeError(f"a backup cannot store a {type(value).__name__}")


to_json = json.JSONEncoder(default=_to_json_text).encode


class Loader:
    """Fills tables from rows, inside the caller's transaction."""

    def __init__(self, *, has_index: bool, models_of: Apps = apps) -> None:
        self._apps = models_of
        left_out = _NOT_BACKED_UP - _WITH_DISKS if has_index else _NOT_BACKED_UP | _WITH_INDEX
        self._tables = _models_except(left_out, models_of)

    def model(self, table: str) -> Model:
        """Return the model of a table in the backup; raise `BackupDamaged` for an unknown table."""
        if table not in self._tables:
            raise _unknown_table(table)
        return self._tables[table]

    def clear(self) -> None:
        """Empty all tables of this node, also those that are not in the backup."""
        with connection.cursor() as cursor:
            if connection.vendor == "sqlite":
                # Otherwise each new row of a large index writes a page to the log.
                cursor.execute(f"PRAGMA cache_size = -{LOAD_CACHE_KIB}")
            for model in self._apps.get_models(include_auto_created=True):
                if model._meta.managed:
                    cursor.execute(f"DELETE FROM {_quote_name(model._meta.db_table)}")  # noqa: S608

    def insert_rows(
        self, table: str, columns: Sequence[str], rows: Sequence[Sequence[Any]]
    ) -> None:
        """Insert rows unchanged; raises `BackupDamaged` for an unknown table or a wrong value."""
        model = self.model(table)
        fields = {field.attname: field for field in model._meta.concrete_fields}
        if set(columns) != set(fields):
            raise _unknown_table(table)
        chosen = [fields[name] for name in columns]
        names = ", ".join(_quote_name(str(field.column)) for field in chosen)
        marks = ", ".join(["%s"] * len(chosen))
        statement = f"INSERT INTO {_quote_name(model._meta.db_table)} ({names}) VALUES ({marks})"  # noqa: S608
        try:
            by_column = zip(chosen, zip(*rows, strict=True), strict=False)
            values = list(zip(*(_to_db_values(*column) for column in by_column), strict=True))
        except (ValueError, TypeError, ValidationError) as error:
            raise BackupDamaged(f"a row of {table} is invalid: {error}") from None
        with connection.cursor() as cursor:
            cursor.executemany(statement, values)

    def delete_rows(self, table: str, keys: Iterable[Any]) -> None:
        """Delete rows by their primary keys, without cascading to the rows that refer to them."""
        meta = self.model(table)._meta
        rows = f"{_quote_name(meta.db_table)} WHERE {_quote_name(str(meta.pk.column))} IN"
        for some in stream_batches.by_count(keys, DELETED_ROWS):
            database.execute(*database.where_in(f"DELETE FROM {rows}", (), some))  # noqa: S608

    def reset_sequences(self) -> None:
        """Let new rows get numbers after those that were restored."""
        statements = connection.ops.sequence_reset_sql(no_style(), list(self._tables.values()))
        with connection.cursor() as cursor:
            for statement in statements:
                cursor.execute(statement)


def _unknown_table(table: str) -> BackupDamaged:
    return BackupDamaged(f"it has a table {table[:80]!r} that this release does not know")


def _to_db_values(field: Any, values: Sequence[Any]) -> Sequence[Any]:
    """Convert a column. Most need nothing, and Django's way would be most of a restore's time."""
    wrapper = connections[DEFAULT_DB_ALIAS]
    if isinstance(field, models.JSONField):
        adapt = partial(wrapper.ops.adapt_json_value, encoder=field.encoder)
        # In a column that is not nullable, None is JSON's null, not SQL's NULL.
        null, empty = None if field.null else adapt(None), adapt({})
        return [null if one is None else empty if one == {} else adapt(one) for one in values]
    plain = next((kind for fields, kind in _PLAIN_FIELDS if isinstance(field, fields)), None)
    if set(map(type, values)) == {plain}:
        return values
    return [field.get_db_prep_save(field.to_python(one), wrapper) for one in values]


def _quote_name(name: str) -> str:
    return connection.ops.quote_name(name)
