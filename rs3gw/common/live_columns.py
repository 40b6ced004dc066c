"""Columns that change while nothing else does, such as the time of the last heartbeat.

Writing them would keep the disk of an idle node awake. So their latest values stay in memory, and
the node's processes copy them from each other. They are written along with other changes of their
row, and when the worker stops.
"""

import copy
import json
import logging
import threading
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from typing import Any

from django.apps import apps
from django.db import DatabaseError, transaction
from django.db.models import Model, QuerySet

from rs3gw.common import clock, database
from rs3gw.common.background_tasks import published_values, status_socket
from rs3gw.common.cache import Expiring
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.prepared_query import prepared_for_arguments

logger = logging.getLogger(__name__)
TIMEOUT_SECONDS = 0.3
FRESH_SECONDS = 0.5
COPY_SECONDS = 20.0
_NO_TABLE = ":"


def copy_from_other_processes() -> None:
    for values in status_socket.read_values(TIMEOUT_SECONDS):
        published_values.merge(values)


_recent_copy = Expiring(copy_from_other_processes, FRESH_SECONDS)


def start_copying() -> None:
    """Copy the values regularly, so that they outlast a worker that is killed."""

    def run() -> None:
        while True:
            _recent_copy.get()
            clock.sleep(COPY_SECONDS)

    threading.Thread(target=run, name="live-columns", daemon=True).start()


def keep_value(name: str, value: object) -> None:
    """Keep a JSON value that belongs to no row. It ends with the node's last process."""
    published_values.publish(_NO_TABLE + name, value)


def find_value(name: str, *, asks_others: bool = True) -> Any:
    """Return what any process of this node last gave to `keep_value`; None for nothing."""
    if asks_others:
        _recent_copy.get()
    return published_values.find(_NO_TABLE + name)


def find_values(prefix: str) -> list[Any]:
    """Return the values that this node's processes have kept under names with a given prefix."""
    _recent_copy.get()
    kept = published_values.copy_all()
    return [value for name, (_, value) in kept.items() if name.startswith(_NO_TABLE + prefix)]


class LiveColumns[M: Model]:
    """The live columns of a table.

    Values in memory belong to the stored value of the first column, a time. So they end when any
    process writes that column.

    Args:
        subject: Of the rows that are equal in these columns, only one has values in memory.
    """

    def __init__(
        self, model: type[M], time_column: str, *other_columns: str, subject: Sequence[str]
    ) -> None:
        self._model = model
        self._time_column = time_column
        self._columns = (time_column, *other_columns)
        self._subject = subject
        self._find = cached_while_quiet(prepared_for_arguments(self._rows))

    def remember(self, stored: M, **values: object) -> None:
        """Keep newer values of a row, which must be as it was read from the database."""
        as_json = {name: _to_json(value) for name, value in values.items()}
        published_values.publish(self._name(stored), [self._version(stored), as_json])

    def save(self, key: Mapping[str, Any], values: Mapping[str, object]) -> bool:
        """Create or update a row, in memory if only live columns change; return True if written."""
        stored = next(iter(self._find(**key)), None)
        others = values.keys() - self._columns
        if stored is not None and all(_is_same(getattr(stored, n), values[n]) for n in others):
            if live := {name: values[name] for name in values.keys() - others}:
                self.remember(stored, **live)
            return False
        is_complete = stored is None or self._time_column in values
        latest = {} if stored is None or is_complete else self.latest(stored)
        fields = {**latest, **values}
        if stored is None or not self._update(key, fields):
            self._model._default_manager.update_or_create(fields, **key)
        return True

    def latest(self, stored: M, *, asks_others: bool = True) -> dict[str, Any]:
        """Return the values that are newer than those of a row; empty if there are none."""
        if asks_others:
            _recent_copy.get()
        version, values = published_values.find(self._name(stored)) or (None, {})
        return _from_json(self._model, values) if version == self._version(stored) else {}

    def current(self, stored: M, *, asks_others: bool = True) -> M:
        """Return a copy of a row with its latest values."""
        row = copy.copy(stored)
        vars(row).update(self.latest(stored, asks_others=asks_others))
        return row

    def all_current(self, stored: Iterable[M]) -> list[M]:
        return [self.current(row) for row in stored]

    def _name(self, row: M) -> str:
        return ":".join([self._model._meta.label, *(str(getattr(row, n)) for n in self._subject)])

    def _version(self, stored: M) -> dict[str, object]:
        names = self._model._meta.pk.name, self._time_column
        return {name: _to_json(getattr(stored, name)) for name in names}

    def _update(self, key: Mapping[str, Any], values: Mapping[str, object]) -> bool:
        """Like Django's `update`, which costs as much as all the rest of a gossip message."""
        connection = database.thread_connection()
        meta: Any = self._model._meta
        fields = [(meta.get_field(name), value) for name, value in (*values.items(), *key.items())]
        terms = [f'"{field.column}" = %s' for field, _ in fields]
        changes, condition = ", ".join(terms[: len(values)]), " AND ".join(terms[len(values) :])
        with connection.cursor() as cursor:
            cursor.execute(
                f'UPDATE "{meta.db_table}" SET {changes} WHERE {condition}',  # noqa: S608
                [field.get_db_prep_save(value, connection) for field, value in fields],
            )
            return bool(cursor.rowcount)

    def _rows(self, **key: object) -> QuerySet[M]:
        return self._model._default_manager.filter(**key)


def write_all() -> None:
    """Write the values that this process keeps; call it before the process ends."""
    try:
        with transaction.atomic():
            for name, (_, kept) in published_values.copy_all().items():
                if name.startswith(_NO_TABLE):
                    continue
                version, values = kept
                model = apps.get_model(name.partition(":")[0])
                rows = model._default_manager.filter(**_from_json(model, version))
                rows.update(**_from_json(model, values))
    except DatabaseError as error:
        logger.warning("the times of the last heartbeats and checks were not saved: %s", error)


def _is_same(stored: object, new: object) -> bool:
    # JSON columns return tuples as lists.
    return stored == (json.loads(json.dumps(new)) if isinstance(new, list | dict) else new)


def _to_json(value: object) -> object:
    return value.isoformat() if isinstance(value, datetime) else value


def _from_json(model: Any, values: Mapping[str, object]) -> dict[str, Any]:
    return {name: model._meta.get_field(name).to_python(value) for name, value in values.items()}
