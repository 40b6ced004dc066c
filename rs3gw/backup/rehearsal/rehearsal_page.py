"""The admin page of a rehearsal."""

from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect

from rs3gw.backup.rehearsal import object_check
from rs3gw.backup_status import rehearsal_report
from rs3gw.common.units import parse_count
from rs3gw.common.web.pages import errors_as_messages, page, respond


@page("rehearsal/", "rehearsal")
def rehearsal(request: HttpRequest) -> HttpResponse:
    """Show the times and the check; POST starts or stops the check."""
    may_check = request.user.has_perm(object_check.PERMISSION)
    if request.method == "POST":
        if not may_check:
            raise PermissionDenied
        with errors_as_messages(request):
            (object_check.stop if "stop" in request.POST else object_check.start)()
        return redirect("admin:rehearsal")
    if not request.user.has_perm(object_check.VIEW_PERMISSION):
        raise PermissionDenied
    report = rehearsal_report.current(parse_count(request.GET.get("cursor", "")) or 0)
    context = {"title": "Rehearsal", "report": report, "may_check": may_check}
    live = ["object_check"] if report.is_rehearsal else []
    return respond(request, "backup/rehearsal.html", context, live=live)
