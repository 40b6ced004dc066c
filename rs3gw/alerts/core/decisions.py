"""Decides which alerts begin and end, and which notifications are due."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from rs3gw.alerts.core.alert_rules import Rule
from rs3gw.alerts.core.firing_periods import Span, firing_episodes

Key = tuple[str, str]


class Notification(StrEnum):
    FIRES = "fires"
    STILL_FIRES = "still_fires"
    RESOLVED = "resolved"


@dataclass(frozen=True, slots=True, kw_only=True)
class AlertState:
    """An alert that fires or fired, as all nodes of the region know it.

    Attributes:
        node: The node that reports it; "" if it concerns the whole region.
        about: The node, region or rule that was measured; "" for none.
        told_at: When people were last notified; 0 for never.
        ended_at: 0 while it fires.
    """

    rule: str
    node: str = ""
    about: str = ""
    value: float = 0.0
    since: float
    told_at: float = 0.0
    ended_at: float = 0.0

    @property
    def fires(self) -> bool:
        return not self.ended_at


@dataclass(frozen=True, slots=True)
class Transition:
    """A change of an alert, and the notification that is due because of it, if any."""

    state: AlertState
    notification: Notification | None = None
    notified_before: float = 0.0


@dataclass(frozen=True, slots=True, kw_only=True)
class EvaluationInput:
    """The input of a rule evaluation.

    Attributes:
        reports_for_region: Whether this node reports region-wide alerts.
        with_channels: Names of rules that have a channel.
        spans: Measured values of the alerts that may fire or end.
    """

    node: str
    nodes: Collection[str]
    reports_for_region: bool
    rules: Sequence[Rule]
    with_channels: Collection[str]
    spans: Mapping[Key, Sequence[Span]]
    states: Sequence[AlertState]


def evaluate_rules(facts: EvaluationInput, now: float) -> list[Transition]:
    """Return the changes of alerts that are due now.

    Each node evaluates its own alerts. One node evaluates those of the region, and of nodes
    that were removed.
    """
    firing = {(s.rule, s.node, s.about): s for s in facts.states if s.fires}
    steps = []
    for rule in facts.rules:
        node = "" if rule.measure_spec.is_of_region else facts.node
        if not rule.is_enabled or not (node or facts.reports_for_region):
            continue
        measured = {about for measure, about in facts.spans if measure == rule.measure}
        alerting = {about for name, where, about in firing if (name, where) == (rule.name, node)}
        for about in sorted(measured | alerting):
            spans = facts.spans.get((rule.measure, about), ())
            quiet = AlertState(rule=rule.name, node=node, about=about, since=now, ended_at=now)
            previous = firing.get((rule.name, node, about), quiet)
            step = _next_transition(
                rule, spans, previous, now, may_notify=rule.name in facts.with_channels
            )
            if step is not None:
                steps.append(step)
    return [*steps, *_end_orphaned_alerts(facts, firing.values(), now)]


def _next_transition(
    rule: Rule, spans: Sequence[Span], previous: AlertState, now: float, *, may_notify: bool
) -> Transition | None:
    periods = firing_episodes(
        rule, spans, now, firing_since=previous.since if previous.fires else None
    )
    may_notify = may_notify and now >= rule.muted_until
    if not periods or periods[-1].ended_at is not None:
        if not previous.fires:
            return None
        notification = Notification.RESOLVED if may_notify and previous.told_at else None
        return Transition(replace(previous, ended_at=now), notification, previous.told_at)
    state = replace(previous, since=periods[-1].since, ended_at=0.0, value=spans[-1].value)
    notification = _due_notification(rule, state, now) if may_notify else None
    if notification is not None:
        return Transition(replace(state, told_at=now), notification, state.told_at)
    return None if previous.fires else Transition(state)


def _due_notification(rule: Rule, state: AlertState, now: float) -> Notification | None:
    if not state.told_at:
        return Notification.FIRES
    is_due = rule.repeat_seconds and now - state.told_at >= rule.repeat_seconds
    return Notification.STILL_FIRES if is_due else None


def _end_orphaned_alerts(
    facts: EvaluationInput, firing: Collection[AlertState], now: float
) -> Iterator[Transition]:
    """End alerts that no node evaluates any more, without a notification.

    Their node was removed, or their rule was disabled, or it now watches the region instead of each
    node or the other way round.
    """
    watched = {
        (rule.name, rule.measure_spec.is_of_region) for rule in facts.rules if rule.is_enabled
    }
    for state in firing:
        is_gone = bool(state.node) and state.node not in facts.nodes
        is_responsible = state.node == facts.node or (
            facts.reports_for_region and (is_gone or not state.node)
        )
        if is_responsible and (is_gone or (state.rule, not state.node) not in watched):
            yield Transition(replace(state, ended_at=now))
