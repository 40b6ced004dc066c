"""Alerts, rules and channels with their present state."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from django.db.models import Max

from replication.log.status import link_samples
from rs3gw.alerts import alert_causes, channel_list, last_deliveries, measuring
from rs3gw.alerts.core.alert_message import alert_text
from rs3gw.alerts.core.alert_rules import DEFAULTS, Rule, make_rule
from rs3gw.alerts.core.channel_choice import Channel, channels_for_rule
from rs3gw.alerts.core.decisions import AlertState
from rs3gw.alerts.core.firing_periods import firing_episodes
from rs3gw.alerts.core.measures import MEASURES
from rs3gw.alerts.errors import NoSuchAlert
from rs3gw.alerts.models import (
    AlertChannel,
    AlertMessage,
    AlertRule,
    AlertStanding,
    MessageState,
)
from rs3gw.common import clock, identity
from rs3gw.common.background_tasks import status_socket
from rs3gw.common.prepared_query import prepared
from rs3gw.common.units import format_duration
from rs3gw.conditions.core.condition import TONES, format_value

SAMPLE_AGE_MAX = timedelta(minutes=3)
WORKER_CHECK_SECONDS = 0.3
ENDED_SHOWN = 10
SHOWN_SECONDS = 7 * 86_400
DEFAULT_NAMES = frozenset(rule.name for rule in DEFAULTS)
_rule_rows = prepared(AlertRule.objects.all())
_firing_rows = prepared(AlertStanding.objects.filter(ended_at=0))
channels = prepared(AlertChannel.objects.all())


@dataclass(frozen=True, slots=True, kw_only=True)
class Alert:
    """An alert that fires or fired, with its rule."""

    rule: Rule
    state: AlertState

    @property
    def text(self) -> str:
        failure = alert_causes.failure_of(self.rule.measure, self.state.about)
        drive = alert_causes.drive_of(self.rule.measure, self.state)
        return alert_text(self.rule, self.state, failure.cause if self.state.fires else "", drive)

    @property
    def tone(self) -> str:
        return TONES[self.rule.severity]

    @property
    def since(self) -> datetime:
        return _to_datetime(self.state.since)

    @property
    def ended_at(self) -> datetime:
        return _to_datetime(self.state.ended_at)

    @property
    def is_muted(self) -> bool:
        return self.rule.muted_until > clock.now()


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleState:
    """A rule and its state on this node.

    Attributes:
        value: Highest value now, measured of `about`.
        firing: Number of its alerts in the whole region.
        fired_at: When its last alert in the region began.
        is_own: Whether it is not built in.
        is_changed: Whether it differs from its default.
    """

    rule: Rule
    value: float
    about: str
    firing: int
    fired_at: datetime | None
    is_own: bool
    is_changed: bool

    @property
    def fired(self) -> int:
        """Return how often the rule, as it is now, would have fired here in seven days."""
        return len(simulate_firing_periods(self.rule))

    @property
    def value_text(self) -> str:
        return format_value(self.rule.measure_spec.unit, self.value)

    @property
    def muted_until(self) -> datetime | None:
        until = self.rule.muted_until
        return _to_datetime(until) if until > clock.now() else None

    @property
    def state(self) -> tuple[str, str]:
        """Return the state's label and tone."""
        if not self.rule.is_enabled:
            return "Off", "off"
        if self.firing:
            return "Fires", TONES[self.rule.severity]
        return ("High", "info") if self.value > self.rule.threshold else ("Quiet", "ok")


@dataclass(frozen=True, slots=True, kw_only=True)
class ChannelState:
    """A channel, and whether this node can use it."""

    channel: Channel
    sent_at: datetime | None
    waiting: int
    given_up: int
    error: str
    has_delivered: bool

    @property
    def state(self) -> tuple[str, str]:
        """Return the state's label and tone."""
        if not self.channel.is_enabled:
            return "Off", "off"
        if self.channel.same_as:
            return f"Same as {self.channel.same_as}", "off"
        if self.error:
            return "Fails", "bad"
        return ("Works", "ok") if self.has_delivered else ("Not tested yet", "warn")


@dataclass(frozen=True, slots=True)
class Period:
    """A period in which a rule would have fired."""

    about: str
    since: datetime
    ended_at: datetime | None  # None if the rule would still fire.

    @property
    def duration(self) -> str:
        ended_at = self.ended_at or _to_datetime(clock.now())
        return format_duration((ended_at - self.since).total_seconds())


def rules() -> list[Rule]:
    """Return the built-in rules, as they were changed, then all others."""
    changed = {rule.name: rule for rule in stored_rules()}
    return list(({rule.name: rule for rule in DEFAULTS} | changed).values())


def stored_rules() -> list[Rule]:
    """Return the rules that have a row, except those of a later release's measures."""
    return [
        make_rule(row.name, {name: getattr(row, name) for name in Rule.__dataclass_fields__})
        for row in _rule_rows()
        if row.measure in MEASURES
    ]


def get_rule(name: str) -> Rule:
    for rule in rules():
        if rule.name == name:
            return rule
    raise NoSuchAlert(f"There is no rule {name!r}.")


