"""The admin page "Background tasks", which shows the state of the workers' scheduled tasks.

A worker is the process that runs a node's background tasks, and a region is a cluster of nodes.

The page has two forms: all tasks of one node, or for each node of the region only the tasks that
have a problem. For the second form, the decorator `with_node_values` collects a `TaskSummary` from
every node, by requesting this same page there with `VALUE_PARAMETER` in the query. On the asked
node, the same decorator answers with `_own_summary` as JSON, and does not render the page.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from django.contrib.auth.decorators import permission_required
from django.http import HttpRequest, HttpResponse

from cluster import selectors as cluster
from cluster.region_pages import VALUE_PARAMETER, NodeValues, is_for_one_node, with_node_values
from rs3gw.common import identity
from rs3gw.common.background_tasks import task_states
from rs3gw.common.background_tasks.task_states import PROBLEM_STATES, TaskState, TaskStatus
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.units import format_exact_duration
from rs3gw.common.web.pages import page, respond
from rs3gw.monitoring import task_list

# The style that colours the badge for each state of a task. Other states are grey ("off").
TONES: dict[str, str] = {
    **dict.fromkeys(PROBLEM_STATES, "bad"),
    TaskState.RUNNING: "info",
    TaskState.IDLE: "ok",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class TaskSummary:
    """How many background tasks a node has, and those that hang, fail or do not run."""

    count: int
    problems: list[TaskStatus]
    is_worker_stopped: bool


@page("tasks/", "tasks")
@permission_required("cluster.view_node", raise_exception=True)
def tasks_page(request: HttpRequest) -> HttpResponse:
    """Show all tasks of one node, or the tasks of every node that have a problem."""
    if node_id := request.GET.get("node"):
        return _node_tasks_page(request, node_id)
    is_request_for_summary = VALUE_PARAMETER in request.GET
    # A request is for one node if its path names this node, or if the region has no other node.
    if is_for_one_node(request) and not is_request_for_summary:
        return _node_tasks_page(request, identity.load().node_id)
    return _region_tasks_page(request)


def _own_summary(request: HttpRequest) -> TaskSummary:
    """Return the summary of this node's tasks."""
    tasks = task_states.local_statuses()
    return TaskSummary(
        count=len(tasks),
        problems=[task for task in tasks if task.state in PROBLEM_STATES],
        is_worker_stopped=task_states.is_scheduler_stopped(tasks),
    )


@with_node_values(TaskSummary, _own_summary)
def _region_tasks_page(request: HttpRequest, nodes: NodeValues[TaskSummary]) -> HttpResponse:
    """Render one card for each node, with the tasks that have a problem there.

    Args:
        nodes: The decorator supplies it. Its `known` has the summary of each node that has
            answered, and its `unknown` says for each other node why there is none.
    """
    cards = [
        {
            "node_id": node_id,
            "count": summary.count,
            "is_worker_stopped": summary.is_worker_stopped,
            # Without a worker every task has the same problem, so the card lists none.
            "rows": [] if summary.is_worker_stopped else _rows(summary.problems),
        }
        for node_id, summary in nodes.known.items()
    ]
    return _respond(request, {"nodes": nodes, "cards": cards})


def _node_tasks_page(request: HttpRequest, node_id: str) -> HttpResponse:
    """Render all tasks of one node, or the error if that node cannot be asked."""
    try:
        tasks, error_text = task_list.tasks_of_node(node_id), ""
    except Rs3gwError as error:
        tasks, error_text = [], error.message
    card = {
        "node_id": node_id,
        "problem": error_text,
        "is_worker_stopped": task_states.is_scheduler_stopped(tasks),
        "rows": _rows(tasks),
    }
    return _respond(request, {"shown_node_id": node_id, "cards": [card]})


def _respond(request: HttpRequest, context: Mapping[str, object]) -> HttpResponse:
    """Render the page's template, whose part "tasks" refreshes itself in the browser."""
    node_ids = sorted(node.node_id for node in cluster.members())
    context = {"title": "Background tasks", "node_ids": node_ids, **context}
    return respond(request, "console/tasks.html", context, live=("tasks",))


def _rows(tasks: Sequence[TaskStatus]) -> list[tuple[TaskStatus, str, str]]:
    """Return each task with its badge's colour and its interval, those with a problem first."""
    problems_first = sorted(tasks, key=lambda task: task.state not in PROBLEM_STATES)
    return [
        (task, TONES.get(task.state, "off"), _interval_text(task.interval_seconds))
        for task in problems_first
    ]


def _interval_text(seconds: float | None) -> str:
    return format_exact_duration(seconds) if seconds else "on demand"
