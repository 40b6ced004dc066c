"""The Prometheus metrics of background tasks."""

from collections.abc import Callable, Iterator

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

from rs3gw.common.background_tasks import task_states
from rs3gw.common.background_tasks.task_states import NOT_RUNNING_STATES, TaskState, TaskStatus

METRIC_LABELS = ("task",)
GAUGES: tuple[tuple[str, str, Callable[[TaskStatus], float]], ...] = (
    (
        "rs3gw_task_hanging",
        "1 while a run of the task takes longer than its limit.",
        lambda task: task.state == TaskState.HANGING,
    ),
    (
        "rs3gw_task_failing",
        "1 while the last three or more runs of the task have failed.",
        lambda task: task.state == TaskState.FAILING,
    ),
    (
        "rs3gw_task_not_running",
        "1 while the task is overdue, or no worker answers that could run it.",
        lambda task: task.state in NOT_RUNNING_STATES,
    ),
    (
        "rs3gw_task_last_duration_seconds",
        "Duration of the task's last run; 0 before the first.",
        lambda task: task.last_duration_seconds or 0.0,
    ),
)


def collect() -> Iterator[Metric]:
    tasks = task_states.local_statuses()
    for name, text, value_of in GAUGES:
        gauges = GaugeMetricFamily(name, text, labels=METRIC_LABELS)
        for task in tasks:
            gauges.add_metric([task.name], float(value_of(task)))
        yield gauges
    runs = CounterMetricFamily(
        "rs3gw_task_runs", "Runs that have ended since the worker started.", labels=METRIC_LABELS
    )
    for task in tasks:
        runs.add_metric([task.name], task.runs)
    yield runs
