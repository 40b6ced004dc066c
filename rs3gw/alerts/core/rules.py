"""Alert rules: threshold, duration, severity and reminders; and the built-in ones."""

import re
from dataclasses import dataclass, field
from enum import StrEnum
from functools import partial

from rs3gw.alerts.core.measures import MEASURES, Measure, Unit, time_text, written

NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}")
NAME_ALLOWED = (
    "Use 1 to 63 letters, digits, dots, hyphens and underscores; begin with a letter or digit."
)
TITLE_CHARS_MAX = 120
DAY_SECONDS = 86_400
HELD_SECONDS_MAX = 3 * DAY_SECONDS
REPEAT_SECONDS_MAX = 31 * DAY_SECONDS
REPEAT_SECONDS_MIN = 300
THRESHOLD_MAX = 1e12


class Severity(StrEnum):
    """How soon somebody should look: now, today, or some time."""

    CRITICAL = "critical"
    WARNING = "warning"
    INFO = "info"


TONES = {Severity.CRITICAL: "bad", Severity.WARNING: "warn", Severity.INFO: "info"}


class BadRule(ValueError):
    """A rule is invalid; `field` names the wrong field."""

    def __init__(self, field: str, message: str) -> None:
        super().__init__(message)
        self.field = field


@dataclass(frozen=True, slots=True, kw_only=True)
class Rule:
    """An alert rule.

    Attributes:
        measure: What it watches, one of `MEASURES`.
        threshold: It fires after the value was above this for `for_seconds`.
        clears_at: It ends after the value was at or below this for a minute.
        repeat_seconds: Time between reminders; 0 for none.
        muted_until: Nobody is notified before that time, in seconds since 1970.
        channels: Channels that are notified; empty for all.
    """

    name: str
    title: str
    measure: str
    threshold: float = 0.0
    clears_at: float = 0.0
    for_seconds: float = 300.0
    severity: Severity = Severity.WARNING
    repeat_seconds: float = float(DAY_SECONDS)
    is_enabled: bool = True
    muted_until: float = 0.0
    channels: tuple[str, ...] = field(default=())

    @property
    def watched(self) -> Measure:
        return MEASURES[self.measure]

    @property
    def condition(self) -> str:
        """Return in words when the rule fires."""
        unit = self.watched.unit
        if unit is Unit.STATE:
            return f"after {time_text(self.for_seconds)}" if self.for_seconds else "at once"
        wait = f" for {time_text(self.for_seconds)}" if self.for_seconds else ""
        limit = time_text if unit is Unit.SECONDS else partial(written, unit)
        return f"above {limit(self.threshold)}{wait}"


def check(rule: Rule) -> None:
    """Raise `BadRule` if a rule is invalid."""
    if not NAME.fullmatch(rule.name):
        raise BadRule("name", NAME_ALLOWED)
    if not rule.title.strip() or len(rule.title) > TITLE_CHARS_MAX or not rule.title.isprintable():
        raise BadRule("title", f"A title has 1 to {TITLE_CHARS_MAX} visible characters.")
    if rule.measure not in MEASURES:
        raise BadRule("measure", f"There is no such measure. Use one of: {', '.join(MEASURES)}.")
    if not 0 <= rule.threshold <= THRESHOLD_MAX:
        raise BadRule("threshold", "A threshold is 0 or more.")
    if not 0 <= rule.clears_at <= rule.threshold:
        raise BadRule("clears_at", "The value to end at must be between 0 and the threshold.")
    if not 0 <= rule.for_seconds <= HELD_SECONDS_MAX:
        raise BadRule("for_seconds", "The duration must be between 0 and 3 days.")
    if rule.repeat_seconds and not REPEAT_SECONDS_MIN <= rule.repeat_seconds <= REPEAT_SECONDS_MAX:
        raise BadRule(
            "repeat_seconds", "Reminders can be sent every 5 minutes to 31 days, or never (0)."
        )


_MINUTE, _HOUR = 60.0, 3600.0

