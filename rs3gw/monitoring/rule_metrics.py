"""The status of each rule as Prometheus metrics. Every node reports those of the whole region."""

from collections.abc import Iterator

from prometheus_client.core import GaugeMetricFamily, Metric

from replication.regions.sync_status import rule_statuses
from replication.regions.sync_status.core.rule_status import State

RULES_NAMED_MAX = 1000
_LABELS = ["rule", "bucket", "destination"]


def collect() -> Iterator[Metric]:
    statuses = rule_statuses.of_enabled_rules()
    counts = GaugeMetricFamily(
        "rs3gw_rules", "Rules that are on: arrived, waiting, failed or unknown.", labels=["state"]
    )
    for state in (one for one in State if one is not State.OFF):
        counts.add_metric([state], sum(status.state is state for _, status in statuses))
    states = GaugeMetricFamily(
        "rs3gw_rule_status",
        "Always 1; the labels have a rule's state and its cause. For the 1000 worst rules.",
        labels=[*_LABELS, "state", "cause"],
    )
    objects = GaugeMetricFamily(
        "rs3gw_rule_waiting_objects",
        "Objects and changes that a rule has not delivered, from all nodes that answer.",
        labels=_LABELS,
    )
    size = GaugeMetricFamily(
        "rs3gw_rule_waiting_bytes", "Size of what a rule has not delivered.", labels=_LABELS
    )
    age = GaugeMetricFamily(
        "rs3gw_rule_oldest_waiting_seconds",
        "How long the oldest of them has waited; 0 if there is none.",
        labels=_LABELS,
    )
    for rule, status in statuses[:RULES_NAMED_MAX]:
        labels = [rule.name, rule.bucket, rule.region]
        states.add_metric([*labels, status.state, status.cause], 1)
        objects.add_metric(labels, status.objects)
        size.add_metric(labels, status.size_bytes)
        age.add_metric(labels, status.oldest_seconds)
    yield from (counts, states, objects, size, age)
