"""The page "Background tasks"."""

from django.contrib.auth.decorators import permission_required
from django.http import HttpRequest, HttpResponse

from cluster import selectors as cluster
from rs3gw.common import identity
from rs3gw.common.background_tasks import task_states
from rs3gw.common.background_tasks.task_states import PROBLEM_STATES, TaskState
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.units import format_exact_duration
from rs3gw.common.web.pages import page, respond
from rs3gw.monitoring import task_list

TONES: dict[str, str] = {
    **dict.fromkeys(PROBLEM_STATES, "bad"),
    TaskState.RUNNING: "info",
    TaskState.IDLE: "ok",
}


@page("tasks/", "tasks")
@permission_required("cluster.view_node", raise_exception=True)
def tasks_page(request: HttpRequest) -> HttpResponse:
    node_id = request.GET.get("node") or identity.load().node_id
    try:
        tasks, problem = task_list.tasks_of_node(node_id), ""
    except Rs3gwError as error:
        tasks, problem = [], error.message
    context = {
        "title": "Background tasks",
        "node_ids": sorted(node.node_id for node in cluster.members()),
        "shown_node_id": node_id,
        "problem": problem,
        "is_worker_stopped": task_states.is_scheduler_stopped(tasks),
        "rows": [
            (task, TONES.get(task.state, "off"), _interval_text(task.interval_seconds))
            for task in sorted(tasks, key=lambda task: task.state not in PROBLEM_STATES)
        ],
    }
    return respond(request, "console/tasks.html", context, live=("tasks",))


def _interval_text(seconds: float | None) -> str:
    return format_exact_duration(seconds) if seconds else "on demand"
