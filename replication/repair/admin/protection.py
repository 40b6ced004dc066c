"""The page of the wanted protection, and of the objects that have less."""

from django.contrib.auth.decorators import permission_required
from django.http import HttpRequest, HttpResponse

from replication.log.errors import ControlError
from replication.repair.admin.protection_form import form_for
from replication.repair.protection import (
    degraded_objects,
    disk_guide,
    goal_status,
    machine_drawing,
    protection_status,
    region_answers,
)
from rs3gw.common.web.pages import page, respond

PAGE_ROWS = 50


@page("protection/", "protection")
@permission_required("cluster.view_node", raise_exception=True)
def protection_page(request: HttpRequest) -> HttpResponse:
    after = request.GET.get("after", "")
    protection = protection_status.current()
    context = {"title": "Protection", "protection": protection, "after": after}
    context |= {"steps": disk_guide.steps(protection), **region_answers.current(protection)}
    wanted, machines = goal_status.current(), machine_drawing.draw(goal_status.current_plan())
    context |= {"wanted": wanted, "machines": machines, "form": form_for(wanted)}
    try:
        context["found"] = degraded_objects.page(after, PAGE_ROWS)
    except ControlError as error:
        context["problem"] = error.message
    return respond(request, "replication/protection.html", context)
