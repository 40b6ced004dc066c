"""Sends requests to several peers at once without waiting for the slowest.

A peer that hangs blocks one thread until its timeout, and gets no further request before that.
"""

import json
import logging
import threading
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor, wait

from cluster.transport import PeerClient, PeerError, PeerUnreachable
from rs3gw.common import clock
from rs3gw.common.database import release_connections

logger = logging.getLogger(__name__)
THREADS_MAX = 16


class FanOut:
    """A few threads that send requests, one at a time to each peer."""

    def __init__(self, name: str) -> None:
        self._pool = ThreadPoolExecutor(THREADS_MAX, thread_name_prefix=name)
        self._busy: set[str] = set()
        self.round_trips_seconds: dict[str, float] = {}
        self._lock = threading.Lock()

    def ask(
        self, path: str, bodies: Mapping[str, object], *, timeout_seconds: float
    ) -> tuple[dict[str, object], dict[str, PeerError]]:
        """POST a JSON value to each address; return answers and failures that arrive in time."""
        with self._lock:
            idle = [address for address in bodies if address not in self._busy]
            self._busy.update(idle)
        futures = {
            self._pool.submit(self._post, address, path, bodies[address], timeout_seconds): address
            for address in idle
        }
        done, _ = wait(futures, timeout=timeout_seconds)
        answers: dict[str, object] = {}
        failures: dict[str, PeerError] = {}
        for future in done:
            error = future.exception()
            if error is None:
                answers[futures[future]] = future.result()
            elif isinstance(error, PeerError):
                failures[futures[future]] = error
            else:
                raise error
        return answers, failures

    def _post(self, address: str, path: str, body: object, timeout_seconds: float) -> object:
        began = clock.monotonic()
        try:
            data = json.dumps(body, separators=(",", ":")).encode()
            response = PeerClient(address).request(
                "POST", path, body=data, timeout_seconds=timeout_seconds
            )
        finally:
            release_connections()
            with self._lock:
                self._busy.discard(address)
        self.round_trips_seconds[address] = clock.monotonic() - began
        try:
            return json.loads(response.body)
        except ValueError:
            raise PeerUnreachable(f"{address} does not answer in JSON.") from None
