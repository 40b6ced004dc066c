"""Decides how slowly the scrub reads."""


def pause_seconds(worked_seconds: float, tranquility: float) -> float:
    """Return how long to sleep after some work; with a tranquility of 2, twice as long."""
    return max(0.0, worked_seconds) * max(0.0, tranquility)
