"""The admin pages of a restored or copied node: its confirmation, and its unknown files."""

from django.contrib import messages
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect

from rs3gw.backup import (
    confirming,
    restore_page,  # noqa: F401  (it registers its page)
    schedule_pages,  # noqa: F401  (it registers its pages)
    unknown_report,
)
from rs3gw.backup.rehearsal import rehearsal_page  # noqa: F401  (it registers its page)
from rs3gw.common.units import parse_count
from rs3gw.common.web.pages import errors_as_messages, page, respond
from rs3gw.people.core.roles import CONFIRM_NODE


@page("confirmation/", "confirmation")
def confirmation(request: HttpRequest) -> HttpResponse:
    """Show what a confirmation would start; POST confirms."""
    may_confirm = request.user.has_perm(CONFIRM_NODE)
    if request.method == "POST":
        if not may_confirm:
            raise PermissionDenied
        with errors_as_messages(request):
            confirming.confirm(author=request.user.get_username())
            messages.success(request, "This node is confirmed. Its background work starts now.")
            return redirect("admin:index")
        return redirect("admin:confirmation")
    context = {
        "title": "Confirm this node",
        "status": confirming.status(),
        "may_confirm": may_confirm,
    }
    return respond(request, "console/confirmation.html", context)


@page("unknown-files/", "unknown_files")
def unknown_files(request: HttpRequest) -> HttpResponse:
    """Show the files that the index does not know; POST deletes them."""
    may_delete = request.user.has_perm(CONFIRM_NODE)
    if request.method == "POST":
        if not may_delete:
            raise PermissionDenied
        with errors_as_messages(request):
            found = unknown_report.delete(files=parse_count(request.POST.get("files", "")) or 0)
            messages.success(request, f"The node deletes {found.amount()} in the background.")
        return redirect("admin:unknown_files")
    if not request.user.has_perm("cluster.view_node"):
        raise PermissionDenied
    context = {"title": "Unknown files", "found": unknown_report.report(), "may_delete": may_delete}
    return respond(request, "console/unknown_files.html", context)
