"""Queries that a node repeats every second, and whose SQL never changes.

Django takes longer to write the SQL of a small query than the database takes to answer it.
"""

from collections.abc import Callable
from functools import cache
from typing import Any, TypeVar

from django.db import DEFAULT_DB_ALIAS
from django.db.models import QuerySet
from django.db.models.query import ModelIterable, ValuesListIterable

from rs3gw.common.database import fetch_all

T = TypeVar("T")


def prepared(queryset: QuerySet[Any, T]) -> Callable[[], list[T]]:
    """Return a function that reruns a query at each call; its SQL is written once.

    The query must return tuples by `values_list`, or whole instances without related ones.
    """
    model, query, kind = queryset.model, queryset.query, queryset._iterable_class
    assert kind in (ModelIterable, ValuesListIterable)
    assert not query.select_related
    fields = [field.attname for field in model._meta.concrete_fields]

    @cache
    def compiled() -> tuple[Any, ...]:
        compiler: Any = query.clone().get_compiler(DEFAULT_DB_ALIAS)
        statement, parameters = compiler.as_sql()
        converters = compiler.get_converters([column for column, *_ in compiler.select])
        return compiler, statement, parameters, converters

    def instance(row: tuple[Any, ...]) -> Any:
        found = model.from_db(DEFAULT_DB_ALIAS, fields, row[: len(fields)])
        vars(found).update(zip(query.annotation_select, row[len(fields) :], strict=True))
        return found

    def run() -> list[Any]:
        compiler, statement, parameters, converters = compiled()
        rows = compiler.apply_converters(fetch_all(statement, parameters), converters)
        return list(map(instance if kind is ModelIterable else tuple, rows))

    return run
