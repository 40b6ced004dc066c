"""Finds the periods in which a rule fires.

Alerts and the preview use the same function, so a rule does what its preview showed.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from rs3gw.alerts.core.alert_rules import Rule

# An alert ends after its value has been low for this long.
CLEAR_DELAY_SECONDS = 60.0
# A gap in the measurements up to this long, such as a restart, does not interrupt a high value.
GAP_SECONDS = 180.0


@dataclass(frozen=True, slots=True)
class Span:
    """A value that did not change between two moments, in seconds since 1970.

    A 0 is stored once, when a higher value ended, and holds until the next span.
    """

    since: float
    until: float
    value: float


@dataclass(frozen=True, slots=True)
class Episode:
    """A period in which a rule fired; `ended_at` is None while it still fires."""

    since: float
    ended_at: float | None = None


def firing_episodes(
    rule: Rule, spans: Sequence[Span], now: float, *, firing_since: float | None = None
) -> list[Episode]:
    """Return when a rule fired, the oldest first.

    `spans` are the values of one thing, in order. `firing_since` is set when the rule fired already
    before the first span.
    """
    if not spans:
        return [] if firing_since is None else [Episode(firing_since, now)]
    ended = []
    high: Span | None = None  # The values above the threshold that came last, without a gap.
    ends_at: float | None = None  # When the alert ends if the value stays low.
    for span in spans:
        if span.value <= rule.clears_at:
            high, ends_at = None, ends_at or span.since + CLEAR_DELAY_SECONDS
            continue
        if firing_since is not None and ends_at and ends_at < span.since:
            ended.append(Episode(firing_since, ends_at))
            firing_since = None
        ends_at = None
        if span.value <= rule.threshold:
            high = None
            continue
        if high is not None and span.since - high.until <= GAP_SECONDS:
            high = replace(high, until=span.until)
        else:
            high = span
        if firing_since is None and high.until - high.since >= rule.for_seconds:
            firing_since = high.since
    if firing_since is None:
        return ended
    return [*ended, Episode(firing_since, ends_at if ends_at and ends_at <= now else None)]
