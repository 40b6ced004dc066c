"""Lets threads read the next batches while a backup works on the last one."""

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Executor, Future

from rs3gw.common import database

BATCHES_MAX = 4


def results[T, R](readers: Executor, read: Callable[[T], R], batches: Iterable[T]) -> Iterator[R]:
    """Like `readers.map`, but only a few batches ahead."""
    under_way: deque[Future[R]] = deque()
    for batch in batches:
        under_way.append(readers.submit(_read, read, batch))
        if len(under_way) > BATCHES_MAX:
            yield under_way.popleft().result()
    while under_way:
        yield under_way.popleft().result()


def _read[T, R](read: Callable[[T], R], batch: T) -> R:
    try:
        return read(batch)
    finally:
        database.release_while_waiting()
