"""The overview's level, its findings and its facts about other regions, as Prometheus metrics."""

from collections.abc import Iterator
from datetime import datetime

from prometheus_client.core import GaugeMetricFamily, Metric

from replication.regions.sync_status.core.region_contact import ContactState
from replication.repair.core.may_fail_answer import MayFail
from replication.repair.protection import region_answers
from replication.repair.protection.protection_status import Protection
from rs3gw.conditions.findings.assessment import Assessment, assess
from rs3gw.usage import room_left

LEVEL_VALUES = {"ok": 0, "warning": 1, "critical": 2}


def collect() -> Iterator[Metric]:
    room = room_left.current()
    state = assess()
    yield GaugeMetricFamily(
        "rs3gw_overview_level",
        "Level of the overview: 0 ok, 1 warning, 2 critical.",
        value=LEVEL_VALUES[state.level],
    )
    yield GaugeMetricFamily(
        "rs3gw_overview_age_seconds",
        "Age of the oldest information that the overview's level rests on.",
        value=state.age_seconds,
    )
    yield GaugeMetricFamily(
        "rs3gw_buckets_without_remote_copy",
        "Buckets that have no copy in another region, and are not marked as needing none.",
        value=len(state.copies.without_copy),
    )
    reachable = GaugeMetricFamily(
        "rs3gw_region_reachable",
        "1 when a paired region and this node reach each other; absent if paused or unknown.",
        labels=["destination"],
    )
    for name, contact in state.watch.contacts.items():
        is_answering = contact.state is ContactState.ANSWERING and not state.watch.is_stale
        if is_answering or contact.is_lost:
            reachable.add_metric([name], float(is_answering))
    yield reachable
    yield from _condition_metrics(state)
    yield from _protection_metrics(state.protection)
    yield from _may_fail_metrics(region_answers.may_fail(state.protection))
    yield _gauge(
        "rs3gw_region_free_bytes",
        "Size of the new objects that fit into the region with all copies; absent without a limit.",
        room.free_bytes,
    )
    yield _gauge(
        "rs3gw_region_daily_growth_bytes",
        "Average daily growth of the last week; absent until a whole day has been observed.",
        room_left.growth_bytes_per_day(),
    )


def _gauge(name: str, text: str, value: float | datetime | None) -> Metric:
    number = value.timestamp() if isinstance(value, datetime) else value
    return GaugeMetricFamily(name, text, value=number)


def _may_fail_metrics(answer: MayFail) -> Iterator[Metric]:
    """Yield the gauges of how many more disks and nodes may fail without a loss of objects."""
    yield _gauge(
        "rs3gw_protection_disks_may_fail",
        "Further disks that may fail without the loss of an object; absent while not counted.",
        answer.disks,
    )
    yield _gauge(
        "rs3gw_protection_nodes_may_fail",
        "Further nodes that may fail without the loss of an object; absent while not counted.",
        answer.nodes,
    )


def _protection_metrics(found: Protection) -> Iterator[Metric]:
    yield _gauge(
        "rs3gw_protection_counted",
        "1 when the copies of objects are counted; otherwise the counts are absent.",
        found.is_counted,
    )
    yield _gauge(
        "rs3gw_protection_degraded_objects",
        "Objects of the region that have fewer copies than wanted on running nodes.",
        found.degraded_objects,
    )
    yield _gauge(
        "rs3gw_protection_degraded_bytes",
        "Size of the files that lack a copy.",
        found.degraded_bytes,
    )
    yield _gauge(
        "rs3gw_protection_unreadable_objects",
        "Objects of the region that have no copy on a running node.",
        found.unreadable_objects,
    )
    yield _gauge(
        "rs3gw_protection_uncoded_bodies",
        "Large files that are not yet only in the form that the protection asks for.",
        found.uncoded_bodies,
    )
    yield _gauge(
        "rs3gw_protection_uncoded_bytes",
        "Size of the files that wait for coding.",
        found.uncoded_bytes,
    )
    yield _gauge(
        "rs3gw_protection_degraded_since_timestamp_seconds",
        "Since when objects have lacked copies; absent if none does.",
        found.since,
    )
    yield _gauge(
        "rs3gw_protection_repaired_timestamp_seconds",
        "When all copies are expected to be back; absent unless a repair is getting further.",
        found.repaired_at,
    )


def _condition_metrics(state: Assessment) -> Iterator[Metric]:
    levels = GaugeMetricFamily(
        "rs3gw_condition_level",
        "Level of each condition that the overview lists: 0 ok, 1 warning, 2 critical.",
        labels=["id"],
    )
    for name, level in {one.id: one.level for one in reversed(state.all_findings)}.items():
        levels.add_metric([name], LEVEL_VALUES[level])
    yield levels
    values = GaugeMetricFamily(
        "rs3gw_condition_value",
        "Value of each condition of this node or its region, as alerts read it; absent if 0.",
        labels=["id", "subject"],
    )
    for key, value in state.values.items():
        values.add_metric(key, value)
    yield values
