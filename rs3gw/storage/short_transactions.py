"""Splits long work into short transactions, because all other writes wait for each of them."""

from collections.abc import Callable, Iterable, Sequence
from contextvars import ContextVar
from functools import partial
from typing import Any

from django.db.models import Exists, Model, OuterRef, QuerySet

from rs3gw.common import clock
from rs3gw.common.database import thread_connection
from rs3gw.storage import commit

ITEMS_MAX = 100
SECONDS_MAX = 0.025
DELETE_ROWS = 500
UPDATE_ROWS = 500
PREPARATIONS_MAX = 10

# Set while a change runs that may call `prepare_first`.
_preparations: ContextVar[list[Callable[[], int]] | None] = ContextVar("preparations", default=None)


class _NeedsPreparationError(Exception):
    """Rolls back a change that has called `prepare_first`."""


def run_each[T, R](items: Sequence[T], change: Callable[[T], R]) -> list[R]:
    """Run a change for each item, as `commit.run` does, and return the results in order.

    If one raises an error, those of earlier transactions stay.
    """
    return run_in_batches(items, lambda some: ([change(item)] for item in some))


def run_in_batches[T, R](
    items: Sequence[T], changes: Callable[[Sequence[T]], Iterable[list[R]]]
) -> list[R]:
    """Like `run_each`, for changes that share work within a transaction.

    `changes` yields the results of the next few items, and may be left unfinished.
    """
    results: list[R] = []
    while len(results) < len(items):
        some = items[len(results) : len(results) + ITEMS_MAX]
        results += commit.run(partial(_run_until_late, some, changes))
    return results


def _run_until_late[T, R](
    items: Sequence[T], changes: Callable[[Sequence[T]], Iterable[list[R]]]
) -> list[R]:
    results, ends_at = [], clock.monotonic() + SECONDS_MAX
    for some in changes(items):
        results += some
        if clock.monotonic() > ends_at:
            break
    return results


def delete_in_batches(rows: QuerySet[Any]) -> int:
    """Delete the rows of a query and return how many; a query without rows takes no lock."""
    count, ids_of_rows = 0, rows.order_by().values_list("pk", flat=True)
    while ids := list(ids_of_rows[:DELETE_ROWS]):
        _, by_model = commit.run(still_matching(rows, ids).delete)
        count += by_model.get(rows.model._meta.label, 0)
        if len(ids) < DELETE_ROWS:
            break
    return count


def update_in_batches(rows: QuerySet[Any], **fields: object) -> int:
    """Update the rows that a query selects now, the oldest first, and return how many."""
    ids = sorted(rows.order_by().values_list("pk", flat=True))
    batches = (ids[start : start + UPDATE_ROWS] for start in range(0, len(ids), UPDATE_ROWS))
    return sum(commit.run(partial(still_matching(rows, some).update, **fields)) for some in batches)


def still_matching[M: Model](rows: QuerySet[M], ids: Sequence[int]) -> QuerySet[M]:
    """Return those rows of these ids that the query still selects; it ran without a lock."""
    if thread_connection().vendor != "sqlite":
        # After it has waited for a row, PostgreSQL checks the conditions again, but no subquery.
        return rows.filter(pk__in=ids).order_by()
    # Without the subquery, SQLite may read all rows of the query again.
    by_id: QuerySet[M] = QuerySet(rows.model).filter(pk__in=ids).order_by()
    return by_id.filter(Exists(rows.filter(pk=OuterRef("pk"))))


def run_with_preparation[T](change: Callable[[], T]) -> T:
    """Run a change as `commit.run` does, and let it move its long work out by `prepare_first`."""
    for _ in range(PREPARATIONS_MAX):
        requested: list[Callable[[], int]] = []
        token = _preparations.set(requested)
        try:
            return commit.run(change)
        except Exception:
            # The change may have wrapped the error of `prepare_first` in one of its own.
            if not requested:
                raise
        finally:
            _preparations.reset(token)
        if not requested[0]():
            # The change itself makes the rows, so no preparation can find them.
            break
    return commit.run(change)


def prepare_first(preparation: Callable[[], int]) -> None:
    """Roll back the running change, call `preparation` without the lock, and run the change again.

    `preparation` returns how many rows it has handled. Outside `run_with_preparation`, and on
    PostgreSQL, which has no lock for all writes, this does nothing. So the change must still be
    able to do all of the work itself.
    """
    requested = _preparations.get()
    if requested is not None and thread_connection().vendor == "sqlite":
        requested.append(preparation)
        raise _NeedsPreparationError
