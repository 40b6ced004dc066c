"""The overview's level, its findings and its facts about other regions, as Prometheus metrics."""

from collections.abc import Iterator

from prometheus_client.core import GaugeMetricFamily, Metric

from replication.regions.sync_status.core.region_contact import ContactState
from rs3gw.console.assessment import Assessment, assess

LEVEL_VALUES = {"ok": 0, "warning": 1, "critical": 2}


def collect() -> Iterator[Metric]:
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
