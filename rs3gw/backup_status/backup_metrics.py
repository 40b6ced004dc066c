"""The Prometheus metrics of scheduled backups, for every node of the region."""

from collections.abc import Callable, Iterator

from prometheus_client.core import GaugeMetricFamily, Metric

from rs3gw.backup_status import node_backups
from rs3gw.backup_status.node_backups import NodeBackup

_GAUGES: tuple[tuple[str, str, Callable[[NodeBackup], float]], ...] = (
    (
        "rs3gw_backup_last_success_timestamp_seconds",
        "When the last checked backup began; 0 without one.",
        lambda one: one.last_backup_at.timestamp() if one.last_backup_at else 0,
    ),
    ("rs3gw_backup_size_bytes", "Size of the last backup.", lambda one: one.last_size_bytes),
    (
        "rs3gw_backup_duration_seconds",
        "Time to write and check the last backup.",
        lambda one: one.last_duration_seconds,
    ),
    ("rs3gw_backup_running", "1 during a backup.", lambda one: one.is_running),
    ("rs3gw_backup_failed", "1 from a failure until a success.", lambda one: bool(one.problem)),
    ("rs3gw_backup_overdue", "1 while a backup is overdue.", lambda one: one.is_overdue),
)


def collect() -> Iterator[Metric]:
    statuses = node_backups.statuses()
    for name, text, value_of in _GAUGES:
        gauge = GaugeMetricFamily(name, text, labels=["schedule", "node"])
        for one in statuses:
            gauge.add_metric([one.schedule, one.node_id], value_of(one))
        yield gauge
