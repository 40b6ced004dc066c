"""Decides how slowly the scrub reads."""

# Of its interval, for the files; the rest is for the index, and for delays.
PLANNED_SHARE = 0.8


def pause_seconds(worked_seconds: float, tranquility: float) -> float:
    """Return how long to sleep after some work; with a tranquility of 2, twice as long."""
    return max(0.0, worked_seconds) * max(0.0, tranquility)


def spare_seconds(done_share: float, age_seconds: float, interval_seconds: float) -> float:
    """Return how long a scrub of this age can pause, and still end within its interval."""
    return max(0.0, min(1.0, done_share) * PLANNED_SHARE * interval_seconds - age_seconds)
