"""Alert rules: threshold, duration, severity and reminders; and the built-in ones."""

import re
from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass
from functools import partial
from typing import Any

from rs3gw.alerts.core.measures import MEASURES
from rs3gw.alerts.errors import AlertError
from rs3gw.common.pasted_text import name_invisible
from rs3gw.common.units import format_exact_duration
from rs3gw.conditions.core.condition import (
    DAY_SECONDS,
    Alert,
    Condition,
    Severity,
    Unit,
    format_value,
)

NAME_PATTERN = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}")
NAME_ERROR = (
    "Use 1 to 63 letters, digits, dots, hyphens and underscores; begin with a letter or digit."
)
TITLE_CHARS_MAX = 120
FOR_SECONDS_MAX = 3 * DAY_SECONDS
REPEAT_SECONDS_MAX = 31 * DAY_SECONDS
REPEAT_SECONDS_MIN = 300
THRESHOLD_MAX = 1e12
_REPEAT_SECONDS = {
    Severity.CRITICAL: 4 * 3600.0,
    Severity.WARNING: float(DAY_SECONDS),
    Severity.INFO: 7.0 * DAY_SECONDS,
}


@dataclass(frozen=True, slots=True)
class Rule:
    """An alert rule.

    Attributes:
        measure: What it watches, one of `MEASURES`.
        threshold: It fires after the value was above this for `for_seconds`.
        clears_at: It ends after the value was at or below this for a minute.
        repeat_seconds: Time between reminders; 0 for none.
        muted_until: No notifications before this time, in seconds since 1970.
        channels: Channels that are notified; empty for all.
    """

    name: str
    title: str
    measure: str
    _: KW_ONLY
    threshold: float = 0.0
    clears_at: float = 0.0
    for_seconds: float = 300.0
    severity: Severity = Severity.WARNING
    repeat_seconds: float = float(DAY_SECONDS)
    is_enabled: bool = True
    muted_until: float = 0.0
    channels: tuple[str, ...] = ()

    @property
    def measure_spec(self) -> Condition:
        return MEASURES[self.measure]

    @property
    def condition(self) -> str:
        """Return the firing condition as text."""
        unit = self.measure_spec.unit
        if unit is Unit.STATE:
            return (
                f"after {format_exact_duration(self.for_seconds)}"
                if self.for_seconds
                else "at once"
            )
        wait = f" for {format_exact_duration(self.for_seconds)}" if self.for_seconds else ""
        limit = format_exact_duration if unit is Unit.SECONDS else partial(format_value, unit)
        return f"above {limit(self.threshold)}{wait}"


def make_rule(name: str, values: Mapping[str, Any]) -> Rule:
    """Return a rule from the fields of a form, a request or a configuration file."""
    fields = {**values, "name": name, "severity": Severity(values["severity"])}
    fields["channels"] = tuple(values.get("channels", ()))
    if fields["clears_at"] is None:
        fields["clears_at"] = fields["threshold"]
    return Rule(**fields)


def validate_rule(rule: Rule) -> None:
    """Raise `AlertError` if a rule is invalid."""
    if not NAME_PATTERN.fullmatch(rule.name):
        raise AlertError(name_invisible(NAME_ERROR, rule.name), "name")
    if not rule.title.strip() or len(rule.title) > TITLE_CHARS_MAX or not rule.title.isprintable():
        raise AlertError(
            name_invisible(f"A title has 1 to {TITLE_CHARS_MAX} visible characters.", rule.title),
            "title",
        )
    if rule.measure not in MEASURES:
        raise AlertError(f"There is no such measure. Use one of: {', '.join(MEASURES)}.", "measure")
    if not 0 <= rule.threshold <= THRESHOLD_MAX:
        raise AlertError("A threshold must be 0 or more.", "threshold")
    if not 0 <= rule.clears_at <= rule.threshold:
        raise AlertError(
            "The value at which the alert ends must be between 0 and the threshold.", "clears_at"
        )
    if not 0 <= rule.for_seconds <= FOR_SECONDS_MAX:
        raise AlertError("The duration must be between 0 and 3 days.", "for_seconds")
    if rule.repeat_seconds and not REPEAT_SECONDS_MIN <= rule.repeat_seconds <= REPEAT_SECONDS_MAX:
        raise AlertError(
            "Reminders can be sent every 5 minutes to 31 days, or never (0).", "repeat_seconds"
        )


def _default_rule(condition: Condition, alert: Alert) -> Rule:
    return Rule(
        alert.name,
        alert.title,
        condition.id,
        threshold=alert.threshold,
        clears_at=alert.clears_at,
        for_seconds=alert.for_seconds,
        severity=alert.severity,
        repeat_seconds=alert.repeat_seconds or _REPEAT_SECONDS[alert.severity],
    )


# The most urgent first.
DEFAULTS = tuple(
    _default_rule(condition, alert)
    for severity in Severity
    for condition in MEASURES.values()
    for alert in condition.alerts
    if alert.severity is severity
)
