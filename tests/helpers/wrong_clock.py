"""A machine whose clock a test sets, with the node of this process on it."""

from replication.clocks import clock_recovery
from rs3gw.common import clock

DAY_SECONDS = 86_400


class Machine:
    def __init__(self, monkeypatch):
        self.error_seconds = self.waited_seconds = 0
        self._boots, self._real_ms = 0, clock.now_ms
        self._booted_ms = self.true_ms()
        monkeypatch.setattr(clock, "now_ms", lambda: self.true_ms() + self.error_seconds * 1000)
        monkeypatch.setattr(clock, "now", lambda: clock.now_ms() / 1000)
        monkeypatch.setattr(clock, "utcnow", lambda: clock.from_ms(clock.now_ms()))
        monkeypatch.setattr(clock, "uptime_ms", lambda: self.true_ms() - self._booted_ms)
        monkeypatch.setattr(clock, "boot_id", lambda: f"boot-{self._boots}")
        clock_recovery.handle_jump()

    def true_ms(self):
        return self._real_ms() + self.waited_seconds * 1000

    def wait(self, seconds):
        self.waited_seconds += seconds

    def set_clock(self, error_seconds, *, reboots=False):
        self.error_seconds = error_seconds
        if reboots:
            self._boots, self._booted_ms = self._boots + 1, self.true_ms()
        clock_recovery.handle_jump()
