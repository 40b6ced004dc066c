"""The admin page of changes from a mirror's other region that need approval here."""

from django.contrib import messages
from django.contrib.auth.decorators import permission_required
from django.core.paginator import Paginator
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_POST

from replication.regions.kept_deletes import undo_choice
from replication.regions.standby import approvals, held_changes
from rs3gw.common.web.pages import errors_as_messages, page, respond
from rs3gw.storage.selectors import find_bucket

PAGE_ROWS = 100


@page("held-changes/", "held-changes")
def show_held_changes(request: HttpRequest) -> HttpResponse:
    changes = Paginator(held_changes.list_changes(), PAGE_ROWS).get_page(request.GET.get("page"))
    context = {
        "title": "Held changes",
        "changes": changes,
        "regions_without_undo": undo_choice.regions_without_undo(),
    }
    return respond(request, "replication/held_changes.html", context)


@page("held-changes/decide/", "decide-held-change")
@require_POST
@permission_required(approvals.PERMISSION, raise_exception=True)
def decide(request: HttpRequest) -> HttpResponse:
    decision = approvals.approve if "approve" in request.POST else approvals.reject
    with errors_as_messages(request):
        change = decision(request.POST.get("id", ""), author=request.user.get_username())
        messages.success(request, _outcome_message(change))
    return redirect("admin:held-changes")


def _outcome_message(change: held_changes.HeldChange) -> str:
    if key := change.encryption_key:
        if change.state == held_changes.REJECTED:
            return f"Rejected. To use {key} again, cancel its deletion under Encryption keys."
        return f"Approved. {key} is erased when its wait ends."
    if change.state == held_changes.REJECTED:
        return f"Rejected. {change.bucket} stays as it is in this region."
    if change.kind != held_changes.DELETION:
        return f"Approved the change of {change.bucket}."
    if find_bucket(change.bucket) is None:
        return f"Removed the copy of {change.bucket}."
    return f"{change.bucket} still has objects or history. You can now empty it and delete it."
