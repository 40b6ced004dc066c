"""A condition is a thing that can be wrong; a finding says that it holds now."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from enum import StrEnum

from rs3gw.common.units import format_duration
from rs3gw.common.web.buttons import Button

DAY_SECONDS = 86_400
# The level of each tone, the worst first.
LEVELS = {"bad": "critical", "warn": "warning", "info": "ok", "ok": "ok"}
TONES_WORST_FIRST = tuple(LEVELS)
PROBLEM_TONES = ("bad", "warn")


class Unit(StrEnum):
    COUNT = "count"
    SECONDS = "seconds"
    PERCENT = "percent"
    STATE = "state"


class Severity(StrEnum):
    """Urgency of an alert: act now, today, or some time."""

    CRITICAL = "critical"
    WARNING = "warning"
    INFO = "info"


TONES = {Severity.CRITICAL: "bad", Severity.WARNING: "warn", Severity.INFO: "info"}


class Subject(StrEnum):
    """What the findings of a condition name, apart from the node that has found them."""

    NODE = "node"
    REGION = "region"
    DESTINATION = "node or region"
    NONE = ""
    DISK = "disk"
    RULE = "rule"
    JOB = "job"
    TASK = "task"
    QUOTA = "bucket or team"
    STORAGE_CLASS = "storage class"
    TARGET = "notification target"
    CHANNEL = "channel"
    BACKUP = "backup schedule"


@dataclass(frozen=True, slots=True)
class Alert:
    """The defaults of a built-in alert rule. A released name never changes."""

    name: str
    title: str
    severity: Severity = Severity.WARNING
    _: KW_ONLY
    for_seconds: float = 300.0
    threshold: float = 0.0
    clears_at: float = 0.0
    repeat_seconds: float | None = None  # By default, it depends on the severity.


@dataclass(frozen=True, slots=True, kw_only=True)
class Condition:
    """A thing that can be wrong. Its value is 0 if all is well, and higher the worse it is.

    Attributes:
        id: Its name in REST, metrics and alert rules. A released one never changes.
        tone: The worst tone of its findings.
        sentence: What is wrong, with `{node}`, `{about}` and `{value}`.
        advice: What to do.
        title: What the value means, if the title of the first alert does not say so.
        is_of_region: Whether one node alerts for all; otherwise each one that finds it.
        waits_for_alert: Whether some values make no finding until an alert fires for them.
        stops_sync: Whether the region that it names is not in sync.
        changes_with_time: Whether it is read from the database, but can end without a commit.
        why_no_alert: Needed for a warning without `alerts`.
    """

    id: str
    tone: str
    sentence: str
    advice: str
    title: str = ""
    subject: Subject = Subject.NONE
    unit: Unit = Unit.STATE
    is_of_region: bool = False
    waits_for_alert: bool = False
    stops_sync: bool = False
    changes_with_time: bool = False
    alerts: Sequence[Alert] = ()
    why_no_alert: str = ""

    def __post_init__(self) -> None:
        is_explained = self.alerts or self.why_no_alert or self.tone not in PROBLEM_TONES
        assert is_explained, f"Give {self.id} an alert, or say in why_no_alert why it has none."

    @property
    def label(self) -> str:
        return self.title or self.alerts[0].title

    @property
    def is_about_peer(self) -> bool:
        return self.subject in (Subject.NODE, Subject.REGION, Subject.DESTINATION)

    def describe(self, *, node: str, about: str, value: float) -> str:
        return self.sentence.format(node=node, about=about, value=format_value(self.unit, value))

    def tone_at(self, value: float) -> str:
        """Return the tone of the worst built-in alert whose threshold a value has reached."""
        tones = [TONES[alert.severity] for alert in self.alerts if value >= alert.threshold]
        return min(tones, key=TONES_WORST_FIRST.index, default="ok")

    def finding(  # noqa: PLR0913  (all are optional)
        self,
        headline: str = "",
        detail: str = "",
        buttons: Sequence[Button] = (),
        *,
        about: str | Iterable[str] = "",
        value: float = 1.0,
        advice: str | None = None,
        tone: str = "",
    ) -> Finding:
        """Return a finding for the overview; `detail` has the facts that precede the advice.

        `headline`, `advice` and `tone` replace the declared ones where the case is better known.
        """
        allowed = TONES_WORST_FIRST[TONES_WORST_FIRST.index(self.tone) :]
        assert not tone or tone in allowed, f"Declare {self.id} with the tone {tone}."
        return Finding(
            condition=self,
            values=dict.fromkeys([about] if isinstance(about, str) else about, float(value)),
            tone=tone or self.tone,
            headline=headline,
            detail=f"{detail} {self.advice if advice is None else advice}".strip(),
            buttons=buttons,
        )

    def reading(self, value: float = 1.0, *, about: str = "") -> Finding:
        """Return a value that alerts and metrics read, and that the overview does not list."""
        return Finding(condition=self, values={about: float(value)}, tone="ok")


@dataclass(frozen=True, slots=True, kw_only=True)
class Finding:
    """A condition that holds now. Make one with `Condition.finding` or `Condition.reading`.

    Attributes:
        values: The value for each subject; "" stands for none.
        buttons: The most useful one comes first.
        node: The node that has found it.
    """

    condition: Condition
    values: Mapping[str, float]
    tone: str
    headline: str = ""
    detail: str = ""
    buttons: Sequence[Button] = ()
    node: str = ""

    @property
    def id(self) -> str:
        return self.condition.id

    @property
    def level(self) -> str:
        return LEVELS[self.tone]

    @property
    def is_problem(self) -> bool:
        return self.tone in PROBLEM_TONES

    @property
    def subjects(self) -> list[str]:
        return [name for name in self.values if name]

    @property
    def value(self) -> float:
        return max(self.values.values(), default=0.0)

    def found_by(self, node: str) -> Finding:
        """Fill in the node and the declared sentence, where the finding has none of its own."""
        node, about = self.node or node, ", ".join(self.subjects)
        sentence = self.condition.describe(node=node, about=about, value=self.value)
        return replace(self, node=node, headline=self.headline or sentence)


def format_value(unit: Unit, value: float) -> str:
    if unit is Unit.SECONDS:
        return format_duration(value) if value else "0 s"
    if unit is Unit.PERCENT:
        return f"{value:.0f} %"
    if unit is Unit.STATE:
        return "yes" if value else "no"
    return f"{value:,.0f}"
