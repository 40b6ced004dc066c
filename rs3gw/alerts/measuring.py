"""Collects the measures of alert rules, and stores their recent history."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from pathlib import Path

from cryptography import x509
from django.conf import settings
from django.db import transaction
from django.db.models import Q

from cluster import certificates
from cluster import selectors as cluster
from cluster.core.node import NodeState
from cluster.services import disk_space
from replication.log.status import failures, link_samples, selectors
from replication.models import DestinationKind, LinkState, StorageClass
from replication.regions.failover import drills
from replication.regions.sync_status import region_watch
from replication.regions.sync_status.core.region_contact import ContactState
from replication.repair.healing import body_health
from replication.repair.healing.disk_reports import has_failed
from rs3gw.alerts import mail
from rs3gw.alerts.core.alert_rules import REGION_LOST_RULE, Rule
from rs3gw.alerts.core.decisions import Key
from rs3gw.alerts.core.firing_periods import GAP_SECONDS, Span
from rs3gw.alerts.core.measures import MEASURES, Unit, round_down
from rs3gw.alerts.models import (
    ABOUT_CHARS_MAX,
    AlertChannel,
    AlertMessage,
    AlertRule,
    AlertStanding,
    ChannelKind,
    MessageState,
    Reading,
)
from rs3gw.common import clock, unchanged_files
from rs3gw.common.background_tasks import task_states
from rs3gw.common.background_tasks.task_states import TaskState
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.live_columns import LiveColumns
from rs3gw.common.prepared_query import prepared
from rs3gw.common.slots import Slot
from rs3gw.storage import quota_usage
from rs3gw.storage.core.disk_states import DiskState, DiskUse
from rs3gw.storage.disks import disk_list

RETENTION_SECONDS = 8 * 86_400
EVENTS_READ_MAX = 10_000
# This value grows by itself even if all is well, so it is stored only at the thresholds of rules.
AGE_MEASURE = "scrub_age"
AGE_STEP_SECONDS = 3600
CERTIFICATE_WARNING_SECONDS = 14 * 86_400
TASK_MEASURES: dict[str, str] = {
    TaskState.HANGING: "task_hangs",
    TaskState.FAILING: "task_fails",
    TaskState.LATE: "task_not_running",
    TaskState.STOPPED: "task_not_running",
}
notification_measures: Slot[[], Iterable[tuple[Key, float]]] = Slot()
# Asks the member of this name; False if it does not answer.
is_worker_down: Slot[[str], bool] = Slot()
_failing_classes = prepared(StorageClass.objects.exclude(problem="").values_list("name"))
_enabled_channels = prepared(AlertChannel.objects.filter(is_enabled=True))
_current_readings = cached_while_quiet(prepared(Reading.objects.filter(is_current=True)))
_last_scrub_at = cached_while_quiet(body_health.last_scrub_at)
_LIVE = LiveColumns(Reading, "until", subject=["measure", "about"])


def measure_all() -> dict[Key, float]:
    """Return all values that are not 0, as they are now."""
    values = _cached_database_values() | _measure_machine() | _measure_disks() | measure_tasks()
    values |= {("region_lost", name): 1.0 for name in _lost_regions()}
    values = {key: round_down(MEASURES[key[0]], value) for key, value in values.items()}
    return {key: value for key, value in values.items() if value}


def _measure_database() -> dict[Key, float]:
    down = {node.node_id for node in cluster.registered_members() if node.state == NodeState.FAILED}
    values = _measure_links(down) | _measure_node()
    for measure, names in (
        ("node_failed", down),
        ("node_evicted", failures.evicted_nodes()),
        (
            "drill_failed",
            [r for r, drill in drills.latest().items() if drill.state == drills.FAILED],
        ),
        ("class_fails", [name for (name,) in _failing_classes()]),
        ("channel_fails", failing_channels()),
    ):
        values |= {(measure, name): 1.0 for name in names}
    for quota in quota_usage.all_quotas():
        values["quota_used", f"The {quota.kind} {quota.name}"] = 100 * quota.used_ratio
    values.update(notification_measures())
    return values


def _are_lasting(values: Mapping[Key, float]) -> bool:
    """Return whether values change only with a commit: nothing waits, and nothing has failed."""
    units = {MEASURES[measure].unit for (measure, _), value in values.items() if value}
    return units <= {Unit.COUNT, Unit.PERCENT}


_cached_database_values = cached_while_quiet(_measure_database, is_lasting=_are_lasting)


def _lost_regions() -> list[str]:
    """Return the lost regions. A node that has just started believes an alert that still fires."""
    contacts = region_watch.contacts()
    lost = [name for name, one in contacts.items() if one.is_lost]
    if unknown := [name for name, one in contacts.items() if one.state is ContactState.UNKNOWN]:
        firing = AlertStanding.objects.filter(node="", about__in=unknown, ended_at=0)
        rules = [*AlertRule.objects.filter(measure="region_lost").values_list("name", flat=True)]
        lost += firing.filter(rule__in=[REGION_LOST_RULE, *rules]).values_list("about", flat=True)
    return lost


def _measure_disks() -> dict[Key, float]:
    values = {}
    for disk in disk_list.all_disks():
        if has_failed(disk):
            values["disk_failed", disk.path or disk.id] = 1.0
        elif disk.use == DiskUse.IN_USE and disk.state != DiskState.OK:
            values["disk_limited", disk.path] = 1.0
    return values


def _measure_links(down: Collection[str]) -> dict[Key, float]:
    """Return the problems of links. For a node that is down, its own alert is enough."""
    values: dict[Key, float] = defaultdict(float)
    for status in selectors.lanes_overview(events_read_max=EVENTS_READ_MAX):
        name = status.lane.destination
        values["parked", name] += status.parked
        if status.lane.destination_kind != DestinationKind.MEMBER or name not in down:
            values["oldest_waiting", name] = max(values["oldest_waiting", name], status.lag_seconds)
    for (kind, name, _), state in failures.breaker_states().items():
        if state != LinkState.CLOSED and not (kind == DestinationKind.MEMBER and name in down):
            values["left_alone", name] = 1.0
    for name, count in failures.lanes_needing_resync().items():
        values["lanes_given_up", name] = count
    for late in link_samples.rules_missing_rpo(link_samples.last_sample()):
        values["target_missed", late.rule] = late.waiting_seconds - late.target_seconds
    return values


def _measure_machine() -> dict[Key, float]:
    """Return the values that change without a commit."""
    scrubbed_at = _last_scrub_at()
    ends = (certificates.expiry_seconds(), https_certificate_expiry())
    values = {
        "certificate_ends": any(
            0 < end < clock.now() + CERTIFICATE_WARNING_SECONDS for end in ends
        ),
        "scrub_age": clock.now() - scrubbed_at if scrubbed_at else 0.0,
        "disk_used": 100.0 * disk_space.fullest_fraction(),
    }
    return {(name, ""): float(value) for name, value in values.items()}


def _measure_node() -> dict[Key, float]:
    bodies = body_health.summary()
    values = {
        "no_quorum": not cluster.is_quorum_available(),
        "held_deletes": failures.held_deletes(),
        "open_conflicts": failures.open_conflicts().count,
        "set_aside_writes": failures.set_aside_writes(),
        "bodies_lost": bodies.lost + bodies.damaged + bodies.damaged_entries,
        "placement_broken": len(bodies.violations),
        "rebuild_withheld": bool(bodies.withheld),
        "quarantined": failures.quarantined_count(),
        "tombstones_held": bool(failures.tombstone_retention_reason()),
    }
    return {(name, ""): float(value) for name, value in values.items()}


def measure_tasks() -> dict[Key, float]:
    """Return the problems of background tasks."""
    tasks = task_states.local_statuses()
    # The scheduler runs this, so it is not stopped; it has only failed to report.
    if task_states.is_scheduler_stopped(tasks):
        return {}
    return {
        (TASK_MEASURES[one.state], one.name): 1.0 for one in tasks if one.state in TASK_MEASURES
    }


def failing_channels() -> set[str]:
    """Return the channels that did not accept a message, or that lack a mail server."""
    channels = _enabled_channels()
    if not channels:
        return set()
    failed = AlertMessage.objects.filter(state=MessageState.WAITING).exclude(last_error="")
    failing = set(failed.values_list("channel", flat=True))
    return {
        channel.name
        for channel in channels
        if channel.name in failing
        or (channel.kind == ChannelKind.MAIL and not mail.is_configured())
    }


def https_certificate_expiry() -> float:
    """Return when RS3GW_TLS_CERT expires, in seconds since 1970; 0 if there is none to read."""
    if not settings.RS3GW_TLS_CERT:
        return 0.0
    try:
        certificate = x509.load_pem_x509_certificate(
            unchanged_files.read_bytes(Path(settings.RS3GW_TLS_CERT))
        )
    except (OSError, ValueError):
        return 0.0
    return certificate.not_valid_after_utc.timestamp()


def store_readings(values: Mapping[Key, float], now: float, rules: Sequence[Rule] = ()) -> None:
    """Record the present values; one that was stored and is missing now has become 0.

    A value that stays the same is only extended in memory.
    """
    stored = {(row.measure, row.about): row for row in _current_readings()}
    latest = {key: _LIVE.current(row, asks_others=False) for key, row in stored.items()}
    values = {(name, about[:ABOUT_CHARS_MAX]): value for (name, about), value in values.items()}
    changed = {key: values.get(key, 0.0) for key in stored | values}
    for key, row in stored.items():
        value, watching = changed[key], [rule for rule in rules if rule.measure == row.measure]
        if now - latest[key].until <= GAP_SECONDS and _continues(latest[key], value, watching):
            _LIVE.remember(row, until=now)
            del changed[key]
    if not changed:
        return
    with transaction.atomic():
        for key in changed.keys() & stored.keys():
            ended = Reading.objects.filter(pk=stored[key].pk)
            ended.update(is_current=False, until=latest[key].until)
        Reading.objects.bulk_create(
            Reading(
                measure=name, about=about, value=value, since=now, until=now, is_current=value > 0
            )
            for (name, about), value in changed.items()
        )
        Reading.objects.filter(until__lt=now - RETENTION_SECONDS, is_current=False).delete()


def _continues(row: Reading, value: float, rules: Sequence[Rule]) -> bool:
    """Return whether a value belongs to a stored reading."""
    if row.measure != AGE_MEASURE:
        return value == row.value
    limits = [limit for rule in rules for limit in (rule.threshold, rule.clears_at)]
    # A scrub that ends in the meantime makes the age fall.
    is_growing = value >= _last_value(row)
    return is_growing and not any(row.value <= limit < value for limit in limits)


def _last_value(row: Reading) -> float:
    """Return the value at the end of a reading; an age is stored as it was at the start."""
    if row.measure != AGE_MEASURE:
        return row.value
    return round_down(MEASURES[AGE_MEASURE], row.value + row.until - row.since)


def current_values() -> dict[Key, float]:
    """Return the latest values that are not 0."""
    return {
        (row.measure, row.about): _last_value(row) for row in _LIVE.all_current(_current_readings())
    }


def load_reading_history(measures: Collection[str], *, since: float) -> dict[Key, list[Span]]:
    """Return the values of some measures since a moment, the oldest first."""
    if not measures:
        return {}
    by_key: dict[Key, list[Span]] = {}
    for row in _readings_since(frozenset(measures), since // AGE_STEP_SECONDS * AGE_STEP_SECONDS):
        until = _LIVE.current(row).until if row.is_current else row.until
        if spans := [span for span in _spans_of(row, until) if span.until >= since]:
            by_key.setdefault((row.measure, row.about), []).extend(spans)
    return by_key


@cached_while_quiet
def _readings_since(measures: frozenset[str], since: float) -> list[Reading]:
    rows = Reading.objects.filter(Q(until__gte=since) | Q(is_current=True), measure__in=measures)
    return list(rows.order_by("since", "pk"))


def _spans_of(row: Reading, until: float) -> Iterator[Span]:
    """Yield a reading as one span, or an age as a span for each hour."""
    since, value = row.since, row.value
    while row.measure == AGE_MEASURE and since + AGE_STEP_SECONDS < until:
        yield Span(since, since + AGE_STEP_SECONDS, value)
        since, value = since + AGE_STEP_SECONDS, value + AGE_STEP_SECONDS
    yield Span(since, until, value)
