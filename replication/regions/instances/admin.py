"""The page on which a person chooses between two copies of a region."""

from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse

from replication.regions.instances import choosing, instance_reports
from replication.regions.instances.api import CHOOSE, VIEW
from rs3gw.common.web.pages import errors_as_messages, page, respond


@page("instances/", "instances")
def instances(request: HttpRequest) -> HttpResponse:
    """List the instances; POST chooses one, and may show a token once."""
    choice = None
    if not request.user.has_perm(CHOOSE if request.method == "POST" else VIEW):
        raise PermissionDenied
    if request.method == "POST":
        region, instance = request.POST.get("region", ""), request.POST.get("instance", "")
        with errors_as_messages(request):
            choice = choosing.choose(region, instance, author=request.user.get_username())
    context = {
        "title": "Instances",
        "report": instance_reports.report(),
        "choice": choice,
        "may_choose": request.user.has_perm(CHOOSE),
    }
    return respond(request, "console/instances.html", context)
