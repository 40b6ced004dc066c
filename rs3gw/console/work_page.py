"""The admin page "Running work", which lists long-running jobs and lets a person control them.

A job belongs either to the whole region (the cluster), such as the copy of a bucket, or to one
node, such as the check of a disk. `job.node` is the ID of that node, or "" for a job of the region.
Every node knows the region's jobs, but a node's own jobs are known only to that node. So the node
that serves the page asks all other nodes for their jobs.

`@page(path, name)` serves a view in the admin, under the URL name `admin:<name>`.
"""

from collections.abc import Callable
from dataclasses import dataclass

from django.contrib import messages
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse
from django.urls import reverse
from django.views.decorators.http import require_POST

from cluster.region_pages import (
    NO_NODE_NAMED,
    NodeValues,
    is_for_one_node,
    with_node_values,
    with_own_node,
)
from rs3gw.common import identity
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web.node_urls import at_node
from rs3gw.common.web.pages import page, redirect_back, respond
from rs3gw.common.web.undo import Undo, show_success
from rs3gw.monitoring import running_work
from rs3gw.monitoring.running_work import ENDED_MAX, JobSummary, NotPermitted, WorkState

# The success message of each action, and the action that undoes it, or "" if none does. `{node}`
# becomes words such as " on node-1", or nothing for a job of the region.
ACTION_MESSAGES = {
    "pause": ("Paused{node}: {title}.", "resume"),
    "resume": ("Resumed{node}: {title}.", "pause"),
    "finish": ("Copying the last differences{node}: {title}.", ""),
    "cancel": ("Cancelled{node}: {title}. Completed work is kept.", ""),
}


@dataclass(frozen=True, slots=True)
class NodeWork:
    """The jobs that one node knows: its own, and those of the region."""

    unfinished: list[JobSummary]
    ended: list[JobSummary]


def _own_work(request: HttpRequest) -> NodeWork:
    """Return the jobs that this node knows."""
    return NodeWork(running_work.unfinished_jobs(), running_work.ended_jobs())


@page("work/", "work")
@with_node_values(NodeWork, _own_work)
def work_page(request: HttpRequest, nodes: NodeValues[NodeWork]) -> HttpResponse:
    """Show the unfinished jobs, the running ones first, and the most recently ended jobs.

    Args:
        nodes: Supplied by `with_node_values`, which has each node run `_own_work`. `nodes.known`
            has the `NodeWork` of each node that has answered, by the node's ID.
    """
    unfinished = _jobs_of_all(nodes, lambda work: work.unfinished)
    ended = _jobs_of_all(nodes, lambda work: work.ended)
    context = {
        "title": "Running work",
        "nodes": nodes,
        "under_way": sorted(unfinished, key=lambda job: job.state is not WorkState.RUNNING),
        "ended": sorted(ended, key=lambda job: str(job.ended_at), reverse=True)[:ENDED_MAX],
    }
    # `live` names the parts of the page that a script in the browser keeps refreshing.
    return respond(request, "console/work.html", context, live=("under_way", "ended"))


def _jobs_of_all(
    nodes: NodeValues[NodeWork], select: Callable[[NodeWork], list[JobSummary]]
) -> list[JobSummary]:
    """Merge the jobs that the nodes have reported into one list, with the region's jobs first.

    Every node reports the region's jobs, so those are taken only from this node, to avoid
    duplicates.

    Args:
        select: Picks either the unfinished or the ended jobs from a node's report.
    """
    own_work = nodes.known.get(identity.load().node_id)
    own_jobs = select(own_work) if own_work else []
    region_jobs = [job for job in own_jobs if not job.node]
    node_jobs = [job for work in nodes.known.values() for job in select(work) if job.node]
    return region_jobs + node_jobs


@page("work/<str:action>/", "work-action")
@require_POST
def job_action_view(request: HttpRequest, action: str) -> HttpResponse:
    """Pause, resume, finish or cancel a job, and redirect back with a message.

    `action` is a key of `ACTION_MESSAGES`, and the form's field `work` has the job's ID. The
    success message offers to undo the action, if that is possible.

    An action on one node's job must be posted to `/admin/node/<id>/...`, which is forwarded to that
    node. Without this prefix the action is refused, unless the region has only one node.
    """
    work_id = request.POST.get("work", "")
    is_job_of_one_node = not running_work.is_of_region(work_id)
    if is_job_of_one_node and not is_for_one_node(request):
        messages.error(request, NO_NODE_NAMED)
        return redirect_back(request, "admin:work")
    try:
        job = running_work.apply_job_action(work_id, action, user=request.user)
    except NotPermitted:
        raise PermissionDenied from None
    except Rs3gwError as error:
        messages.error(request, error.message)
        return redirect_back(request, "admin:work")
    # `apply_job_action` has already refused an unknown action.
    template, undo_action = ACTION_MESSAGES[action]
    on_this_node = with_own_node("on") if job.node else ""
    text = template.format(node=on_this_node, title=job.title)
    undo = None
    if undo_action:
        # `at_node` adds the prefix `/admin/node/<id>/`, unless the job belongs to the region.
        undo_url = at_node(reverse("admin:work-action", args=[undo_action]), job.node)
        undo = Undo(undo_url, field="work", value=work_id)
    show_success(request, text, undo)
    return redirect_back(request, "admin:work")
