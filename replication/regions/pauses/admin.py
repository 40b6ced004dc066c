"""The page "Pause all replication", and the button that resumes it."""

from django import forms
from django.conf import settings
from django.contrib import messages
from django.contrib.auth.decorators import permission_required
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_POST

from replication.core.pause import REASON_CHARS_MAX
from replication.log.sending import stopped_lanes
from replication.models import DestinationKind, ReplicationRegion
from replication.regions.pauses import region_pauses
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web.form_fields import MomentField
from rs3gw.common.web.pages import page, redirect_back, respond
from rs3gw.common.web.results import show_result

may_pause = permission_required("replication.change_lane", raise_exception=True)


class PauseForm(forms.Form):
    until = MomentField(
        required=False,
        help_text="Such as 18:00, tomorrow 06:00 or in 2 h. Empty: until somebody resumes it.",
    )
    reason = forms.CharField(max_length=REASON_CHARS_MAX, help_text="Shown on the overview.")
    regions = forms.ModelMultipleChoiceField(
        ReplicationRegion.objects.all(),
        to_field_name="name",
        widget=forms.CheckboxSelectMultiple,
        label="To these regions",
    )


@page("pause/", "pause")
@may_pause
def pause(request: HttpRequest) -> HttpResponse:
    """Pause the active regions, or change the pause of those that the URL names."""
    named = request.GET.get("regions", "").split()
    start: dict[str, object] = {
        "regions": named or ReplicationRegion.objects.filter(is_enabled=True)
    }
    if named and (running := region_pauses.current_pauses().get(named[0])):
        start |= {"until": running.until, "reason": running.reason}
    form = PauseForm(request.POST or None, initial=start)
    if form.is_valid():
        try:
            region_pauses.pause(**form.cleaned_data, author=request.user.get_username())
            messages.success(request, "Paused replication. Changes wait, and none is lost.")
            return redirect("admin:index")
        except Rs3gwError as error:
            form.add_error(None, error.message)
    intro = (
        f"No node of {settings.RS3GW_REGION} sends changes to these regions until the pause ends. "
        "Applications can still write, nodes still copy to each other, and changes from other "
        "regions still arrive."
    )
    context = {"title": "Pause all replication", "intro": intro, "form": form, "button": "Pause"}
    return respond(request, "console/form.html", context)


@page("resume/", "resume")
@require_POST
@may_pause
def resume(request: HttpRequest) -> HttpResponse:
    names = request.POST.get("regions", "").split()
    try:
        regions = list(ReplicationRegion.objects.filter(name__in=names))
        region_pauses.resume(regions, author=request.user.get_username())
        stopped = stopped_lanes.reasons_for(DestinationKind.REGION, *names)
        show_result(request, f"Resumed replication to {', '.join(names)}.", stopped)
    except Rs3gwError as error:
        messages.error(request, error.message)
    return redirect_back(request)
