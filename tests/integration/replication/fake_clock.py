"""A clock that the test advances."""

from rs3gw.common import clock


class Clock:
    """Time that passes only when somebody sleeps."""

    def __init__(self, monkeypatch):
        self.now = 1_800_000_000.0
        monkeypatch.setattr(clock, "now", lambda: self.now)
        monkeypatch.setattr(clock, "monotonic", lambda: self.now)
        monkeypatch.setattr(clock, "now_ms", lambda: int(self.now * 1000))
        monkeypatch.setattr(clock, "sleep", self.sleep)

    def sleep(self, seconds):
        self.now += seconds
