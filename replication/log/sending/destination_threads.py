"""Gives each destination threads of its own, so that a slow one never delays another.

A transfer frees the worker's thread as soon as it begins (`message_threads.step_aside`), and counts
against its group instead: the transfers that wait for the same thing. What does not fit into its
group waits in a queue, without a thread.
"""

import threading
from collections.abc import Hashable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from operator import countOf

from cluster.rpc import peer_threads
from rs3gw.common.background_tasks import message_threads

# For each group. The sweep finds the transfers that had no room in the queue.
WAITING_MAX = 1000


@dataclass(frozen=True, slots=True)
class Group:
    """Transfers that take turns if there are more than `threads_max` of them."""

    name: Hashable
    threads_max: int


@contextmanager
def own_thread() -> Iterator[None]:
    """Let a task wait for a destination without a worker's thread or a database connection."""
    message_threads.step_aside()
    with peer_threads.as_background():
        yield


class ThreadGroups[Key]:
    """The transfers of this process that run, and those that wait for room in their group."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._running: dict[Key, Group] = {}
        self._waiting: dict[Key, Group] = {}

    def enter(self, key: Key, group: Group) -> bool:
        """Begin a transfer; return False if it runs already, or has to wait."""
        with self._lock:
            if key in self._running:
                return False
            if countOf(self._running.values(), group) < group.threads_max:
                self._waiting.pop(key, None)
                self._running[key] = group
                return True
            if countOf(self._waiting.values(), group) < WAITING_MAX:
                self._waiting[key] = group
            return False

    def move(self, key: Key, group: Group) -> list[Key]:
        """Count a running transfer in another group, even a full one; return as `leave` does."""
        with self._lock:
            former = self._running.get(key, group)
            if former == group:
                return []
            self._running[key] = group
            return self._take_next(former)

    def leave(self, key: Key) -> list[Key]:
        """End a transfer; return the one that has waited longest for its group, if there is one."""
        with self._lock:
            return self._take_next(self._running.pop(key))

    def clear(self) -> None:
        with self._lock:
            self._waiting.clear()

    def _take_next(self, group: Group) -> list[Key]:
        for key, awaited in self._waiting.items():
            if awaited == group:
                del self._waiting[key]
                return [key]
        return []
