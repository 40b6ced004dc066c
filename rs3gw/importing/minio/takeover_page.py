"""Renders the admin page "Move from MinIO" during a takeover, and handles its buttons.

In a takeover, a node copies the objects on the drives of a stopped MinIO into rs3gw. The page shows
the progress, and its view in `admin.py` calls `show`. An admin can start two jobs there: the
"check", which verifies and repairs the copied object versions, and the removal of MinIO's files.

`@page(path, name)` serves a view in the admin under the URL name `admin:<name>`. Only one node of a
cluster has MinIO's drives, so the buttons must act on that node. `of_node=True` lets other nodes
relay a request to the node that its URL names, and `@needs_named_node` refuses a URL without one.
"""

from collections.abc import Iterable

from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.views.decorators.http import require_POST

from cluster.region_pages import needs_named_node, page_url, with_own_node
from replication.models import CopyJob, JobKind, TakenState
from rs3gw.common.web.pages import errors_as_messages, page, respond
from rs3gw.common.web.results import show_result
from rs3gw.importing.buckets import import_jobs
from rs3gw.importing.drives import takeover_status
from rs3gw.importing.minio import key_buttons, takeover_report, volume_import
from rs3gw.importing.minio.takeover_report import Decision
from rs3gw.importing.takeover import file_removal, removal_plan
from rs3gw.people.core.roles import ADMIN_ONLY


def with_advice(jobs: Iterable[CopyJob]) -> list[tuple[CopyJob, str]]:
    """Pair each import job with the advice that the page shows to the operator."""
    return [(job, import_jobs.operator_advice(job)) for job in jobs]


def show(request: HttpRequest, takeover: takeover_status.Takeover) -> HttpResponse:
    """Render the page with the takeover's progress, its import jobs and its report."""
    is_admin = request.user.has_perm(ADMIN_ONLY)
    # Only admins see the report of the import, because it names users and their access keys.
    report = volume_import.last_report() if is_admin else None
    on_node = with_own_node("on")  # Such as " on node-1"; "" if the cluster has only one node.
    context = {
        "title": f"Move from MinIO{on_node}",
        "takeover": takeover,
        "is_admin": is_admin,
        # The unfinished job that removes MinIO's files, or None.
        "removal": takeover_status.open_job(JobKind.REMOVAL),
        # The counts of the object versions in each state. The function is passed uncalled, so the
        # costly counting is done only if a template uses it. The refreshing part (`live`) does not.
        "versions": takeover_report.current if is_admin else None,
        # The state of the versions that an admin can decide about; see `check`.
        "unexplained": TakenState.UNEXPLAINED.value,
        "report": report,
        # The users, buckets and other items that were left out or work differently here.
        "misfits": [item for item in report.items if item.notes] if report else None,
        "jobs": with_advice(takeover_status.jobs()),
        # This adds "key_review", the imported access keys that an admin has to decide about.
        **key_buttons.page_context(request),
    }
    # `live` names the part of the page that refreshes itself: `minio/_takeover.html`.
    return respond(request, "minio/takeover.html", context, live=("takeover",))


@page("move-from-minio/check/", "minio_check", of_node=True)
@needs_named_node
@require_POST
def check(request: HttpRequest) -> HttpResponse:
    """Start a new check of the versions that were taken over, and return to the page."""
    _require_admin(request)
    # The admin may have decided what to do with "unexplained" versions, which MinIO has but this
    # node lacks for an unknown reason: fetch them, or count them as deleted.
    decisions_by_value = {decision.value: decision for decision in Decision}
    decision_or_none = decisions_by_value.get(request.POST.get("unexplained", ""))
    # `errors_as_messages` catches a refusal (`Rs3gwError`), and shows its message on the next page.
    with errors_as_messages(request):
        takeover_report.start_check(
            unexplained=decision_or_none, author=request.user.get_username()
        )
        show_result(request, "The check has started.", warnings=[])
    return HttpResponseRedirect(page_url("admin:minio"))


@page("move-from-minio/remove-files/", "minio_remove_files", of_node=True)
@needs_named_node
def remove_files(request: HttpRequest) -> HttpResponse:
    """Show what a removal of MinIO's files would delete (GET), or start the removal (POST)."""
    _require_admin(request)
    if takeover_status.current() is None:
        # There is no takeover, or nothing is left of it.
        return HttpResponseRedirect(page_url("admin:minio"))
    if request.method == "POST":
        with errors_as_messages(request):
            file_removal.start(request.user.get_username())
            show_result(request, "The removal of MinIO's files has started.", warnings=[])
        return HttpResponseRedirect(page_url("admin:minio"))
    context = {
        "title": "Remove MinIO's files" + with_own_node("on"),
        "plan": removal_plan.current(),
    }
    return respond(request, "minio/remove_files.html", context)


def _require_admin(request: HttpRequest) -> None:
    if not request.user.has_perm(ADMIN_ONLY):
        raise PermissionDenied
