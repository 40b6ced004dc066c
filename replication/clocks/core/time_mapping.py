"""Maps the times of a clock that was ahead to the times at which things really happened."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from replication.clocks.core.clock_history import Period
from rs3gw.common import hlc


@dataclass(frozen=True, slots=True, kw_only=True)
class TimeMapping:
    """The correction of one node's times.

    Attributes:
        periods: At least one; the last is the current one.
        kept_until_ms: Times up to this one stay, because another node may have accepted them.
    """

    periods: Sequence[Period]
    kept_until_ms: int
    now_ms: int
    tolerance_ms: int

    @property
    def kept_until_hlc(self) -> int:
        return hlc.pack(self.kept_until_ms + 1) - 1

    def timestamps(self, wrong: Iterable[int], *, above_hlc: int) -> dict[int, int]:
        """Return a new timestamp for each wrong one. They keep their order, after `above_hlc`."""
        new, last = {}, above_hlc
        for stamp in sorted(set(wrong)):
            new[stamp] = last = max(last + 1, self._estimate_hlc(stamp))
        return new

    def _estimate_hlc(self, stamp: int) -> int:
        begun = [period for period in self.periods if period.first.newest_hlc < stamp]
        if not begun:
            return hlc.pack(self.periods[0].start_ms)
        period = begun[-1]
        # It was issued just after the clock went back, before the node noticed that.
        is_right = hlc.physical_ms(stamp) <= min(self.now_ms, period.first.wall_ms)
        estimate = stamp if is_right else stamp - hlc.pack(period.error_ms)
        seen = period.first.newest_hlc if period.first.newest_hlc <= self.kept_until_hlc else 0
        return max(seen + 1, min(estimate, hlc.pack(period.end_ms)))

    def moment_ms(self, shown_ms: int) -> int:
        """Return when the clock showed this time; now, if it never got that far."""
        return min(self.now_ms, self.deadline_ms(shown_ms))

    def deadline_ms(self, shown_ms: int) -> int:
        """Return a time that was computed from the wrong clock, without that clock's error."""
        return shown_ms - next((error for since, error in self.errors() if since <= shown_ms), 0)

    def errors(self) -> list[tuple[int, int]]:
        """Return from which shown time on the clock had which error, the latest time first."""
        wrong = [period for period in self.periods if period.error_ms > self.tolerance_ms]
        found = [(period.first.wall_ms - self.tolerance_ms, period.error_ms) for period in wrong]
        return sorted(found, reverse=True)
