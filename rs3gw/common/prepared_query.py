"""Queries that a node repeats every few seconds, and whose SQL never changes.

Django takes longer to write the SQL of a small query than the database takes to answer it.
"""

from collections.abc import Callable, Sequence
from functools import cache, lru_cache, wraps
from operator import itemgetter
from typing import Any

from django.core.exceptions import EmptyResultSet
from django.db import DEFAULT_DB_ALIAS, connections
from django.db.models import QuerySet
from django.db.models.query import (
    FlatValuesListIterable,
    ModelIterable,
    ValuesListIterable,
    get_related_populators,
)

from rs3gw.common.database import fetch_all

# For each function of `prepared_for_arguments`.
STATEMENTS_MAX = 64


def prepared[T](queryset: QuerySet[Any, T]) -> Callable[[], list[T]]:
    """Return a function that reruns a query at each call; its SQL is written once.

    The query must return instances, or use `values_list`. It cannot prefetch.
    """
    compiled = cache(lambda: _compile(queryset))
    return lambda: compiled()()


def prepared_exists(queryset: QuerySet[Any, Any]) -> Callable[[], bool]:
    """Like `prepared`, for whether a query finds anything."""
    first = prepared(queryset.order_by().values_list("pk")[:1])
    return lambda: bool(first())


def prepared_for_arguments[**P, T](build: Callable[P, QuerySet[Any, T]]) -> Callable[P, list[T]]:
    """Like `prepared`, for a function that builds a query from its arguments and nothing else.

    The SQL is written once for equal arguments, so they should have few values, such as regions.
    """

    @lru_cache(maxsize=STATEMENTS_MAX, typed=True)
    def compiled(*args: Any, **kwargs: Any) -> Callable[[], list[T]]:
        return _compile(build(*args, **kwargs))

    @wraps(build)
    def run(*args: Any, **kwargs: Any) -> list[T]:
        return compiled(*args, **kwargs)()

    return run


def _compile[T](queryset: QuerySet[Any, T]) -> Callable[[], list[T]]:
    compiler: Any = queryset.query.clone().get_compiler(DEFAULT_DB_ALIAS)
    try:
        statement, parameters = compiler.as_sql()
    except EmptyResultSet:
        return list
    assert not compiler.has_extra_select
    # This one never connects. The thread's own must close when the thread ends.
    compiler.connection = connections.create_connection(DEFAULT_DB_ALIAS)
    converters = compiler.get_converters([column for column, *_ in compiler.select])
    from_row = _row_reader(queryset._iterable_class, compiler)

    def run() -> list[T]:
        with compiler.connection.wrap_database_errors:
            rows = fetch_all(statement, parameters)
        return list(map(from_row, compiler.apply_converters(rows, converters))) if rows else []

    return run


def _row_reader(kind: object, compiler: Any) -> Callable[[Sequence[Any]], Any]:
    if kind is ValuesListIterable:
        return tuple
    if kind is FlatValuesListIterable:
        return itemgetter(0)
    assert kind is ModelIterable
    model, indexes = compiler.klass_info["model"], compiler.klass_info["select_fields"]
    own = slice(indexes[0], indexes[-1] + 1)
    fields = [column.target.attname for column, *_ in compiler.select[own]]
    # The type stubs describe a later Django.
    related = get_related_populators(compiler.klass_info, compiler.select, DEFAULT_DB_ALIAS)  # type: ignore[call-arg]

    def instance(row: Sequence[Any]) -> Any:
        found = model.from_db(DEFAULT_DB_ALIAS, fields, row[own])
        for populator in related:
            populator.populate(row, found)
        for name, index in compiler.annotation_col_map.items():
            setattr(found, name, row[index])
        return found

    return instance
