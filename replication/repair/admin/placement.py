"""The pages of the placement map, and of a node's maintenance."""

from django import forms
from django.contrib import messages
from django.contrib.auth.decorators import permission_required
from django.core.exceptions import PermissionDenied
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import redirect

from cluster import selectors as cluster
from replication.repair.placement import map_status, map_versions, node_maintenance
from rs3gw.common.web.form_fields import DurationField
from rs3gw.common.web.pages import errors_as_messages, page, respond


class MaintenanceForm(forms.Form):
    lasts_seconds = DurationField(
        label="Duration from now",
        initial=node_maintenance.SECONDS_DEFAULT,
        min_value=1,
        max_value=node_maintenance.SECONDS_MAX,
        help_text="Such as 90 min or 2 days. Maintenance then ends by itself.",
    )
    reason = forms.CharField(required=False, max_length=node_maintenance.REASON_CHARS_MAX)


@page("nodes/placement/", "placement")
@permission_required("cluster.view_node", raise_exception=True)
def placement_page(request: HttpRequest) -> HttpResponse:
    if request.method != "POST":
        context = {"title": "Placement", "map": map_status.status()}
        return respond(request, "replication/placement.html", context)
    if not request.user.has_perm("cluster.change_node"):
        raise PermissionDenied
    with errors_as_messages(request):
        map_versions.place_by_size(request.user.get_username())
        messages.success(request, "Objects are now placed by size. Running work shows the moves.")
    return redirect("admin:placement")


@page("nodes/<str:node_id>/maintenance/period/", "node-maintenance")
@permission_required("cluster.change_node", raise_exception=True)
def node_maintenance_page(request: HttpRequest, node_id: str) -> HttpResponse:
    if cluster.member(node_id) is None:
        raise Http404("There is no such node.")
    now, author = node_maintenance.current().get(node_id), request.user.get_username()
    form = MaintenanceForm(request.POST or None, initial={"reason": now.reason if now else ""})
    with errors_as_messages(request):
        if "end" in request.POST:
            node_maintenance.end(node_id, author=author)
            messages.success(request, f"The maintenance of {node_id} has ended.")
            return redirect("admin:nodes")
        if form.is_valid():
            node_maintenance.start(node_id, **form.cleaned_data, author=author)
            messages.success(request, f"The node {node_id} is under maintenance.")
            return redirect("admin:nodes")
    context = {"title": f"Maintenance of {node_id}", "form": form, "maintenance": now}
    return respond(request, "replication/node_maintenance.html", context)
