"""How long an event waits for members that cannot serve its object yet."""

from dataclasses import dataclass

HOLD_SECONDS = 20.0
HOLD_SECONDS_MAX = 300.0
# A large object takes longer to copy, so its event may wait longer.
COPY_BYTES_PER_SECOND = 20 * 2**20
RESET_AFTER_SECONDS = 60.0


@dataclass(slots=True)
class HoldPeriod:
    """A period in which members lack changes whose events are next. Times are seconds since 1970.

    The wait of an event counts from its change, or from the start of the period if that is later.
    So the events of a node that returns wait too, and a long queue waits once, not for each batch.
    """

    started_at: float = 0.0
    checked_at: float = 0.0

    def update(self, now: float, *, is_any_missing: bool, is_whole_queue: bool) -> None:
        """Record whether members lack any of the next events, and whether more events follow."""
        has_caught_up = is_whole_queue and not is_any_missing
        if has_caught_up or not 0 <= now - self.checked_at <= RESET_AFTER_SECONDS:
            self.started_at = 0.0
        if is_any_missing and not self.started_at:
            self.started_at = now
        self.checked_at = now

    def ends_at(self, changed_at: float, size_bytes: int) -> float:
        """Return when an event is sent although a member lacks its change."""
        seconds = min(HOLD_SECONDS + size_bytes / COPY_BYTES_PER_SECOND, HOLD_SECONDS_MAX)
        return max(changed_at, self.started_at) + seconds
