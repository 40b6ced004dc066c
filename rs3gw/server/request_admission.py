"""Admission control: limits how many requests of a port run at once.

Further requests wait in a bounded queue, without a thread and with a timeout. The rest are rejected
at once. This bounds the latency under overload, and leaves threads for exempt requests.
"""

import enum
import threading
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol

from rs3gw.common import clock
from rs3gw.server.http_limits import Request, WsgiApp


class Outcome(enum.Enum):
    """The decision about a request. RUN holds a slot until `release`; EXEMPT needs none."""

    EXEMPT = enum.auto()
    RUN = enum.auto()
    WAIT = enum.auto()
    SHED = enum.auto()


class Waiter(Protocol):
    """A queued connection; `outcome` is set when it leaves the queue."""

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
    """

    running_max: int
    waiting_max: int
    wait_seconds: float
    is_limited: Callable[[Request], bool]
    shed_app: WsgiApp
    on_shed: Callable[[str], None]


class Admission:
    """The request slots and the queue of one port."""

    def __init__(self, config: AdmissionConfig) -> None:
        self.config = config
        self._running = 0
        self._waiting: deque[Waiter] = deque()
        self._lock = threading.Lock()

    @property
    def running_count(self) -> int:
        return self._running

    @property
    def waiting_count(self) -> int:
        return len(self._waiting)

    def admit(self, waiter: Waiter, request: Request) -> Outcome:
        """Decide about a request; after WAIT, the caller must call `queue`."""
        if not self.config.is_limited(request):
            return Outcome.EXEMPT
        with self._lock:
            outcome, waiter.outcome = waiter.outcome, None
            return outcome or self._decide()

    def queue(self, waiter: Waiter) -> bool:
        """Queue a connection; return False if a slot became free or the queue is full by now."""
        with self._lock:
            outcome = self._decide()
            if outcome is not Outcome.WAIT:
                waiter.outcome = outcome
                return False
            waiter.waits_since = clock.monotonic()
            self._waiting.append(waiter)
            return True

    def release(self) -> Waiter | None:
        """Release a slot; return the queued connection that gets it."""
        with self._lock:
            if not self._waiting:
                self._running -= 1
                return None
            waiter = self._waiting.popleft()
            waiter.outcome = Outcome.RUN
            return waiter

    def take_overdue(self) -> list[Waiter]:
        """Remove and return the connections that timed out; the caller rejects them."""
        oldest = clock.monotonic() - self.config.wait_seconds
        overdue: list[Waiter] = []
        with self._lock:
            while self._waiting and self._waiting[0].waits_since < oldest:
                waiter = self._waiting.popleft()
                waiter.outcome = Outcome.SHED
                overdue.append(waiter)
        for _ in overdue:
            self.config.on_shed("waited")
        return overdue

    def _decide(self) -> Outcome:
        if self._running < self.config.running_max:
            self._running += 1
            return Outcome.RUN
        if len(self._waiting) < self.config.waiting_max:
            return Outcome.WAIT
        self.config.on_shed("full")
        return Outcome.SHED
