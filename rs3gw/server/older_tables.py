"""Lets Django's models read a database whose newest migrations have not been applied yet.

`rs3gw check --upgrade` runs the new release's code on a node's old database, which it must not
change. The new models may name tables and columns that do not exist there yet. So each query gets a
WITH clause that hides such a table behind a complete one of the same name. For example, if the
table `t` lacks the column `c`, whose default is 0, then `SELECT c FROM t` becomes roughly:

    WITH "t" AS (SELECT *, 0 AS "c" FROM main."t") SELECT c FROM t
"""

import re
from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any

from django.apps import apps
from django.db import connection
from django.db.models import Field, Model

# Matches the start of a query: the place before SELECT, or the keywords of an existing WITH.
_QUERY_START = re.compile(r"\s*(?:(?=SELECT\b)|(?P<with_keywords>WITH(?: RECURSIVE)?\b))")


def as_migrated() -> AbstractContextManager[None]:
    """Return a context in which missing tables read as empty, and missing columns as defaults.

    It affects only the reading queries of this thread, and writes nothing to the database.
    """
    existing_tables = set(connection.introspection.table_names())
    # The text for the WITH clause, for each table that is missing or lacks columns.
    clause_by_table = {}
    for model in apps.get_models(include_auto_created=True):
        query = _completing_query(model, existing_tables)
        if query:
            table = model._meta.db_table
            clause_by_table[table] = f'"{table}" AS ({query})'

    def complete(execute: Callable[..., Any], statement: str, *rest: Any) -> Any:
        """Run a statement. If it is a query, first add the clauses of the tables that it names."""
        # A table's name may also match as part of another name, but an unused clause does no harm.
        clauses = ", ".join(
            clause for table, clause in clause_by_table.items() if table in statement
        )
        query_start = _QUERY_START.match(statement)
        if clauses and query_start:
            # A query can have only one WITH, so the clauses join an existing one, at its front.
            with_keywords = query_start["with_keywords"]
            head = f"{with_keywords} {clauses}," if with_keywords else f"WITH {clauses}"
            statement = f"{head} {statement[query_start.end() :]}"
        return execute(statement, *rest)

    return connection.execute_wrapper(complete)


def _completing_query(model: type[Model], existing_tables: set[str]) -> str:
    """Return a SELECT that has all of a model's columns; "" if its table has them already."""
    table, fields = model._meta.db_table, model._meta.concrete_fields
    if table not in existing_tables:
        # This query has the right columns, and no rows.
        null_columns = ", ".join(_column(field, None) for field in fields)
        return f"SELECT {null_columns} WHERE FALSE"
    # SQLite needs the name of its default schema, "main", or the WITH clause would refer to itself.
    real_table = f'main."{table}"' if connection.vendor == "sqlite" else f'"{table}"'
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT * FROM {real_table} LIMIT 0")  # noqa: S608
        existing_columns = {column_name for column_name, *_ in cursor.description}
    missing_fields = [field for field in fields if field.column not in existing_columns]
    if not missing_fields:
        return ""
    default_columns = ", ".join(_column(field, field.get_default()) for field in missing_fields)
    return f"SELECT *, {default_columns} FROM {real_table}"  # noqa: S608


def _column(field: Field[Any, Any], value: object) -> str:
    """Return the SQL for a constant `value` with the type and the name of a field's column."""
    literal = connection.schema_editor().quote_value(field.get_db_prep_save(value, connection))
    return f'CAST({literal} AS {field.cast_db_type(connection)}) AS "{field.column}"'
