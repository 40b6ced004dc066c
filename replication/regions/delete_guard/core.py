"""Decides when deletes between regions exceed the safety limit.

Deletes are counted in time windows, for each bucket and region. Once a window would exceed its
limit, all further deletes are held until an operator decides. So a mistake or a broken peer deletes
no more than the limit. A decision resets the count.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any


@dataclass(frozen=True, slots=True, kw_only=True)
class GuardLimits:
    """The safety limit: in each window, `count` deletes or `percent` of the objects may pass.

    A `count` of 0 switches the guard off.
    """

    count: int
    percent: float
    window_seconds: float

    def allowed(self, objects: int) -> int:
        """Return how many deletes per window are allowed in a bucket with this many objects."""
        return max(self.count, int(objects * self.percent / 100))


@dataclass(frozen=True, slots=True, kw_only=True)
class DeleteCounter:
    """Counts the deletes of one bucket that came from, or go to, one region.

    Attributes:
        began_at: Seconds since 1970 at which the window began; 0 before the first.
        deletes: Deletes that passed in this window.
        free_until: Until then all deletes pass, because an operator released them.
    """

    began_at: float = 0.0
    deletes: int = 0
    is_held: bool = False
    free_until: float = 0.0


def in_current_window(counter: DeleteCounter, limits: GuardLimits, now: float) -> DeleteCounter:
    """Return the counter, or a reset one if its window is over."""
    is_current = 0 <= now - counter.began_at < limits.window_seconds
    return counter if is_current else replace(counter, began_at=now, deletes=0)


def admit_deletes(
    counter: DeleteCounter,
    deletes: int,
    limits: GuardLimits,
    *,
    now: float,
    objects: Callable[[], int],
) -> tuple[DeleteCounter, bool]:
    """Count a batch of deletes; return the new count and whether they pass.

    `objects` counts the bucket's objects, and is called only when needed.
    """
    current = in_current_window(counter, limits, now)
    counted = replace(current, deletes=current.deletes + deletes)
    if not limits.count or now < current.free_until:
        return counted, True
    if current.is_held:
        return current, False
    if counted.deletes <= limits.count:
        return counted, True
    if counted.deletes <= limits.allowed(objects() + current.deletes):
        return counted, True
    return replace(current, is_held=True), False


def apply_decision(
    counter: DeleteCounter, limits: GuardLimits, *, now: float, is_released: bool
) -> DeleteCounter:
    """Return the state after a decision. After a release, deletes pass for one more window."""
    free_until = now + limits.window_seconds if is_released else 0.0
    return DeleteCounter(began_at=now, free_until=free_until) if counter.is_held else counter


def limits_from_json(value: Mapping[str, Any], default: GuardLimits) -> GuardLimits:
    """Return the default limits, overridden by a bucket's; `ValueError` names a bad field."""
    ranges = {"count": 10**9, "percent": 100, "window_seconds": 30 * 86_400}
    for name, number in value.items():
        if name not in ranges:
            raise ValueError(f"{name} is not one of {', '.join(ranges)}")
        is_number = isinstance(number, int | float) and not isinstance(number, bool)
        if not is_number or not 0 <= number <= ranges[name]:
            raise ValueError(f"{name} must be a number from 0 to {ranges[name]}")
    return GuardLimits(
        count=int(value.get("count", default.count)),
        percent=float(value.get("percent", default.percent)),
        window_seconds=max(1.0, float(value.get("window_seconds", default.window_seconds))),
    )
