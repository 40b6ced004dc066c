"""The admin page on which a restored or copied node is confirmed."""

from django.contrib import messages
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect

from rs3gw.backup import confirming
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
