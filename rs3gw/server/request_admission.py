"""Admission control: limits how many requests of a port run at once.

Further requests wait in a bounded queue, without a thread and with a timeout. The rest are rejected
at once. This bounds the latency under overload, and leaves threads for exempt requests.

Clients share slots, queue and connections, so that one cannot starve the others.
"""

import enum
import math
import threading
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from itertools import islice
from typing import Protocol

from rs3gw.common import clock
from rs3gw.server.http_limits import Request, WsgiApp

# No access key has this name.
EXEMPT_CLIENT = "/"


class Outcome(enum.Enum):
    """The decision about a request. RUN holds a slot until `release`; EXEMPT needs none."""

    EXEMPT = enum.auto()
    RUN = enum.auto()
    WAIT = enum.auto()
    SHED = enum.auto()


class Waiter(Protocol):
    """A queued connection; `outcome` is set when it leaves the queue."""

    client: str
    outcome: Outcome | None
    waits_since: float


@dataclass(frozen=True, slots=True, kw_only=True)
class AdmissionConfig:
    """The admission limits of a port.

    Attributes:
        running_max: Limited requests at once; below the port's threads, so that some are left.
        waiting_max: Length of the queue.
        wait_seconds: A request that waits longer is rejected.
        is_limited: Returns whether a request needs a slot.
        shed_app: Answers rejected requests.
        on_shed: Called with `full` or `waited` for each rejected request.
        client_of: Returns the name under which a request gets its share.
        reserve: Further slots, for clients that have none while others have them all.
    """

    running_max: int
    waiting_max: int
    wait_seconds: float
    is_limited: Callable[[Request], bool]
    shed_app: WsgiApp
    on_shed: Callable[[str], None]
    client_of: Callable[[Request], str] = lambda _: ""
    reserve: int = 0


class Admission:
    """The request slots and the queue of one port.

    Attributes:
        connections_share: Returns how many connections one client may keep busy at the moment.
        is_behind: Returns whether a client's finished uploads wait too long to be committed.
    """

    def __init__(self, config: AdmissionConfig) -> None:
        self.config = config
        self.connections_share: Callable[[], float] = lambda: math.inf
        self.is_behind: Callable[[str], bool] = lambda _: False
        self.running_count = self.waiting_count = 0
        self._running: dict[str, int] = {}
        self._aside: dict[str, int] = {}
        # The client that was served last is at the end.
        self._waiting: dict[str, deque[Waiter]] = {}
        self._lock = threading.Lock()

    @property
    def aside_count(self) -> int:
        with self._lock:
            return sum(self._aside.values())

    def admit(self, waiter: Waiter, request: Request) -> Outcome:
        """Decide about a request; after WAIT, the caller must call `queue`."""
        if not self.config.is_limited(request):
            waiter.client = EXEMPT_CLIENT
            is_over = not request.is_complete and self._has_its_share(EXEMPT_CLIENT)
            return self._shed() if is_over else Outcome.EXEMPT
        waiter.client = self.config.client_of(request)
        with self._lock:
            outcome, waiter.outcome = waiter.outcome, None
            if not (outcome or request.is_complete) and self.is_behind(waiter.client):
                return self._shed()
            return outcome or self._decide(waiter.client)

    def queue(self, waiter: Waiter) -> bool:
        """Queue a connection; return False if a slot became free or the queue is full by now."""
        with self._lock:
            outcome = self._decide(waiter.client)
            if outcome is not Outcome.WAIT:
                waiter.outcome = outcome
                return False
            waiter.waits_since = clock.monotonic()
            self._waiting.setdefault(waiter.client, deque()).append(waiter)
            self.waiting_count += 1
            return True

    def release(self, client: str, *, steps_aside: bool = False) -> Waiter | None:
        """Release a slot; return the queued connection that gets it.

        Args:
            steps_aside: The request goes on without a slot, until `end_transfer`.
        """
        with self._lock:
            self.running_count -= 1
            _count_down(self._running, client)
            if steps_aside:
                self._aside[client] = self._aside.get(client, 0) + 1
            return self._start_next() if self._waiting else None

    def begin_transfer(self, client: str) -> None:
        """Count a request that had no slot and steps aside, until `end_transfer`."""
        with self._lock:
            self._aside[client] = self._aside.get(client, 0) + 1

    def end_transfer(self, client: str) -> None:
        with self._lock:
            _count_down(self._aside, client)

    def take_overdue(self) -> list[Waiter]:
        """Remove and return the connections that timed out; the caller rejects them."""
        oldest = clock.monotonic() - self.config.wait_seconds
        overdue: list[Waiter] = []
        with self._lock:
            for waiting in self._waiting.values():
                while waiting and waiting[0].waits_since < oldest:
                    overdue.append(waiting.popleft())
            self._waiting = {client: rest for client, rest in self._waiting.items() if rest}
            self.waiting_count -= len(overdue)
        for waiter in overdue:
            waiter.outcome = Outcome.SHED
            self.config.on_shed("waited")
        return overdue

    def _start_next(self) -> Waiter | None:
        """Give a slot to the waiting client that has the fewest."""
        # Among that many, one has none.
        candidates = islice(self._waiting, len(self._running) + 1)
        client = min(candidates, key=lambda name: self._running.get(name, 0))
        if not self._take_slot(client):
            return None
        waiting = self._waiting.pop(client)
        waiter = waiting.popleft()
        if waiting:
            self._waiting[client] = waiting
        self.waiting_count -= 1
        waiter.outcome = Outcome.RUN
        return waiter

    def _take_slot(self, client: str) -> bool:
        count = self._running.get(client, 0)
        if self.running_count >= self.config.running_max + (0 if count else self.config.reserve):
            return False
        self._running[client] = count + 1
        self.running_count += 1
        return True

    def _decide(self, client: str) -> Outcome:
        queued = len(self._waiting.get(client, ()))
        if not self._has_its_share(client, queued):
            if self._take_slot(client):
                return Outcome.RUN
            if self._may_queue(queued):
                return Outcome.WAIT
        return self._shed()

    def _has_its_share(self, client: str, queued: int = 0) -> bool:
        kept = queued + self._aside.get(client, 0)
        return kept > 0 and kept >= self.connections_share()

    def _shed(self) -> Outcome:
        self.config.on_shed("full")
        return Outcome.SHED

    def _may_queue(self, queued: int) -> bool:
        """A client gets its share of the queue even if others have filled it."""
        length_max = self.config.waiting_max
        is_within_share = queued < length_max / (len(self._waiting) + 1)
        return self.waiting_count < (2 * length_max if is_within_share else length_max)


def _count_down(counts: dict[str, int], client: str) -> None:
    if left := counts.pop(client) - 1:
        counts[client] = left
