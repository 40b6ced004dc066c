"""The form that previews and changes the protection."""

from django import forms
from django.conf import settings
from django.contrib.auth.decorators import permission_required
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect

from replication.log.errors import ControlError
from replication.repair.protection import goal_changes, goal_status, machine_drawing
from replication.repair.protection.goal_status import WantedProtection
from rs3gw.bodies.core.schemes import Goal
from rs3gw.common.web.pages import errors_as_messages, page, respond
from rs3gw.common.web.results import show_result
from rs3gw.people.core.roles import ADMIN_ONLY

_NUMBERS = [(str(number), str(number)) for number in range(goal_changes.FAILURES_MAX + 1)]


class GoalForm(forms.Form):
    disks = forms.TypedChoiceField(label="Disks that may fail", choices=_NUMBERS, coerce=int)
    nodes = forms.TypedChoiceField(
        label="Or nodes that may fail",
        choices=[("", "By the replication factor"), *_NUMBERS],
        coerce=int,
        empty_value=None,
        required=False,
    )
    copies_only = forms.BooleanField(label="Copies only, without erasure coding", required=False)


def form_for(wanted: WantedProtection) -> GoalForm:
    nodes = "" if wanted.follows_factor else wanted.nodes
    copies_only = wanted.is_set and wanted.copies_only
    return GoalForm(initial={"disks": wanted.disks, "nodes": nodes, "copies_only": copies_only})


@page("protection/change/", "protection-change")
@permission_required("cluster.view_node", raise_exception=True)
def protection_change_page(request: HttpRequest) -> HttpResponse:
    """The goal is in the address, so a POST sets exactly what its page has shown."""
    if request.method == "POST" and not request.user.has_perm(goal_changes.PERMISSION):
        raise PermissionDenied
    form = GoalForm(request.GET) if request.GET else form_for(goal_status.current())
    context: dict[str, object] = {"title": "Change the protection", "form": form}
    if form.is_valid():
        goal = Goal(**form.cleaned_data)
        change = goal_changes.preview(goal)
        may_set = request.user.has_perm(
            ADMIN_ONLY if change.is_lowering else goal_changes.PERMISSION
        )
        if request.method == "POST":
            if not may_set:
                raise PermissionDenied
            with errors_as_messages(request):
                _set(request, goal, is_lowering=change.is_lowering)
                return redirect("admin:protection")
        context |= {
            "change": change,
            "may_set": may_set,
            "region_name": settings.RS3GW_REGION,
            "machines": machine_drawing.draw(goal_status.plan_for(goal)),
        }
    return respond(request, "replication/protection_change.html", context)


def _set(request: HttpRequest, goal: Goal, *, is_lowering: bool) -> None:
    if is_lowering and request.POST.get("name", "").strip() != settings.RS3GW_REGION:
        raise ControlError(f"Nothing was changed. Type {settings.RS3GW_REGION} to confirm.")
    goal_changes.change(goal, author=request.user.get_username(), allow_lowering=is_lowering)
    show_result(request, "The protection is set. Objects change their form in the background.", ())
