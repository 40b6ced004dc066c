"""Decides which alerts begin and end, and which notifications are due."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from rs3gw.alerts.core.alert_rules import Rule
from rs3gw.alerts.core.episodes import Span, episodes

Key = tuple[str, str]


class Notification(StrEnum):
    FIRES = "fires"
    STILL_FIRES = "still_fires"
    RESOLVED = "resolved"


@dataclass(frozen=True, slots=True, kw_only=True)
class Standing:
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
class Step:
    """A change of an alert, and the notification that is due because of it, if any."""

    standing: Standing
    notification: Notification | None = None
    notified_before: float = 0.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Facts:
    """The input of a decision.

    Attributes:
        reports_for_region: Whether this node reports what concerns the whole region.
        with_channels: Names of rules that have a channel.
        spans: Measured values of all that may fire or end.
    """

    node: str
    nodes: Collection[str]
    reports_for_region: bool
    rules: Sequence[Rule]
    with_channels: Collection[str]
    spans: Mapping[Key, Sequence[Span]]
    standings: Sequence[Standing]


def decide(facts: Facts, now: float) -> list[Step]:
    """Return the changes of alerts that are due now.

    Each node decides about its own alerts. One node decides about those of the region, and of nodes
    that were removed.
    """
    firing = {(s.rule, s.node, s.about): s for s in facts.standings if s.fires}
    steps = []
    for rule in facts.rules:
        node = "" if rule.watched.is_of_region else facts.node
        if not rule.is_enabled or not (node or facts.reports_for_region):
            continue
        measured = {about for measure, about in facts.spans if measure == rule.measure}
        alerting = {about for name, where, about in firing if (name, where) == (rule.name, node)}
        for about in sorted(measured | alerting):
            spans = facts.spans.get((rule.measure, about), ())
            quiet = Standing(rule=rule.name, node=node, about=about, since=now, ended_at=now)
            was = firing.get((rule.name, node, about), quiet)
            step = _next_step(rule, spans, was, now, may_notify=rule.name in facts.with_channels)
            if step is not None:
                steps.append(step)
    return [*steps, *_orphans(facts, firing.values(), now)]


def _next_step(
    rule: Rule, spans: Sequence[Span], was: Standing, now: float, *, may_notify: bool
) -> Step | None:
    periods = episodes(rule, spans, now, firing_since=was.since if was.fires else None)
    may_notify = may_notify and now >= rule.muted_until
    if not periods or periods[-1].ended_at is not None:
        if not was.fires:
            return None
        notification = Notification.RESOLVED if may_notify and was.told_at else None
        return Step(replace(was, ended_at=now), notification, was.told_at)
    standing = replace(was, since=periods[-1].since, ended_at=0.0, value=spans[-1].value)
    notification = _due(rule, standing, now) if may_notify else None
    if notification is not None:
        return Step(replace(standing, told_at=now), notification, standing.told_at)
    return None if was.fires else Step(standing)


def _due(rule: Rule, standing: Standing, now: float) -> Notification | None:
    if not standing.told_at:
        return Notification.FIRES
    is_due = rule.repeat_seconds and now - standing.told_at >= rule.repeat_seconds
    return Notification.STILL_FIRES if is_due else None


def _orphans(facts: Facts, firing: Collection[Standing], now: float) -> Iterator[Step]:
    """End alerts that nobody decides about any more, without a notification.

    Their node was removed, or their rule was disabled, or it now watches the region instead of each
    node or the other way round.
    """
    watched = {(rule.name, rule.watched.is_of_region) for rule in facts.rules if rule.is_enabled}
    for standing in firing:
        is_gone = bool(standing.node) and standing.node not in facts.nodes
        is_responsible = standing.node == facts.node or (
            facts.reports_for_region and (is_gone or not standing.node)
        )
        if is_responsible and (is_gone or (standing.rule, not standing.node) not in watched):
            yield Step(replace(standing, ended_at=now))
