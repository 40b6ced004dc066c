"""Runs the transfers to or from an S3 endpoint in threads, as many as its window allows."""

import math
import threading
from collections import defaultdict
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextvars import ContextVar
from dataclasses import dataclass

from django.conf import settings
from django.db import connection

from cluster.errors import PeerError
from cluster.rpc.peer_threads import background_context, release_database
from replication.log.sending import throttling
from replication.regions.core.endpoint_window import (
    SLOW_SECONDS,
    TRANSFERS_MIN,
    EndpointWindow,
    counted_bytes,
)
from rs3gw.common import clock, process_state
from rs3gw.common.database import release_connections

PARTS_AT_ONCE_MAX = 8
POLL_SECONDS = 1.0
# The parts of an object share the connections with the other objects of its batch.
_objects_in_flight: ContextVar[Callable[[], int]] = ContextVar("in_flight", default=lambda: 1)
_windows: defaultdict[tuple[str, bool], EndpointWindow] = process_state.resettable(
    defaultdict(EndpointWindow)
)


def window_of(region: str, *, is_upload: bool) -> EndpointWindow:
    return _windows[region, is_upload]


@dataclass(frozen=True, slots=True)
class ParallelTransfers:
    """Transfers under a `limit` in bytes a second; the caller runs `poll` while it waits."""

    window: EndpointWindow
    limit: float = math.inf
    poll: Callable[[], None] | None = None

    def run[Item, Result](
        self,
        transfer: Callable[[Item], Result],
        items: Sequence[Item],
        size_of: Callable[[Item], int] = lambda _: 0,
        *,
        are_parts: bool = False,
    ) -> list[Result]:
        """Return the result for each item.

        After an error no further one begins, and the error is raised when the others have ended.
        """
        threads_max = settings.RS3GW_S3_REGION_CONNECTIONS
        if are_parts:
            # An interrupted part is lost, so under a low limit each should end before the next.
            share = max(1, threads_max // _objects_in_flight.get()())
            for_limit = 1 + self.limit / 2**20
            threads_max = int(min(share, PARTS_AT_ONCE_MAX, for_limit))
        if threads_max == 1 or len(items) <= (0 if self.poll else 1):
            return [transfer(item) for item in items]
        run = _Run(self, transfer, items, [counted_bytes(size_of(item)) for item in items])
        if not are_parts and len(items) > TRANSFERS_MIN:
            self.window.batches.add(run)
        try:
            self._work_in_threads(run.work, min(threads_max, len(items)))
        finally:
            self.window.batches.discard(run)
        if run.errors:
            raise run.errors[0]
        return [run.results[index] for index in range(len(items))]

    def _work_in_threads(self, work: Callable[[], None], threads: int) -> None:
        release_database()
        with ThreadPoolExecutor(threads, "s3-transfer") as pool:
            # With its context, each thread keeps to the bandwidth limits of this one.
            workers = [pool.submit(background_context().run, work) for _ in range(threads)]
            while wait(workers, POLL_SECONDS).not_done:
                if self.poll:
                    self.poll()


class _Run[Item, Result]:
    def __init__(
        self,
        options: ParallelTransfers,
        transfer: Callable[[Item], Result],
        items: Sequence[Item],
        sizes_bytes: Sequence[int],
    ) -> None:
        self._window, self._limit = options.window, options.limit
        self._transfer, self._items, self._sizes_bytes = transfer, items, sizes_bytes
        self._changed = threading.Condition()
        self._next = self._in_flight = self._bytes_in_flight = 0
        self.results: dict[int, Result] = {}
        self.errors: list[BaseException] = []

    def work(self) -> None:
        _objects_in_flight.set(lambda: max(self._in_flight, min(TRANSFERS_MIN, len(self._items))))
        try:
            while (index := self._begin_next()) is not None:
                self._carry_out(index)
                release_connections()
        finally:
            connection.close()

    def _begin_next(self) -> int | None:
        """Wait for room, which the timeouts of the running transfers bound; None at the end."""
        with self._changed:
            while not self.errors and self._next < len(self._items):
                total_bytes = self._bytes_in_flight + self._sizes_bytes[self._next]
                share = settings.RS3GW_S3_REGION_CONNECTIONS / self._window.shares
                has_connection = self._in_flight < max(TRANSFERS_MIN, share)
                if has_connection and self._window.allows(
                    self._in_flight + 1, total_bytes, self._limit
                ):
                    self._in_flight, self._bytes_in_flight = self._in_flight + 1, total_bytes
                    self._next += 1
                    self._changed.notify()
                    return self._next - 1
                self._changed.wait()
            self._changed.notify_all()
            return None

    def _carry_out(self, index: int) -> None:
        size_bytes, started = self._sizes_bytes[index], clock.monotonic()
        try:
            self.results[index] = self._transfer(self._items[index])
        except BaseException as error:  # noqa: BLE001  (the caller raises it)
            self.errors.append(error)
            if isinstance(error, PeerError) and error is self.errors[0]:
                self._window.record_failure(self._in_flight)
        limit = throttling.current_pacing().bytes_per_second()
        with self._changed:
            # Time spent waiting for a limit says nothing about the line, which others use too.
            if not self.errors and self._bytes_in_flight <= limit * SLOW_SECONDS:
                seconds = clock.monotonic() - started
                self._window.record_success(size_bytes, seconds, self._bytes_in_flight)
            self._in_flight -= 1
            self._bytes_in_flight -= size_bytes
            self._changed.notify()
