"""Finds the periods in which a rule fires.

Alerts and the preview use the same function, so a rule does what its preview showed.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from rs3gw.alerts.core.rules import Rule

# An alert ends after its value has been low for this long.
CALM_SECONDS = 60.0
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


def episodes(
    rule: Rule, spans: Sequence[Span], now: float, *, firing_since: float | None = None
) -> list[Episode]:
    """Return when a rule fired, the oldest first.

    `spans` are the values of one thing, in order. `firing_since` is set when the rule fired already
    before the first span.
    """
    if not spans:
        return [] if firing_since is None else [Episode(firing_since, now)]
    watch = _Watch(rule, firing_since)
    for span in spans:
        watch.take(span)
    watch.end(now)
    return watch.found + ([] if watch.firing_since is None else [Episode(watch.firing_since)])


class _Watch:
    """State of a rule while the spans are read one after the other."""

    def __init__(self, rule: Rule, firing_since: float | None) -> None:
        self.found: list[Episode] = []
        self.firing_since = firing_since
        self._rule = rule
        self._high_since = 0.0
        self._high_until: float | None = None
        self._calm_since: float | None = None

    def take(self, span: Span) -> None:
        if span.value <= self._rule.clears_at:
            if self._calm_since is None:
                self._calm_since = span.since
            self.end(span.until)
        else:
            # The previous measurement was the last low one.
            self.end(span.since, is_calm_then=False)
            self._calm_since = None
        self._begin(span)

    def end(self, at: float, *, is_calm_then: bool = True) -> None:
        """Stop firing if the value was low for long enough at this moment."""
        if self.firing_since is None or self._calm_since is None:
            return
        calm_seconds = at - self._calm_since
        if calm_seconds > CALM_SECONDS or (is_calm_then and calm_seconds == CALM_SECONDS):
            self.found.append(Episode(self.firing_since, self._calm_since + CALM_SECONDS))
            self.firing_since = None

    def _begin(self, span: Span) -> None:
        """Fire if the value was high for long enough without a gap."""
        if span.value <= self._rule.threshold:
            self._high_until = None
            return
        if self._high_until is None or span.since - self._high_until > GAP_SECONDS:
            self._high_since = span.since
        self._high_until = span.until
        is_long = span.until - self._high_since >= self._rule.for_seconds
        if self.firing_since is None and is_long:
            self.firing_since = self._high_since
