"""Alert rules: threshold, duration, severity and reminders; and the built-in ones."""

import re
from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass
from enum import StrEnum
from functools import partial
from typing import Any

from rs3gw.alerts.core.measures import MEASURES, Measure, Unit, format_value
from rs3gw.alerts.errors import AlertError
from rs3gw.common.units import format_exact_duration

NAME_PATTERN = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}")
NAME_ERROR = (
    "Use 1 to 63 letters, digits, dots, hyphens and underscores; begin with a letter or digit."
)
TITLE_CHARS_MAX = 120
DAY_SECONDS = 86_400
FOR_SECONDS_MAX = 3 * DAY_SECONDS
REPEAT_SECONDS_MAX = 31 * DAY_SECONDS
REPEAT_SECONDS_MIN = 300
THRESHOLD_MAX = 1e12
REGION_LOST_RULE = "Rs3gwRegionLost"


class Severity(StrEnum):
    """Urgency of an alert: act now, today, or some time."""

    CRITICAL = "critical"
    WARNING = "warning"
    INFO = "info"


TONES = {Severity.CRITICAL: "bad", Severity.WARNING: "warn", Severity.INFO: "info"}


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
    def measure_spec(self) -> Measure:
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
        raise AlertError(NAME_ERROR, "name")
    if not rule.title.strip() or len(rule.title) > TITLE_CHARS_MAX or not rule.title.isprintable():
        raise AlertError(f"A title has 1 to {TITLE_CHARS_MAX} visible characters.", "title")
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


_MINUTE, _HOUR = 60.0, 3600.0
_critical = partial(Rule, severity=Severity.CRITICAL, repeat_seconds=4 * _HOUR)
_info = partial(Rule, severity=Severity.INFO, repeat_seconds=7.0 * DAY_SECONDS)

# The same names, thresholds and severities as in docker/prometheus/alerts.yml.
DEFAULTS = (
    _critical("Rs3gwNodeFailed", "A node has failed", "node_failed", for_seconds=_MINUTE),
    _critical("Rs3gwNoQuorum", "A node cannot reach a majority", "no_quorum", for_seconds=_MINUTE),
    _critical(REGION_LOST_RULE, "A region does not answer", "region_lost", for_seconds=0.0),
    Rule("Rs3gwNodeEvicted", "A node must join again", "node_evicted"),
    Rule("Rs3gwCertificateEnds", "A certificate expires soon", "certificate_ends"),
    Rule("Rs3gwTaskHangs", "A background task hangs", "task_hangs", for_seconds=_MINUTE),
    Rule(
        "Rs3gwTaskFails", "A background task keeps failing", "task_fails", for_seconds=2 * _MINUTE
    ),
    Rule(
        "Rs3gwTaskNotRunning",
        "A background task does not run",
        "task_not_running",
        for_seconds=2 * _MINUTE,
    ),
    Rule(
        "Rs3gwReplicationLate",
        "Changes arrive late",
        "oldest_waiting",
        threshold=60.0,
        clears_at=30.0,
    ),
    _critical(
        "Rs3gwTargetMissed", "A rule misses its RPO target", "target_missed", for_seconds=_MINUTE
    ),
    Rule("Rs3gwEventsParked", "A destination refuses changes", "parked"),
    Rule("Rs3gwPeerLeftAlone", "Sending to a destination has stopped", "left_alone"),
    Rule(
        "Rs3gwLanesGivenUp", "A region needs a new copy", "lanes_given_up", for_seconds=10 * _MINUTE
    ),
    Rule("Rs3gwDrillFailed", "A fail-over drill failed", "drill_failed", for_seconds=_MINUTE),
    _critical("Rs3gwDeletesHeld", "Deletes wait for approval", "held_deletes", for_seconds=_MINUTE),
    Rule(
        "Rs3gwConflictsWait",
        "Conflicts wait for a decision",
        "open_conflicts",
        for_seconds=15 * _MINUTE,
    ),
    _critical(
        "Rs3gwConflictHidesWrite",
        "A conflict hides a confirmed write",
        "set_aside_writes",
        for_seconds=0.0,
    ),
    _critical(
        "Rs3gwBodiesLost", "Objects without a readable copy", "bodies_lost", for_seconds=_HOUR
    ),
    Rule(
        "Rs3gwStorageClassFails", "A storage class is failing", "class_fails", for_seconds=2 * _HOUR
    ),
    Rule(
        "Rs3gwPlacementBroken",
        "Too few copies of objects",
        "placement_broken",
        for_seconds=30 * _MINUTE,
    ),
    Rule(
        "Rs3gwRebuildWithheld",
        "Lost copies are not rebuilt",
        "rebuild_withheld",
        for_seconds=30 * _MINUTE,
    ),
    Rule("Rs3gwQuarantine", "Objects in quarantine", "quarantined"),
    _info(
        "Rs3gwTombstonesHeld",
        "Records of deletes are not cleaned up",
        "tombstones_held",
        for_seconds=float(DAY_SECONDS),
    ),
    _info(
        "Rs3gwScrubLate",
        "The check of stored data is overdue",
        "scrub_age",
        threshold=30.0 * DAY_SECONDS,
        clears_at=30.0 * DAY_SECONDS,
        for_seconds=_HOUR,
    ),
    _critical(
        "Rs3gwDiskFull", "A disk is nearly full", "disk_used", threshold=90.0, clears_at=85.0
    ),
    Rule(
        "Rs3gwDiskFailed",
        "A disk has failed",
        "disk_failed",
        for_seconds=0.0,
        severity=Severity.CRITICAL,
    ),
    Rule("Rs3gwDiskLimited", "A disk is full or slow", "disk_limited", for_seconds=5 * _MINUTE),
    Rule("Rs3gwChannelFails", "Alerts cannot be sent", "channel_fails", for_seconds=_MINUTE),
    Rule(
        "Rs3gwQuotaLow", "A quota is nearly used up", "quota_used", threshold=80.0, clears_at=78.0
    ),
    Rule(
        "Rs3gwQuotaFull",
        "A quota is used up",
        "quota_used",
        threshold=95.0,
        clears_at=93.0,
        severity=Severity.CRITICAL,
    ),
    Rule("Rs3gwNotificationsFail", "A notification target is failing", "notification_fails"),
    Rule(
        "Rs3gwNotificationsLate",
        "Notifications arrive late",
        "notification_lag",
        threshold=900.0,
        clears_at=60.0,
    ),
    _critical(
        "Rs3gwNotificationsDropped",
        "Notifications were dropped",
        "notification_drops",
        for_seconds=_MINUTE,
    ),
)