# The same names, thresholds and severities as in docker/prometheus/alerts.yml.
DEFAULTS = (
    Rule(
        name="Rs3gwNodeFailed",
        title="A node has failed",
        measure="node_failed",
        for_seconds=_MINUTE,
        severity=Severity.CRITICAL,
        repeat_seconds=4 * _HOUR,
    ),
    Rule(
        name="Rs3gwNoQuorum",
        title="A node cannot reach a majority",
        measure="no_quorum",
        for_seconds=_MINUTE,
        severity=Severity.CRITICAL,
        repeat_seconds=4 * _HOUR,
    ),
    Rule(name="Rs3gwNodeEvicted", title="A node must join again", measure="node_evicted"),
    Rule(
        name="Rs3gwCertificateEnds", title="A certificate expires soon", measure="certificate_ends"
    ),
    Rule(
        name="Rs3gwReplicationLate",
        title="Changes arrive late",
        measure="oldest_waiting",
        threshold=60.0,
        clears_at=30.0,
    ),
    Rule(
        name="Rs3gwTargetMissed",
        title="A rule misses its RPO target",
        measure="target_missed",
        for_seconds=_MINUTE,
        severity=Severity.CRITICAL,
        repeat_seconds=4 * _HOUR,
    ),
    Rule(name="Rs3gwEventsParked", title="A destination refuses changes", measure="parked"),
    Rule(
        name="Rs3gwPeerLeftAlone",
        title="Sending to a destination has stopped",
        measure="left_alone",
    ),
    Rule(
        name="Rs3gwLanesGivenUp",
        title="A region needs a new copy",
        measure="lanes_given_up",
        for_seconds=10 * _MINUTE,
    ),
    Rule(
        name="Rs3gwDeletesHeld",
        title="Deletes wait for approval",
        measure="held_deletes",
        for_seconds=_MINUTE,
        severity=Severity.CRITICAL,
        repeat_seconds=4 * _HOUR,
    ),
    Rule(
        name="Rs3gwConflictsWait",
        title="Conflicts wait for a decision",
        measure="open_conflicts",
        for_seconds=15 * _MINUTE,
    ),
    Rule(
        name="Rs3gwBodiesLost",
        title="Objects without a readable copy",
        measure="bodies_lost",
        for_seconds=_HOUR,
        severity=Severity.CRITICAL,
        repeat_seconds=4 * _HOUR,
    ),
    Rule(
        name="Rs3gwPlacementBroken",
        title="Too few copies of objects",
        measure="placement_broken",
        for_seconds=30 * _MINUTE,
    ),
    Rule(
        name="Rs3gwRebuildWithheld",
        title="Lost copies are not rebuilt",
        measure="rebuild_withheld",
        for_seconds=30 * _MINUTE,
    ),
    Rule(name="Rs3gwQuarantine", title="Objects in quarantine", measure="quarantined"),
    Rule(
        name="Rs3gwTombstonesHeld",
        title="Records of deletes are not cleaned up",
        measure="tombstones_held",
        for_seconds=float(DAY_SECONDS),
        severity=Severity.INFO,
        repeat_seconds=7.0 * DAY_SECONDS,
    ),
    Rule(
        name="Rs3gwScrubLate",
        title="The check of stored data is overdue",
        measure="scrub_age",
        threshold=30.0 * DAY_SECONDS,
        clears_at=30.0 * DAY_SECONDS,
        for_seconds=_HOUR,
        severity=Severity.INFO,
        repeat_seconds=7.0 * DAY_SECONDS,
    ),
    Rule(
        name="Rs3gwDiskFull",
        title="A disk is nearly full",
        measure="disk_used",
        threshold=90.0,
        clears_at=85.0,
        severity=Severity.CRITICAL,
        repeat_seconds=4 * _HOUR,
    ),
    Rule(
        name="Rs3gwChannelFails",
        title="Alerts cannot be sent",
        measure="channel_fails",
        for_seconds=_MINUTE,
    ),
    Rule(
        name="Rs3gwQuotaLow",
        title="A quota is nearly used up",
        measure="quota_used",
        threshold=80.0,
        clears_at=78.0,
    ),
    Rule(
        name="Rs3gwQuotaFull",
        title="A quota is used up",
        measure="quota_used",
        threshold=95.0,
        clears_at=93.0,
        severity=Severity.CRITICAL,
    ),
)
