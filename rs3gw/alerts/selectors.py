"""Alerts, rules and channels with their present state."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from django.db.models import Max

from replication.log import link_history
from rs3gw.alerts import mail, measuring
from rs3gw.alerts.core.decisions import Standing
from rs3gw.alerts.core.episodes import Episode, episodes
from rs3gw.alerts.core.measures import written
from rs3gw.alerts.core.messages import sentence
from rs3gw.alerts.core.rules import DEFAULTS, TONES, Rule
from rs3gw.alerts.errors import NoSuchAlert
from rs3gw.alerts.measuring import FRESH
from rs3gw.alerts.models import (
    AlertChannel,
    AlertMessage,
    AlertRule,
    AlertStanding,
    MessageState,
)
from rs3gw.common import clock, identity
from rs3gw.common.prepared_query import prepared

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
    standing: Standing

    @property
    def text(self) -> str:
        return sentence(self.rule, self.standing)

    @property
    def tone(self) -> str:
        return TONES[self.rule.severity]

    @property
    def since(self) -> datetime:
        return clock.from_ms(int(self.standing.since * 1000))

    @property
    def ended_at(self) -> datetime:
        return clock.from_ms(int(self.standing.ended_at * 1000))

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
        return len(would_have_fired(self.rule))

    @property
    def value_text(self) -> str:
        return written(self.rule.watched.unit, self.value)

    @property
    def muted_until(self) -> datetime | None:
        until = self.rule.muted_until
        return clock.from_ms(int(until * 1000)) if until > clock.now() else None

    @property
    def state(self) -> tuple[str, str]:
        """Return a word for the state and its tone."""
        if not self.rule.is_enabled:
            return "Off", "off"
        if self.firing:
            return "Fires", TONES[self.rule.severity]
        return ("High", "info") if self.value > self.rule.threshold else ("Quiet", "ok")


@dataclass(frozen=True, slots=True, kw_only=True)
class ChannelState:
    """A channel, and whether this node can use it."""

    channel: AlertChannel
    sent_at: datetime | None
    waiting: int
    given_up: int
    error: str

    @property
    def state(self) -> tuple[str, str]:
        """Return a word for the state and its tone."""
        if not self.channel.is_enabled:
            return "Off", "off"
        if self.error:
            return "Fails", "bad"
        return ("Works", "ok") if self.sent_at else ("Not used yet", "off")


def rules() -> list[Rule]:
    """Return the built-in rules, as they were changed, then all others."""
    changed = {rule.name: rule for rule in changed_rules()}
    found = [changed.pop(rule.name, rule) for rule in DEFAULTS]
    return [*found, *changed.values()]


def changed_rules() -> list[Rule]:
    found = [row.to_rule() for row in _rule_rows()]
    return [rule for rule in found if rule is not None]


def rule_of(name: str) -> Rule:
    for rule in rules():
        if rule.name == name:
            return rule
    raise NoSuchAlert(f"There is no rule {name!r}.")


def channel_of(name: str) -> AlertChannel:
    found = AlertChannel.objects.filter(name=name).first()
    if found is None:
        raise NoSuchAlert(f"There is no channel {name!r}.")
    return found


def standings() -> list[Standing]:
    return [row.to_standing() for row in _firing_rows()]


def firing_count() -> int:
    return AlertStanding.objects.filter(ended_at=0).count()


def firing(known: Sequence[Rule] | None = None) -> list[Alert]:
    """Return the alerts that fire in the region, the most severe first."""
    found = _with_rules(standings(), rules() if known is None else known)
    values, own = measuring.current() if found else {}, ("", identity.load().node_id)
    for index, alert in enumerate(found):
        value = values.get((alert.rule.measure, alert.standing.about))
        if value and alert.standing.node in own:
            found[index] = replace(alert, standing=replace(alert.standing, value=value))
    order = list(TONES)
    return sorted(found, key=lambda alert: (order.index(alert.rule.severity), alert.standing.since))


def ended(known: Sequence[Rule]) -> list[Alert]:
    since = clock.now() - SHOWN_SECONDS
    rows = AlertStanding.objects.filter(ended_at__gt=since).order_by("-ended_at")[:ENDED_SHOWN]
    return _with_rules([row.to_standing() for row in rows], known)


def _with_rules(found: Sequence[Standing], known: Sequence[Rule]) -> list[Alert]:
    by_name = {rule.name: rule for rule in known}
    return [
        Alert(rule=by_name[standing.rule], standing=standing)
        for standing in found
        if standing.rule in by_name
    ]


def states(known: Sequence[Rule], alerts: Sequence[Alert]) -> list[RuleState]:
    values = measuring.current()
    began = dict(AlertStanding.objects.values_list("rule").annotate(Max("since")))
    changed = set(AlertRule.objects.values_list("name", flat=True))
    found = []
    for rule in known:
        own = {about: value for (name, about), value in values.items() if name == rule.measure}
        worst = max(own, key=lambda about: own[about], default="")
        state = RuleState(
            rule=rule,
            value=own.get(worst, 0.0),
            about=worst,
            firing=sum(alert.rule.name == rule.name for alert in alerts),
            fired_at=clock.from_ms(int(began[rule.name] * 1000)) if rule.name in began else None,
            is_own=rule.name not in DEFAULT_NAMES,
            is_changed=rule.name in changed,
        )
        found.append(state)
    return sorted(found, key=lambda state: not (state.firing and state.rule.is_enabled))


def would_have_fired(rule: Rule) -> list[tuple[str, Episode]]:
    now = clock.now()
    spans = measuring.spans([rule.measure], since=now - measuring.WEEK_SECONDS)
    found = [
        (about, episode)
        for (_, about), values in spans.items()
        for episode in episodes(rule, values, now)
    ]
    return sorted(found, key=lambda pair: -pair[1].since)


def listeners(rule: Rule, known: Sequence[AlertChannel]) -> list[AlertChannel]:
    return [
        channel
        for channel in known
        if channel.is_enabled and (not rule.channels or channel.name in rule.channels)
    ]


def channel_states() -> list[ChannelState]:
    messages: dict[str, list[AlertMessage]] = {}
    lately = AlertMessage.objects.filter(created_at__gt=clock.now() - SHOWN_SECONDS)
    for message in lately.defer("document").order_by("pk"):
        messages.setdefault(message.channel, []).append(message)
    return [_channel_state(channel, messages.get(channel.name, ())) for channel in channels()]


def _channel_state(channel: AlertChannel, messages: Sequence[AlertMessage]) -> ChannelState:
    waiting = [row for row in messages if row.state == MessageState.WAITING]
    sent = [row.settled_at for row in messages if row.state == MessageState.SENT]
    missing = mail.MISSING if channel.kind == "mail" and not mail.is_set_up() else ""
    return ChannelState(
        channel=channel,
        sent_at=clock.from_ms(int(max(sent) * 1000)) if sent else None,
        waiting=len(waiting),
        given_up=sum(row.state == MessageState.GIVEN_UP for row in messages),
        error=next((row.last_error for row in waiting if row.last_error), missing),
    )


def is_watching() -> bool:
    """Return whether this node's worker has measured lately."""
    sample = link_history.last_sample()
    return sample is not None and clock.utcnow() - sample.at <= FRESH
