"""The buttons that dismiss an item of the checklist, and bring it back."""

from django.contrib.auth.decorators import permission_required
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.urls import reverse
from django.views.decorators.http import require_POST

from rs3gw.common.web.pages import errors_as_messages, page
from rs3gw.console.checklist import checklist_items


@page("checklist/<str:action>/", "checklist")
@require_POST
@permission_required(checklist_items.PERMISSION, raise_exception=True)
def dismiss_or_restore(request: HttpRequest, action: str) -> HttpResponse:
    if action not in ("dismiss", "restore"):
        raise Http404
    item_id, author = request.POST.get("item", ""), request.user.get_username()
    with errors_as_messages(request):
        checklist_items.set_dismissed(item_id, is_dismissed=action == "dismiss", author=author)
        return redirect(reverse("admin:index", query={"checklist": "open"}, fragment="checklist"))
    return redirect("admin:index")
