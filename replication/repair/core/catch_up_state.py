"""Computes which changes a node is missing, and when it has caught up.

After a start or a suspension, a node asks the others once what they have applied, and ticks off the
missing changes as their lanes deliver them. It does not wait for newer writes, unless catching up
took so long that there may be many: then it asks again.
"""

import math
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from replication.log.core.applied_sequences import AppliedRanges, Island

# If no member responds for so long, this node may be the only one left and continues alone.
ALONE_SECONDS_MAX = 5.0
FRESH_SECONDS = 1.0
ROUNDS_MAX = 5

Applied = Mapping[int, AppliedRanges]
MissingRanges = Mapping[int, Sequence[Island]]


def missing_ranges(
    own: Applied,
    theirs: Mapping[str, Applied],
    is_wanted: Callable[[Collection[str]], bool] = bool,
) -> MissingRanges:
    """Return the changes that others have and a node lacks, by writer.

    Args:
        own: What the node has applied of each writer.
        theirs: The same of each member that responded.
        is_wanted: Whether a change matters that these members have; every change does by default.
    """
    found: dict[int, list[Island]] = {}
    for actor in sorted({actor for applied in theirs.values() for actor in applied}):
        known = own.get(actor, AppliedRanges())
        # Boundaries of the ranges that a member has and this node lacks.
        edges: dict[int, set[str]] = defaultdict(set)
        for node_id, applied in theirs.items():
            for low, high in _subtract_applied(_ranges(applied.get(actor, AppliedRanges())), known):
                edges[low] ^= {node_id}
                edges[high + 1] ^= {node_id}
        holders: set[str] = set()
        ranges: list[Island] = []
        begin = 0
        for place in sorted(edges):
            if holders and is_wanted(holders):
                ranges.append((begin, place - 1))
            holders ^= edges[place]
            begin = place
        if ranges:
            found[actor] = ranges
    return found


def remaining_missing_ranges(lack: MissingRanges, own: Applied) -> MissingRanges:
    left = {
        actor: _subtract_applied(ranges, own.get(actor, AppliedRanges()))
        for actor, ranges in lack.items()
    }
    return {actor: ranges for actor, ranges in left.items() if ranges}


def count_changes(lack: MissingRanges) -> int:
    return sum(high - low + 1 for ranges in lack.values() for low, high in ranges)


def _ranges(applied: AppliedRanges) -> list[Island]:
    first = [(1, applied.frontier)] if applied.frontier else []
    return [*first, *applied.islands]


def _subtract_applied(ranges: Iterable[Island], applied: AppliedRanges) -> list[Island]:
    """Return ascending ranges without the numbers that were applied."""
    left = []
    taken = _ranges(applied)
    for low, high in ranges:
        start = low
        for taken_low, taken_high in taken:
            if taken_high < start:
                continue
            if taken_low > high:
                break
            if taken_low > start:
                left.append((start, taken_low - 1))
            start = taken_high + 1
        if start <= high:
            left.append((start, high))
    return left


@dataclass(slots=True)
class CatchUp:
    """The progress of a node that is catching up; times are monotonic seconds.

    Attributes:
        wait_seconds: If no missing change arrives for this long, it stops waiting: a lane may be
            paused, or the member that has it may be gone.
        lack: What it lacks; None until a member has answered.
        is_over: It has everything, or has waited long enough.
        is_serving: It was cut off and served clients meanwhile, so it may be the only node that
            does: it waits no longer than `wait_seconds`, whatever arrives.
    """

    began_at: float
    wait_seconds: float
    is_serving: bool = False
    lack: MissingRanges | None = None
    holders: frozenset[str] = frozenset()
    is_over: bool = False
    _moved_at: float = field(init=False)
    _asked_at: float = field(init=False)
    _questions: int = 0

    def __post_init__(self) -> None:
        self._moved_at = self._asked_at = self.began_at

    @property
    def needs_peer_progress(self) -> bool:
        return self.lack is None and not self.is_over

    def record(self, own: Applied, theirs: Mapping[str, Applied], now: float) -> None:
        """Record what the responding members have applied; there may be none."""
        if not theirs:
            self.is_over = self.is_serving or now - self.began_at >= ALONE_SECONDS_MAX
            return
        self._questions += 1
        self._asked_at = self._moved_at = now
        self.holders = frozenset(theirs)
        self.lack = missing_ranges(own, theirs)
        self.discard_arrived(own, now)

    def discard_arrived(self, own: Applied, now: float) -> None:
        if self.lack is None or self.is_over:
            return
        left = remaining_missing_ranges(self.lack, own)
        if count_changes(left) < count_changes(self.lack):
            self._moved_at = now
        self.lack = left
        if left:
            since = self.began_at if self.is_serving else self._moved_at
            self.is_over = now - since >= self.wait_seconds
        elif now - self._asked_at < FRESH_SECONDS or self._questions >= ROUNDS_MAX:
            self.is_over = True
        else:
            self.lack = None

    def explain(self, now: float) -> str:
        """Return what the node waits for and for how long, "" when it has caught up."""
        if self.is_over:
            return ""
        if self.lack is None:
            seconds = _seconds_left(ALONE_SECONDS_MAX, self.began_at, now)
            return (
                "catching up: asks the other nodes what it missed, and continues without them in "
                f"{seconds} s if none answers"
            )
        seconds = _seconds_left(self.wait_seconds, self._moved_at, now)
        names = " or ".join(sorted(self.holders))
        return (
            f"catching up: lacks {count_changes(self.lack)} changes that {names} has; continues "
            f"without them if none arrives within {seconds} s"
        )


def _seconds_left(seconds_max: float, since: float, now: float) -> int:
    return max(0, math.ceil(seconds_max - (now - since)))
