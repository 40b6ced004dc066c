"""The overview's findings about background tasks that hang, fail or do not run."""

from collections.abc import Iterator, Sequence

from rs3gw.common.background_tasks import task_states
from rs3gw.common.background_tasks.task_states import TaskState, TaskStatus
from rs3gw.common.units import format_duration
from rs3gw.common.web.buttons import Button
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding

OPEN_TASKS = Button("Open tasks", "admin:tasks", permission="cluster.view_node")
# The condition of each state, and the headline for one task and for several.
TEXTS = {
    TaskState.HANGING: (declared.TASK_HANGS, "hangs", "hang"),
    TaskState.FAILING: (declared.TASK_FAILS, "keeps failing", "keep failing"),
    TaskState.LATE: (declared.TASK_NOT_RUNNING, "is overdue", "are overdue"),
    TaskState.STOPPED: (declared.TASK_NOT_RUNNING, "does not run", "do not run"),
}


def task_findings(tasks: Sequence[TaskStatus], *, reports_stopped: bool) -> Iterator[Finding]:
    """Yield one finding for each kind of problem."""
    for state, (condition, singular, plural) in TEXTS.items():
        affected = [task for task in tasks if task.state == state]
        if not affected or (state is TaskState.STOPPED and not reports_stopped):
            continue
        headline = f"{len(affected)} background tasks {plural}"
        if len(affected) == 1:
            headline = f"The background task {affected[0].name} {singular}"
        yield condition.finding(
            headline,
            _describe_task_problem(affected),
            [OPEN_TASKS],
            about=[task.name for task in affected],
            advice="Start rs3gw worker on this node." if state is TaskState.STOPPED else None,
        )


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
