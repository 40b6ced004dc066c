"""Keeps modest bodies of other nodes in memory while clients read them again and again.

A body never changes, and a request looks its object up first. So nothing has to be invalidated. A
body that nobody reads any more, such as a deleted one, is dropped within two `PERIOD_SECONDS`.
"""

import hashlib
import threading

from django.conf import settings

from rs3gw.common import process_state

# For all web processes together.
NODE_BYTES_MAX = 64 * 2**20
PERIOD_SECONDS = 5.0
NAMES_MAX = 10_000


class HotBodies:
    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._is_expiring = False
        self.clear()

    def clear(self) -> None:
        with self._lock:
            self._bodies: dict[str, bytes] = {}
            self._read_lately: set[str] = set()
            self.size_bytes = 0

    def find(self, sha256: str) -> bytes | None:
        if (data := self._bodies.get(sha256)) is not None:
            self._read_lately.add(sha256)
        return data

    def offer(self, sha256: str, data: bytes) -> None:
        """Keep a body at its second read if there is room, so that a scan pushes nothing out."""
        with self._lock:
            has_room = self.size_bytes + len(data) <= NODE_BYTES_MAX // settings.RS3GW_WEB_PROCESSES
            is_hot = sha256 in self._read_lately and sha256 not in self._bodies
            if is_hot and has_room and hashlib.sha256(data).hexdigest() == sha256:
                self._bodies[sha256] = data
                self.size_bytes += len(data)
            elif len(self._read_lately) < NAMES_MAX:
                self._read_lately.add(sha256)
            if not self._is_expiring:
                self._expire_later()

    def _expire_later(self) -> None:
        timer = threading.Timer(PERIOD_SECONDS, self._expire)
        timer.daemon = True
        timer.start()
        self._is_expiring = True

    def _expire(self) -> None:
        with self._lock:
            read, self._read_lately, self._is_expiring = self._read_lately, set(), False
            self._bodies = {name: data for name, data in self._bodies.items() if name in read}
            self.size_bytes = sum(map(len, self._bodies.values()))
            if self._bodies:
                self._expire_later()


hot_bodies = process_state.resettable(HotBodies())
