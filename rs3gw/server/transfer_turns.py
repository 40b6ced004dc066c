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
# For this long after `make_way`, only one turn begins in each interval.
MAKE_WAY_SECONDS, MAKE_WAY_INTERVAL_SECONDS = 0.1, 0.05
# A transfer that has waited this long makes way no longer.
OVERDUE_SECONDS = 10.0


class Ticket:
    """A holder's place in the queue of its group."""

    asked_at = 0.0

    def __init__(self, holder: object, group: Hashable) -> None:
        self.holder, self.group = holder, group
        self._granted = threading.Lock()
        self._granted.acquire()

    def grant(self) -> None:
        self._granted.release()

    def wait(self, timeout_seconds: float) -> bool:
        """Return whether the turn was granted in time; do not call it again after that."""
        return self._granted.acquire(timeout=timeout_seconds)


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
        self._groups: dict[Hashable, deque[Ticket]] = {}
        self._is_watched = False
        self._granted_at = self._makes_way_until = 0.0

    @property
    def are_wanted(self) -> bool:
        return bool(self._groups)

    def ask(self, ticket: Ticket) -> None:
        """Grant a turn now or later. Any thread may ask for the one that waits."""
        with self._lock:
            ticket.asked_at = clock.monotonic()
            self._groups.setdefault(ticket.group, deque()).append(ticket)
            self._grant()
            if self._is_watched or not self._groups:
                return
            self._is_watched = True
        self._start_watching()

    def wait(self, ticket: Ticket, timeout_seconds: float) -> bool:
        """Wait for a turn; after the timeout, leave the queue and return False."""
        if ticket.wait(timeout_seconds):
            return True
        with self._lock, suppress(KeyError, ValueError):
            self._groups[ticket.group].remove(ticket)
            if not self._groups[ticket.group]:
                del self._groups[ticket.group]
        return ticket.holder in self._holders

    def give_back(self, holder: object) -> None:
        with self._lock:
            del self._holders[holder]
            self._grant()

    def make_way(self) -> None:
        """Grant few turns for a moment, because other work is more urgent."""
        self._makes_way_until = clock.monotonic() + MAKE_WAY_SECONDS

    def _must_make_way(self) -> bool:
        now = clock.monotonic()
        if now >= min(self._makes_way_until, self._granted_at + MAKE_WAY_INTERVAL_SECONDS):
            return False
        return all(now - one[0].asked_at < OVERDUE_SECONDS for one in self._groups.values())

    def _has_room(self) -> bool:
        starts, now = list(self._holders.values()), clock.monotonic()
        for seconds, count in self._limits.items():
            if len(starts) >= count and now - starts[-count] < seconds:
                return False
        return True

    def _grant(self) -> None:
        while self._groups and self._has_room() and not self._must_make_way():
            group = next(iter(self._groups))
            waiting = self._groups.pop(group)
            ticket = waiting.popleft()
            if waiting:
                self._groups[group] = waiting
            self._holders[ticket.holder] = self._granted_at = clock.monotonic()
            ticket.grant()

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
