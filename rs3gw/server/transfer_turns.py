"""Lets only a few of many threads work at once, and serves their groups in rotation.

Each thread that wants to run makes all others wait longer for the interpreter's lock. So a small
request stays quick only if most transfers sleep, even when all of them have work.
"""

import threading
from collections import deque
from collections.abc import Hashable, Mapping
from contextlib import suppress

from rs3gw.common import clock

CHECK_SECONDS = 0.01


class Turns:
    """The turns of one kind of work.

    Args:
        limits: How many turns may be younger than so many seconds. An older turn probably waits
            for a disk or another node, and must not stop the others.
    """

    def __init__(self, limits: Mapping[float, int]) -> None:
        self._limits = limits
        self._lock = threading.Lock()
        # When each turn began, the oldest first.
        self._holders: dict[object, float] = {}
        self._groups: dict[Hashable, deque[tuple[object, threading.Lock]]] = {}
        self._is_watched = False

    @property
    def are_wanted(self) -> bool:
        return bool(self._groups)

    def take(self, holder: object, group: Hashable, timeout_seconds: float) -> bool:
        """Wait for a turn; return False after the timeout."""
        with self._lock:
            if not self._groups and self._has_room():
                self._holders[holder] = clock.monotonic()
                return True
            granted = threading.Lock()
            granted.acquire()
            self._groups.setdefault(group, deque()).append((holder, granted))
            was_watched, self._is_watched = self._is_watched, True
        if not was_watched:
            self._start_watching()
        if granted.acquire(timeout=timeout_seconds):
            return True
        with self._lock, suppress(KeyError, ValueError):
            self._groups[group].remove((holder, granted))
            if not self._groups[group]:
                del self._groups[group]
        return holder in self._holders

    def give_back(self, holder: object) -> None:
        with self._lock:
            del self._holders[holder]
            self._grant()

    def _has_room(self) -> bool:
        starts, now = list(self._holders.values()), clock.monotonic()
        for seconds, count in self._limits.items():
            if len(starts) >= count and now - starts[-count] < seconds:
                return False
        return True

    def _grant(self) -> None:
        while self._groups and self._has_room():
            group = next(iter(self._groups))
            waiting = self._groups.pop(group)
            holder, granted = waiting.popleft()
            if waiting:
                self._groups[group] = waiting
            self._holders[holder] = clock.monotonic()
            granted.release()

    def _start_watching(self) -> None:
        try:
            threading.Thread(target=self._watch, name="turns", daemon=True).start()
        except RuntimeError:
            self._is_watched = False

    def _watch(self) -> None:
        """Grant the turns that become free because others grow old."""
        while True:
            clock.sleep(CHECK_SECONDS)
            with self._lock:
                self._grant()
                if not self._groups:
                    self._is_watched = False
                    return
