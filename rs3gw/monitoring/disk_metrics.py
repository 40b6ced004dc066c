"""The Prometheus metrics of this node's disks."""

from collections.abc import Callable, Iterator

from prometheus_client.core import GaugeMetricFamily, Metric

from replication.repair.healing import disk_reports
from replication.repair.healing.disk_reports import DiskReport

METRIC_LABELS = ("disk", "path")
_GAUGES: tuple[tuple[str, str, Callable[[DiskReport], float]], ...] = (
    ("rs3gw_disk_failed", "1 while a disk has failed.", disk_reports.needs_attention),
    ("rs3gw_disk_size_bytes", "Size of a disk.", lambda disk: disk.total_bytes),
    (
        "rs3gw_disk_free_bytes",
        "Free space of a disk, to half a percent of its size.",
        lambda disk: disk.free_bytes,
    ),
    (
        "rs3gw_disk_objects_at_risk",
        "Objects that have one copy fewer because a disk has failed.",
        lambda disk: disk.objects_at_risk,
    ),
)


def collect() -> Iterator[Metric]:
    disks = disk_reports.local_reports()
    for name, text, value_of in _GAUGES:
        gauge = GaugeMetricFamily(name, text, labels=METRIC_LABELS)
        for disk in disks:
            # A disk that was given up keeps its former path, because a changed label would raise a
            # second alert.
            gauge.add_metric([disk.id, disk.path or disk.former_path], value_of(disk))
        yield gauge
    labels = ["disk", "path", "state", "use"]
    states = GaugeMetricFamily("rs3gw_disk_state", "1 for the state of a disk.", labels=labels)
    for disk in disks:
        states.add_metric([disk.id, disk.path or disk.former_path, disk.state, disk.use], 1)
    yield states
