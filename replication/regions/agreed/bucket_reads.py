"""Keeps what background work reads about all buckets and rules, which may be thousands."""

from collections.abc import Callable, Hashable
from functools import wraps
from typing import ParamSpec, TypeVar

from replication.log import registers
from replication.log.status import rule_index
from rs3gw.common import cache, clock, database, process_state

P = ParamSpec("P")
T = TypeVar("T")
# In case a process dies between its commit and the change of the cache's version.
KEEP_SECONDS = 600.0
# There, a register may commit after one with a higher number.
POSTGRESQL_KEEP_SECONDS = 5.0


def cached_across_writes(read: Callable[P, T]) -> Callable[P, T]:
    """Cache a function that reads only buckets, rules and registers, until one of them changes.

    Unlike with `cached_while_quiet`, no other commit has an effect, and a change costs one read.
    Arguments must have few values, such as regions. Callers must not change the results.
    """
    results: dict[Hashable, tuple[object, float, T]] = process_state.resettable({})

    @wraps(read)
    def lookup(*args: P.args, **kwargs: P.kwargs) -> T:
        version = cache.version(), registers.newest_revision_id(), rule_index.enabled_rules()
        key, now = (args, *kwargs.items()), clock.monotonic()
        if (known := results.get(key)) and known[0] == version and now < known[1]:
            return known[2]
        result, connection = read(*args, **kwargs), database.thread_connection()
        # A transaction may be rolled back.
        if not connection.in_atomic_block:
            seconds = KEEP_SECONDS if connection.vendor == "sqlite" else POSTGRESQL_KEEP_SECONDS
            results[key] = version, now + seconds, result
        return result

    return lookup
