"""The overview's findings about background tasks that hang, fail or do not run."""

from collections.abc import Iterator, Sequence

from rs3gw.common.background_tasks import task_states
from rs3gw.common.background_tasks.task_states import TaskState, TaskStatus
from rs3gw.common.units import format_duration
from rs3gw.common.web.buttons import Button
from rs3gw.console.core.headline_and_findings import Finding

OPEN_TASKS = Button("Open tasks", "admin:tasks", permission="cluster.view_node")
# The headline for one task and for several, and what to do.
TEXTS = {
    TaskState.HANGING: ("hangs", "hang", "Check disk, database and network; restart the worker."),
    TaskState.FAILING: ("keeps failing", "keep failing", "The log has the details."),
    TaskState.LATE: ("is overdue", "are overdue", "Restart the worker."),
    TaskState.STOPPED: ("does not run", "do not run", "Start rs3gw worker on this node."),
}


def task_findings(tasks: Sequence[TaskStatus], *, reports_stopped: bool) -> Iterator[Finding]:
    """Yield one finding for each kind of problem."""
    for state, (singular, plural, advice) in TEXTS.items():
        affected = [task for task in tasks if task.state == state]
        if not affected or (state is TaskState.STOPPED and not reports_stopped):
            continue
        headline = f"{len(affected)} background tasks {plural}"
        if len(affected) == 1:
            headline = f"The background task {affected[0].name} {singular}"
        detail = f"{_describe_task_problem(affected)} {advice}"
        yield Finding("warn", headline, detail, [OPEN_TASKS])


def _describe_task_problem(affected: Sequence[TaskStatus]) -> str:
    task = affected[0]
    if task_states.is_scheduler_stopped(affected):
        return "The worker does not answer."
    subject = f"Its job: {task.description} It" if len(affected) == 1 else task.name
    if task.state == TaskState.HANGING:
        return f"{subject} has been running for {format_duration(task.running_seconds or 0)}."
    if task.state == TaskState.FAILING:
        count = task.consecutive_failures
        return f"{subject} failed {count:,} times in a row with “{task.last_error}”."
    return f"{subject} is not being started."
