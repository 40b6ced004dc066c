"""Cuts a stream into lists."""

from collections.abc import Callable, Iterable, Iterator
from itertools import islice


def by_count[T](items: Iterable[T], count_max: int) -> Iterator[list[T]]:
    rest = iter(items)
    while batch := list(islice(rest, count_max)):
        yield batch


def by_size[T](
    items: Iterable[T], size_of: Callable[[T], int], full_bytes: int, count_max: int
) -> Iterator[list[T]]:
    """A list ends with the item that fills it."""
    batch, size_bytes = [], 0
    for item in items:
        batch.append(item)
        size_bytes += size_of(item)
        if size_bytes >= full_bytes or len(batch) == count_max:
            yield batch
            batch, size_bytes = [], 0
    if batch:
        yield batch
