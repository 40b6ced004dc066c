"""Splits long work into short transactions, because all other writes wait for each of them."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, TypeVar

from django.db.models import QuerySet

from rs3gw.common import clock
from rs3gw.storage import commit

T = TypeVar("T")
R = TypeVar("R")
ITEMS_MAX = 100
SECONDS_MAX = 0.025
DELETE_ROWS = 500


def run_each(items: Sequence[T], change: Callable[[T], R]) -> list[R]:
    """Run a change for each item, as `commit.run` does, and return the results in order.

    If one raises an error, those of earlier transactions stay.
    """
    results: list[R] = []
    while len(results) < len(items):
        some = items[len(results) : len(results) + ITEMS_MAX]
        results += commit.run(partial(_run_until_late, some, change))
    return results


def _run_until_late(items: Sequence[T], change: Callable[[T], R]) -> list[R]:
    results, ends_at = [], clock.monotonic() + SECONDS_MAX
    for item in items:
        results.append(change(item))
        if clock.monotonic() > ends_at:
            break
    return results


def delete_in_batches(rows: QuerySet[Any]) -> int:
    """Delete the rows of a query and return how many; a query without rows takes no lock."""
    count, ids_of_rows = 0, rows.order_by().values_list("pk", flat=True)
    while ids := list(ids_of_rows[:DELETE_ROWS]):
        # The query is repeated, because a row may have changed in the meantime.
        _, by_model = commit.run(rows.filter(pk__in=ids).delete)
        count += by_model.get(rows.model._meta.label, 0)
        if len(ids) < DELETE_ROWS:
            break
    return count
