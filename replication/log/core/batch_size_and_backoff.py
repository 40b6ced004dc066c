"""Adaptive batch size for a destination, and backoff after a failure.

A window is a share of a full batch. It grows step by step while the destination takes batches
quickly, and is halved if the destination is busy. At least one event is always sent.
"""

import math
import random
from dataclasses import dataclass, replace

BASE_SECONDS = 0.5
CAP_SECONDS = 300.0
ATTEMPTS_MAX = 12


@dataclass(frozen=True, slots=True, kw_only=True)
class RampLimits:
    """How a window changes.

    Attributes:
        start_share: Share of a full batch after a failure has ended; > 0.
        step_share: What a step adds; > 0.
        floor_share: Smallest share; > 0.
        interval_seconds: Shortest time between two steps.
        slow_seconds: After a batch that took longer, the window does not grow.
    """

    start_share: float = 0.1
    step_share: float = 0.1
    floor_share: float = 0.002
    interval_seconds: float = 2.0
    slow_seconds: float = 2.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Window:
    """The share of a full batch that is sent at once (> 0, <= 1); `moved_at` is monotonic."""

    share: float = 1.0
    moved_at: float = 0.0

    def of(self, whole: int) -> int:
        """Return this share of a whole number, at least 1."""
        return max(1, math.floor(whole * self.share))

    @property
    def is_full(self) -> bool:
        return self.share >= 1.0


def recovery_window(*, now: float, limits: RampLimits) -> Window:
    """Return the window of a destination that has just recovered."""
    return Window(share=min(1.0, limits.start_share), moved_at=now)


def window_after_batch(
    window: Window, *, took_seconds: float, now: float, limits: RampLimits
) -> Window:
    """Return the window after a batch; it grows after an interval of quick batches."""
    if window.is_full:
        return window
    if took_seconds > limits.slow_seconds:
        return replace(window, moved_at=now)
    if now - window.moved_at < limits.interval_seconds:
        return window
    # Rounded, because ten times 0.1 must be exactly 1.
    return Window(share=min(1.0, round(window.share + limits.step_share, 9)), moved_at=now)


def window_after_busy(window: Window, *, now: float, limits: RampLimits) -> Window:
    """Return the window after the destination was busy: half of it."""
    return Window(share=max(limits.floor_share, window.share / 2), moved_at=now)


def back_off_seconds(
    attempt: int, rng: random.Random, *, base: float = BASE_SECONDS, cap: float = CAP_SECONDS
) -> float:
    """Return the wait after failed attempt `attempt` >= 1, in [ceiling / 2, ceiling] seconds."""
    ceiling = min(cap, base * 2.0 ** min(attempt - 1, 30))
    return ceiling * (0.5 + rng.random() / 2)
