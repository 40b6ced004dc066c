"""Lets Django's models read a database whose newest migrations have not been applied yet.

`rs3gw check --upgrade` uses this to examine a node before its upgrade. A table that the old
database lacks, or that lacks columns, is shadowed in each query by a common table expression of the
same name, which supplies what is missing.
"""

import re
from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any

from django.apps import apps
from django.db import connection
from django.db.models import Field, Model

# Matches the start of a query: the place before SELECT, or an existing WITH, which is group 1.
_QUERY_START = re.compile(r"\s*(?:(?=SELECT\b)|(WITH(?: RECURSIVE)?\b))")


def as_migrated() -> AbstractContextManager[None]:
    """Return a context in which missing tables read as empty, and missing columns as defaults.

    It affects only the reading queries of this thread, and writes nothing to the database.
    """
    tables = set(connection.introspection.table_names())
    clauses = {
        model._meta.db_table: f'"{model._meta.db_table}" AS ({query})'
        for model in apps.get_models(include_auto_created=True)
        if (query := _completing_query(model, tables))
    }

    def complete(execute: Callable[..., Any], statement: str, *rest: Any) -> Any:
        """Put a WITH clause for each incomplete table in the statement before it, and run it."""
        needed = ", ".join(clause for table, clause in clauses.items() if table in statement)
        if needed and (start := _QUERY_START.match(statement)):
            head = f"{start[1]} {needed}," if start[1] else f"WITH {needed}"
            statement = f"{head} {statement[start.end() :]}"
        return execute(statement, *rest)

    return connection.execute_wrapper(complete)


def _completing_query(model: type[Model], tables: set[str]) -> str:
    """Return a SELECT that has all of a model's columns; "" if its table has them already."""
    table, fields = model._meta.db_table, model._meta.concrete_fields
    if table not in tables:
        return f"SELECT {', '.join(_column(field, None) for field in fields)} WHERE FALSE"
    # SQLite needs the schema's name here, or the WITH clause would refer to itself.
    stored = f'main."{table}"' if connection.vendor == "sqlite" else f'"{table}"'
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT * FROM {stored} LIMIT 0")  # noqa: S608
        present = {column[0] for column in cursor.description}
    added = [_column(field, field.get_default()) for field in fields if field.column not in present]
    return f"SELECT *, {', '.join(added)} FROM {stored}" if added else ""  # noqa: S608


def _column(field: "Field[Any, Any]", value: object) -> str:
    """Return the SQL for a constant `value` with the type and the name of a field's column."""
    literal = connection.schema_editor().quote_value(field.get_db_prep_save(value, connection))
    return f'CAST({literal} AS {field.cast_db_type(connection)}) AS "{field.column}"'
