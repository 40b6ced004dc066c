"""Tells a clock that was corrected from one that was wrongly set back.

Both look the same at first: the node has stored times that lie in the future. Moving them is right
only in the first case. In the second, objects would look older than they are, and expire early.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise

from rs3gw.common import hlc

# Nodes with a common time source must arrive at the same error, although each measures it itself.
ERROR_UNIT_MS = 100
JITTER_MS = 10
# Members talk while their clocks differ by less than five minutes. A quorum read or a repair may
# then bring a timestamp that is this far ahead, which says nothing about this node's clock.
RECEIVED_AHEAD_MS_MAX = 330_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Reading:
    """The clocks of a node at one moment. One is stored after each boot and each jump.

    Attributes:
        newest_hlc: The newest timestamp that the node had issued or received.
        is_set_back: Whether the node had already seen a later time.
    """

    boot_id: str
    uptime_ms: int
    wall_ms: int
    newest_hlc: int
    is_set_back: bool = False

    def jump_since(self, earlier: Reading) -> int | None:
        """Return by how many milliseconds the clock was set forward; None after a reboot."""
        if self.boot_id != earlier.boot_id or self.uptime_ms < earlier.uptime_ms:
            return None
        return (self.wall_ms - earlier.wall_ms) - (self.uptime_ms - earlier.uptime_ms)


@dataclass(frozen=True, slots=True, kw_only=True)
class Period:
    """A time in which the clock did not jump, judged by the clock as it is now.

    Attributes:
        error_ms: How far it was ahead. Unless `is_measured`, it was at least that far.
        end_ms: When the period ended.
    """

    first: Reading
    error_ms: int
    end_ms: int
    is_measured: bool

    @property
    def start_ms(self) -> int:
        return self.first.wall_ms - self.error_ms


@dataclass(frozen=True, slots=True, kw_only=True)
class Votes:
    """How many other nodes have this node's time, and how many have another.

    Attributes:
        steady: Those of `agreeing` whose own clock was not set back.
        lead_ms: How far the fastest agreeing clock is ahead of this one.
        held_ms: The time of the newest change that a steady node holds.
    """

    asked: int = 0
    agreeing: int = 0
    steady: int = 0
    differing: int = 0
    lead_ms: int = 0
    held_ms: int = 0

    @property
    def is_veto(self) -> bool:
        return self.differing > 0 and not self.agreeing


def to_periods(readings: Sequence[Reading], now: Reading) -> list[Period]:
    """Return the period that each reading begins, the oldest first."""
    periods, error_ms, is_measured = [], 0, True
    for later, first in pairwise([now, *reversed(readings)]):
        end_ms, jump_ms = later.wall_ms - error_ms, later.jump_since(first)
        if jump_ms is None:
            end_ms -= later.uptime_ms if later.boot_id != first.boot_id else 0
            has_written = later.newest_hlc > first.newest_hlc and not first.is_set_back
            shown_ms = max(first.wall_ms, hlc.physical_ms(later.newest_hlc) if has_written else 0)
            is_ahead = shown_ms > later.wall_ms - error_ms
            error_ms, is_measured = shown_ms - end_ms if is_ahead else 0, False
        else:
            error_ms -= jump_ms
        rounded_ms = -((JITTER_MS - error_ms) // ERROR_UNIT_MS) * ERROR_UNIT_MS
        periods.append(
            Period(first=first, error_ms=rounded_ms, end_ms=end_ms, is_measured=is_measured)
        )
    return periods[::-1]


def ahead_ms(periods: Sequence[Period], now: Reading) -> int:
    """Return how far in the future the times may be that this node has stored."""
    shown = [period.end_ms + period.error_ms for period in periods]
    if hlc.drift_ms(now.newest_hlc, now.wall_ms) > RECEIVED_AHEAD_MS_MAX:
        shown.append(hlc.physical_ms(now.newest_hlc))
    return max([now.wall_ms, *shown]) - now.wall_ms


def undone_periods(periods: Sequence[Period], tolerance_ms: int) -> Sequence[Period]:
    """Return the periods since the clock jumped forward, if it is now back where it was before."""
    for index in reversed(range(len(periods) - 1)):
        period = periods[index]
        if not period.is_measured:
            break
        if abs(period.error_ms) <= tolerance_ms and not period.first.is_set_back:
            between = periods[index + 1 : -1]
            return between if any(one.error_ms > tolerance_ms for one in between) else ()
    return ()


def is_confirmed(votes: Votes, *, has_returned: bool) -> bool:
    """Return whether a clock that was set back is known to be right."""
    if has_returned:
        return not votes.is_veto
    return votes.steady > 0 and votes.agreeing >= votes.differing
