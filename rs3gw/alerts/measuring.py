"""Reads the values of alert rules from the findings, and stores their recent history."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

from django.db import transaction
from django.db.models import Q

from replication.regions.sync_status import region_watch
from replication.regions.sync_status.core.region_contact import ContactState
from rs3gw.alerts import channel_list
from rs3gw.alerts.core.alert_rules import Rule
from rs3gw.alerts.core.decisions import Key
from rs3gw.alerts.core.firing_periods import GAP_SECONDS, Span
from rs3gw.alerts.core.measures import MEASURES, round_down
from rs3gw.alerts.models import (
    ABOUT_CHARS_MAX,
    AlertRule,
    AlertStanding,
    Reading,
)
from rs3gw.common import identity
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.live_columns import LiveColumns
from rs3gw.common.prepared_query import prepared
from rs3gw.common.slots import Slot
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding
from rs3gw.conditions.core.finding_lists import values_at

RETENTION_SECONDS = 8 * 86_400
# This value grows by itself even if all is well, so it is stored only at the thresholds of rules.
AGE_MEASURE = declared.SCRUB_AGE.id
MEASURES_IN_MEMORY = frozenset(
    one.id
    for one in (
        declared.TASK_HANGS,
        declared.TASK_FAILS,
        declared.TASK_NOT_RUNNING,
        declared.WRITES_FAIL,
    )
)
AGE_STEP_SECONDS = 3600
# All findings, and those that need no database.
current_findings: Slot[[], Iterable[Finding]] = Slot()
findings_in_memory: Slot[[], Iterable[Finding]] = Slot()
# Asks the member of this name; False if it does not answer.
is_worker_down: Slot[[str], bool] = Slot()
_current_readings = cached_while_quiet(prepared(Reading.objects.filter(is_current=True)))
_LIVE = LiveColumns(Reading, "until", subject=["measure", "about"])


def measure_all() -> dict[Key, float]:
    """Return all values that are not 0, as they are now."""
    return _values_of(current_findings()) | dict.fromkeys(_regions_believed_lost(), 1.0)


def measure_in_memory() -> dict[Key, float]:
    """Return the values of `MEASURES_IN_MEMORY` that are not 0."""
    return _values_of(findings_in_memory())


def _values_of(findings: Iterable[Finding]) -> dict[Key, float]:
    values = values_at(identity.load().node_id, (one for one in findings if one.id in MEASURES))
    values = {key: round_down(MEASURES[key[0]], value) for key, value in values.items()}
    return {key: value for key, value in values.items() if value}


def _regions_believed_lost() -> list[Key]:
    """A node that has just started believes an alert that still fires, until it has probed."""
    lost, contacts = declared.REGION_LOST, region_watch.contacts()
    unknown = [name for name, one in contacts.items() if one.state is ContactState.UNKNOWN]
    if not unknown:
        return []
    own_rules = AlertRule.objects.filter(measure=lost.id).values_list("name", flat=True)
    rules = [lost.alerts[0].name, *own_rules]
    firing = AlertStanding.objects.filter(rule__in=rules, node="", about__in=unknown, ended_at=0)
    return [(lost.id, name) for name in firing.values_list("about", flat=True)]


def failing_channels() -> set[str]:
    """Return the channels that did not accept a message, or that lack a mail server."""
    return channel_list.failing_names()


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