def get_channel(name: str) -> AlertChannel:
    channel = AlertChannel.objects.filter(name=name).first()
    if channel is None:
        raise NoSuchAlert(f"There is no channel {name!r}.")
    return channel


def firing_states() -> list[AlertState]:
    return [row.to_alert_state() for row in _firing_rows()]


def firing_count() -> int:
    return AlertStanding.objects.filter(ended_at=0).count()


def firing_alerts(known: Sequence[Rule] | None = None) -> list[Alert]:
    """Return the alerts that fire in the region, the most severe first."""
    alerts = _join_states_with_rules(firing_states(), rules() if known is None else known)
    values, measured_here = (
        measuring.current_values() if alerts else {},
        ("", identity.load().node_id),
    )
    for index, alert in enumerate(alerts):
        value = values.get((alert.rule.measure, alert.state.about))
        if value and alert.state.node in measured_here:
            alerts[index] = replace(alert, state=replace(alert.state, value=value))
    order = list(TONES)
    return sorted(alerts, key=lambda alert: (order.index(alert.rule.severity), alert.state.since))


def ended_alerts(known: Sequence[Rule]) -> list[Alert]:
    since = clock.now() - SHOWN_SECONDS
    rows = AlertStanding.objects.filter(ended_at__gt=since).order_by("-ended_at")[:ENDED_SHOWN]
    return _join_states_with_rules([row.to_alert_state() for row in rows], known)


def _join_states_with_rules(alerts: Sequence[AlertState], known: Sequence[Rule]) -> list[Alert]:
    by_name = {rule.name: rule for rule in known}
    return [
        Alert(rule=by_name[state.rule], state=state) for state in alerts if state.rule in by_name
    ]


def rule_states(known: Sequence[Rule], alerts: Sequence[Alert]) -> list[RuleState]:
    values = measuring.current_values()
    began = dict(AlertStanding.objects.values_list("rule").annotate(Max("since")))
    changed = set(AlertRule.objects.values_list("name", flat=True))
    result = []
    for rule in known:
        by_about = {about: value for (name, about), value in values.items() if name == rule.measure}
        worst = max(by_about, key=lambda about: by_about[about], default="")
        state = RuleState(
            rule=rule,
            value=by_about.get(worst, 0.0),
            about=worst,
            firing=sum(alert.rule.name == rule.name for alert in alerts),
            fired_at=_to_datetime(began[rule.name]) if rule.name in began else None,
            is_own=rule.name not in DEFAULT_NAMES,
            is_changed=rule.name in changed,
        )
        result.append(state)
    return sorted(result, key=lambda state: not (state.firing and state.rule.is_enabled))


def simulate_firing_periods(rule: Rule) -> list[Period]:
    """Return when a rule would have fired on this node in seven days, the latest first."""
    now = clock.now()
    periods = [
        Period(about, _to_datetime(one.since), _to_datetime(one.ended_at) if one.ended_at else None)
        for (_, about), spans in measuring.load_reading_history(
            [rule.measure], since=now - SHOWN_SECONDS
        ).items()
        for one in firing_episodes(rule, spans, now)
    ]
    return sorted(periods, key=lambda period: period.since, reverse=True)


def channel_states() -> list[ChannelState]:
    recent = AlertMessage.objects.filter(created_at__gt=clock.now() - SHOWN_SECONDS)
    rows = list(recent.defer("document").order_by("pk"))
    return [
        _channel_state(c, [row for row in rows if row.channel == c.name])
        for c in channel_list.all_channels()
    ]


def _channel_state(channel: Channel, messages: Sequence[AlertMessage]) -> ChannelState:
    waiting = [row for row in messages if row.state == MessageState.WAITING]
    sent = [row.settled_at for row in messages if row.state == MessageState.SENT]
    result = last_deliveries.error_of(channel)
    return ChannelState(
        channel=channel,
        sent_at=_to_datetime(max(sent)) if sent else None,
        waiting=len(waiting),
        given_up=sum(row.state == MessageState.GIVEN_UP for row in messages),
        error=next(
            (row.last_error for row in waiting if row.last_error), channel.problem or result or ""
        ),
        has_delivered=result == "",
    )


def rules_by_reach() -> tuple[list[Rule], list[Rule]]:
    """Return the enabled rules that notify a channel which is known to work, and the others."""
    working = [one.channel for one in channel_states() if one.has_delivered and not one.error]
    lenders = {channel.region for channel in working}
    enabled = [rule for rule in rules() if rule.is_enabled]
    heard = [rule for rule in enabled if channels_for_rule(rule, working, lenders)]
    return heard, [rule for rule in enabled if rule not in heard]


def has_recent_measurements() -> bool:
    """Return whether this node's worker has measured lately, or has just started."""
    sample = link_samples.last_sample()
    if sample is None:
        return status_socket.is_role_running(status_socket.Role.SCHEDULER, WORKER_CHECK_SECONDS)
    return clock.utcnow() - sample.at <= SAMPLE_AGE_MAX


def _to_datetime(seconds: float) -> datetime:
    return clock.from_ms(int(seconds * 1000))
