"""Buttons of the overview: pause or retry a link, lift a limit, retry or skip refused changes."""

from collections.abc import Callable
from functools import partial

from django.contrib import messages
from django.contrib.auth.decorators import permission_required
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.urls import reverse
from django.views.decorators.http import require_POST, require_safe

from cluster import relay
from cluster.region_pages import NO_NODE_NAMED, is_for_one_node, needs_named_node, with_own_node
from replication.log.sending import operator_actions, stopped_lanes
from replication.log.status import failures
from replication.log.writes import bandwidth_limits
from replication.models import Delivery, Lane
from rs3gw.common.web.pages import errors_as_messages, page, redirect_back
from rs3gw.common.web.results import passed_over, show_result
from rs3gw.common.web.undo import Undo, show_success
from rs3gw.console import overview

# For each action on a link: its function, its success message, and the action that undoes it.
LINK_ACTIONS: dict[str, tuple[Callable[[Lane], None], str, str]] = {
    "pause": (operator_actions.pause_lane, "Paused the link{source} to {destination}.", "resume"),
    "resume": (operator_actions.resume_lane, "Resumed the link{source} to {destination}.", "pause"),
    "retry": (operator_actions.retry_lane, "Trying the link{source} to {destination} now.", ""),
}
LIMIT_ACTIONS = {
    "lift": (bandwidth_limits.LIFT_SECONDS_DEFAULT, "Lifted the limit for an hour.", "restore"),
    "restore": (0, "The limit applies again.", "lift"),
}
PARKED_MAX = 10_000


@page("overview/", "node-overview", of_node=True)
@require_safe
def overview_of_node(request: HttpRequest) -> HttpResponse:
    """Show the overview as one node sees it, with the buttons of that node's own findings."""
    return overview.overview_page(request) if relay.is_relayed(request) else redirect("admin:index")


@page("links/<str:action>/", "link", of_node=True)
@needs_named_node
@require_POST
@permission_required("replication.change_lane", raise_exception=True)
def change_link(request: HttpRequest, action: str) -> HttpResponse:
    link = request.POST.get("link", "")
    kind, _, destination = link.partition(":")
    lanes = failures.lanes_to_destination(kind, destination)
    if action not in LINK_ACTIONS or not lanes:
        messages.error(request, "This link no longer exists.")
        return redirect_back(request)
    change, success, undo_action = LINK_ACTIONS[action]
    if action == "pause":
        change = partial(operator_actions.pause_lane, author=request.user.get_username())
    for lane in lanes:
        change(lane)
    undo = Undo(reverse("admin:link", args=[undo_action]), "link", link) if undo_action else None
    obstacles = stopped_lanes.jobs_that_go_on if action == "pause" else stopped_lanes.reasons
    done = success.format(source=with_own_node("from"), destination=destination)
    show_result(request, done, obstacles(lanes), undo)
    return redirect_back(request)


@page("limits/<str:action>/", "limit")
@require_POST
@permission_required("replication.change_bandwidthlimit", raise_exception=True)
def change_limit(request: HttpRequest, action: str) -> HttpResponse:
    limit = request.POST.get("limit", "")
    scope, _, name = limit.partition("/")
    if action not in LIMIT_ACTIONS:
        messages.error(request, "There is no such action.")
        return redirect_back(request)
    seconds, success, undo_action = LIMIT_ACTIONS[action]
    with errors_as_messages(request):
        author = request.user.get_username()
        bandwidth_limits.lift_limit(scope=scope, name=name, seconds=seconds, author=author)
        undo = Undo(reverse("admin:limit", args=[undo_action]), "limit", limit)
        show_success(request, success, undo)
    return redirect_back(request)


@page("parked/<str:action>/", "parked")
@require_POST
@permission_required("replication.change_delivery", raise_exception=True)
def retry_or_skip_parked(request: HttpRequest, action: str) -> HttpResponse:
    """Send refused changes again, or skip them. A retry that names no node is for all nodes."""
    if not is_for_one_node(request):
        if action == "retry":
            relay.post_to_all(request, request.path)
        else:
            messages.error(request, NO_NODE_NAMED)
        return redirect_back(request)
    parked = _parked_deliveries(request.POST.get("delivery", ""))
    if action == "retry":
        count = operator_actions.retry_parked(parked)
        warnings = _left_parked(count, parked) + stopped_lanes.reasons_for_deliveries(parked)
        show_result(request, f"Changes to be sent again: {count:,}.", warnings)
    elif action == "skip":
        reason = f"Skipped by {request.user.get_username()} on the overview"
        count = operator_actions.skip_parked(parked, reason=reason)
        show_result(request, f"Changes skipped: {count:,}.", _left_parked(count, parked))
    else:
        messages.error(request, "There is no such action.")
    return redirect_back(request)


def _left_parked(count: int, parked: list[Delivery]) -> list[str]:
    if len(parked) == PARKED_MAX:
        return ["More may be left: press the button again."]
    return passed_over(count, len(parked), operator_actions.ONLY_PARKED)


def _parked_deliveries(which: str) -> list[Delivery]:
    """Return refused changes: "all", or those of a `kind:destination:cause`."""
    if which == "all":
        return failures.parked_deliveries(limit=PARKED_MAX)
    kind, _, rest = which.partition(":")
    destination, _, cause = rest.rpartition(":")
    parked = failures.deliveries(cause=cause, kind=kind, destination=destination, state="parked")
    return list(parked[:PARKED_MAX])
