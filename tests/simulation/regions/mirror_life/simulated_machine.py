"""Replaces clocks, chance and threads, so that the same steps have the same result."""

import hashlib
import inspect
import random
import secrets
import threading
import uuid
from collections import Counter
from datetime import UTC, datetime
from types import SimpleNamespace

from rs3gw.common import clock, stopping
from tests.integration.s3 import signing

# Later than the time of any file.
START = datetime(2060, 1, 1, 9, tzinfo=UTC).timestamp()
# Somebody waits for these threads, and they use no database.
REAL_THREADS = ("disk", "hash")
# These run when they are started, until their first pause. All others never run.
INLINE_THREADS = ("failover", "join", "keys", "leave")


class Machine:
    """Time passes only by `sleep`."""

    def __init__(self, monkeypatch):
        self.seconds = 0.0
        self._draws = Counter()
        self._thread_began_at = None
        self._replace_clocks(monkeypatch)
        self._replace_chance(monkeypatch)
        self._replace_threads(monkeypatch)

    def sleep(self, seconds):
        self.seconds += max(seconds, 0.001)

    def _replace_clocks(self, monkeypatch):
        def utcnow(_=UTC):
            return datetime.fromtimestamp(clock.now(), UTC)

        monkeypatch.setattr(clock, "now", lambda: START + self.seconds)
        monkeypatch.setattr(clock, "now_ms", lambda: int(1000 * clock.now()))
        monkeypatch.setattr(clock, "utcnow", utcnow)
        monkeypatch.setattr(clock, "monotonic", lambda: 10_000 + self.seconds)
        monkeypatch.setattr(clock, "uptime_ms", lambda: int(1000 * clock.monotonic()))
        monkeypatch.setattr(clock, "sleep", self.sleep)
        monkeypatch.setattr(signing, "datetime", type("Simulated", (datetime,), {"now": utcnow}))

    def _replace_chance(self, monkeypatch):
        def some_bytes(size=None):
            return self._draw(8 * (size or 32)).to_bytes(size or 32)

        monkeypatch.setattr(secrets, "randbits", self._draw)
        monkeypatch.setattr(secrets, "token_bytes", some_bytes)
        monkeypatch.setattr(uuid, "os", SimpleNamespace(urandom=some_bytes))
        for source in (random.Random, random.SystemRandom):
            monkeypatch.setattr(source, "getrandbits", lambda _, bits: self._draw(bits))
            monkeypatch.setattr(source, "random", lambda _: self._draw(53) / 2**53)

    def _draw(self, bits):
        """Each function has its own series, so a draw at the first use of a module shifts none."""
        frame = inspect.currentframe()
        while frame.f_globals["__name__"] in (__name__, "random", "secrets", "uuid"):
            frame = frame.f_back
        caller = f"{frame.f_globals['__name__']}.{frame.f_code.co_name}"
        self._draws[caller] += 1
        digest = hashlib.shake_128(f"{caller} {self._draws[caller]}".encode()).digest(bits // 8 + 1)
        return int.from_bytes(digest) % 2**bits

    def _replace_threads(self, monkeypatch):
        start_really, join_really = threading.Thread.start, threading.Thread.join

        def join(thread, timeout=None):
            if thread.ident:
                join_really(thread, timeout)

        def start(thread):
            if thread.name.startswith(REAL_THREADS):
                start_really(thread)
            elif thread.name.startswith(INLINE_THREADS):
                self._thread_began_at = self.seconds
                try:
                    thread.run()
                finally:
                    self._thread_began_at = None

        monkeypatch.setattr(threading.Thread, "start", start)
        monkeypatch.setattr(threading.Thread, "join", join)
        monkeypatch.setattr(stopping, "is_stopping", self._has_thread_paused)

    def _has_thread_paused(self):
        return self._thread_began_at is not None and self.seconds - self._thread_began_at > 0.49
