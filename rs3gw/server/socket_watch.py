"""Watches the sockets of a crowd in one thread, so that their own threads can stay asleep.

A thread that waits for the interpreter's lock wakes every 5 ms. If a thousand of them are woken by
their sockets during one delay, that alone keeps the processor busy for seconds.
"""

import heapq
import select
import threading
from collections.abc import Callable
from dataclasses import dataclass, field

from rs3gw.common import clock, crowd

IDLE_CHECK_SECONDS = 1.0


@dataclass(frozen=True, slots=True, order=True)
class _Wait:
    not_before: float
    on_ready: Callable[[], None] = field(compare=False)


class SocketWatch:
    """Its thread runs while there is a crowd, or a socket to watch."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._epoll: select.epoll | None = None
        self._waits: dict[int, _Wait] = {}
        self._cancelled: set[int] = set()

    def add(
        self, descriptor: int, event: int, delay_seconds: float, on_ready: Callable[[], None]
    ) -> bool:
        """Have a function called once after `POLLIN` or `POLLOUT`, but not before the delay.

        The function must not block. Returns False if the socket cannot be watched now.
        """
        try:
            with self._lock:
                # An event of the cancelled wait may be on its way, and must not end this one.
                if descriptor in self._cancelled:
                    return False
                epoll = self._epoll = self._epoll or self._start()
                self._waits[descriptor] = _Wait(clock.monotonic() + delay_seconds, on_ready)
            try:
                epoll.modify(descriptor, event | select.EPOLLONESHOT)
            except FileNotFoundError:
                epoll.register(descriptor, event | select.EPOLLONESHOT)
        except OSError, RuntimeError:
            self._waits.pop(descriptor, None)
            return False
        return True

    def cancel(self, descriptor: int) -> bool:
        """End a wait; return False if its socket was ready, so that its function is called."""
        with self._lock:
            if self._epoll is None or self._waits.pop(descriptor, None) is None:
                return False
            self._epoll.unregister(descriptor)
            self._cancelled.add(descriptor)
            return True

    def _start(self) -> select.epoll:
        epoll = select.epoll()
        threading.Thread(target=self._watch, args=(epoll,), name="sockets", daemon=True).start()
        return epoll

    def _watch(self, epoll: select.epoll) -> None:
        ready: list[_Wait] = []
        while True:
            seconds = ready[0].not_before - clock.monotonic() if ready else IDLE_CHECK_SECONDS
            events = epoll.poll(max(0.0, seconds))
            with self._lock:
                for descriptor, _ in events:
                    if wait := self._waits.pop(descriptor, None):
                        heapq.heappush(ready, wait)
                self._cancelled.clear()
                if not (ready or self._waits or crowd.is_present()):
                    self._epoll = None
                    epoll.close()
                    return
            while ready and ready[0].not_before <= clock.monotonic():
                heapq.heappop(ready).on_ready()
