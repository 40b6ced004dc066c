"""The status of each target, for the admin, the REST API, metrics and alerts."""

from collections.abc import Iterator
from dataclasses import dataclass

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

from rs3gw.common import clock, hlc
from rs3gw.common.prepared_query import prepared
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding
from rs3gw.notifications import queue
from rs3gw.notifications.core.event_filters import parse_rules
from rs3gw.notifications.core.target_settings import kind_from_url
from rs3gw.notifications.models import NotificationTarget
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES

DROP_ALERT_SECONDS = 3600
LATE_SECONDS = 60
METRIC_LABELS = ("target",)
_all_targets = prepared(NotificationTarget.objects.all())


@dataclass(frozen=True, slots=True, kw_only=True)
class TargetStatus:
    """A notification target and its queue on the node that answers."""

    name: str
    arn: str
    kind: str
    endpoint: str
    topic: str
    exchange: str
    message_format: str
    has_token: bool
    accounts: list[str]
    is_enabled: bool
    retention_days: int
    queue_limit: int
    buckets: list[str]
    state: str
    error: str
    waiting: int
    lag_seconds: float
    delivered: int
    dropped: int
    recovered: int
    sent_early: int


def _buckets_by_target() -> dict[str, list[tuple[str, str]]]:
    """Return the name and owner of the buckets that have a rule for each target."""
    found: dict[str, list[tuple[str, str]]] = {}
    buckets = Bucket.objects.filter(state__in=SERVED_STATES).exclude(notification="")
    for name, owner, setting in buckets.values_list("name", "owner", "notification"):
        for target in {rule.target for rule in parse_rules(setting)}:
            found.setdefault(target, []).append((name, owner))
    return found


def target_status(target: NotificationTarget) -> TargetStatus:
    return _status(target, _buckets_by_target().get(target.name, []))


def _status(target: NotificationTarget, buckets: list[tuple[str, str]]) -> TargetStatus:
    rows = queue.pending_rows(target.name)
    oldest = rows.order_by("hlc").values_list("hlc", flat=True).first()
    lag_seconds = max(0, clock.now_ms() - hlc.physical_ms(oldest)) / 1000 if oldest else 0.0
    error = target.error if oldest else ""
    state = "failing" if error else "late" if lag_seconds > LATE_SECONDS else "ok"
    return TargetStatus(
        **target.to_fields(),
        name=target.name,
        arn=target.arn,
        kind=kind_from_url(target.endpoint),
        has_token=bool(target.sealed_token),
        buckets=[name for name, owner in buckets if target.allows(owner)],
        state=state if target.is_enabled else "paused",
        error=error,
        waiting=0 if oldest is None else rows.count(),
        lag_seconds=lag_seconds,
        delivered=sum(
            done["frontier"] + sum(high - low + 1 for low, high in done["islands"])
            for done in queue.done_ranges(target.name).values()
        ),
        dropped=target.dropped,
        recovered=target.recovered,
        sent_early=target.sent_early,
    )


def all_target_statuses() -> list[TargetStatus]:
    targets = _all_targets()
    buckets = _buckets_by_target() if targets else {}
    return [_status(target, buckets.get(target.name, [])) for target in targets]


def readings() -> Iterator[Finding]:
    """Yield the values that alert rules watch."""
    for target in _all_targets():
        state, name = target_status(target), target.name
        yield declared.NOTIFICATION_FAILS.reading(bool(state.error), about=name)
        yield declared.NOTIFICATION_LAG.reading(state.lag_seconds, about=name)
        if clock.now() < target.dropped_at + DROP_ALERT_SECONDS:
            yield declared.NOTIFICATION_DROPS.reading(about=name)


def metrics() -> Iterator[Metric]:
    states = all_target_statuses()
    for name, text, field in (
        (
            "rs3gw_notifications_waiting",
            "Events that wait for a target. Each node has a copy: take the maximum, not the sum.",
            "waiting",
        ),
        ("rs3gw_notifications_lag_seconds", "Age of the oldest waiting event.", "lag_seconds"),
        ("rs3gw_notifications_failing", "1 while a target does not accept events.", "error"),
        (
            "rs3gw_notifications_delivered_total",
            "Events that the region delivered, or that a person skipped.",
            "delivered",
        ),
        (
            "rs3gw_notifications_dropped_total",
            "Events that this node dropped at the limits of the queue, or could not recover.",
            "dropped",
        ),
        (
            "rs3gw_notifications_recovered_total",
            "Events that this node queued late, because their rule reached it after the write.",
            "recovered",
        ),
        (
            "rs3gw_notifications_sent_early_total",
            "Events sent although a member that was up could not serve the object yet.",
            "sent_early",
        ),
    ):
        family = CounterMetricFamily if name.endswith("_total") else GaugeMetricFamily
        metric = family(name, text, labels=METRIC_LABELS)
        for one in states:
            metric.add_metric(
                [one.name], bool(one.error) if field == "error" else getattr(one, field)
            )
        yield metric
