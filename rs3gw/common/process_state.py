"""One way to reset the in-memory state of a process: caches, counters and timestamps.

State registers itself where it is declared. Tests call `reset` between two nodes.
"""

from collections.abc import Callable
from typing import Protocol


class _Container(Protocol):
    def clear(self) -> None: ...


class _CachedFunction(Protocol):
    def cache_clear(self) -> None: ...


Reset = Callable[[], object]
_resets: list[Reset] = []
# For tests that run several nodes in one process, and keep the state of each.
registered: list[object] = []


def resettable[State: _Container | _CachedFunction](state: State) -> State:
    """Register an `lru_cache` or anything with `clear`, such as a dict; return it unchanged."""
    # Look the method up late: on a proxy of `shared_state` it changes when the process forks.
    name = "cache_clear" if callable(state) else "clear"
    _resets.append(lambda: getattr(state, name)())
    registered.append(state)
    return state


def on_reset[Function: Reset](function: Function) -> Function:
    """Register a function that resets other state; return it unchanged."""
    _resets.append(function)
    return function


def reset() -> None:
    """Reset all registered state of this process."""
    for function in _resets:
        function()
