"""Serves the admin page "Events", which shows the changes that replication fails to deliver.

A `Delivery` row records a change that did not arrive at its destination. It is either retried
automatically, or parked until an operator retries or skips it. Every node has its own rows. The
main view collects the failures of all nodes and groups them by cause. Its links lead to the list of
one node's changes for one cause, and its buttons are relayed to the node that owns the rows.
"""

from collections import Counter
from collections.abc import Mapping
from typing import Any

from django import forms
from django.contrib import messages
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.urls import reverse
from django.utils.http import urlencode
from django.views.decorators.http import require_POST

from cluster import relay
from cluster import selectors as cluster
from cluster.region_pages import (
    NodeValues,
    is_for_one_node,
    needs_named_node,
    with_node_values,
    with_own_node,
)
from replication.admin.log_page import log_page
from replication.core.failure_causes import Page
from replication.log.sending import operator_actions, stopped_lanes
from replication.log.status import failures
from replication.log.status.failures import Failure
from replication.models import Delivery
from replication.regions.sync_status import rule_statuses
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web.pages import page, respond
from rs3gw.common.web.results import passed_over, show_result

# The most failed changes that the list of one group shows.
PAGE_ROWS = 50
RULES_MAX = 20
# The fields that identify a group of failures. `kind` is the kind of the destination.
GROUP_FIELDS = ("cause", "kind", "destination", "state")
# Label and target of the link to the page where an operator can fix a cause.
PAGES: Mapping[str, tuple[str, str]] = {
    Page.RULES: ("Open rules", "admin:replication_bucketreplicationconfig_changelist"),
    Page.DAMAGED: ("Show damaged copies", "admin:replication_damagedbody_changelist"),
    Page.HELD_DELETES: ("Decide about deletes", "admin:replication_deletehold_changelist"),
    "region": ("Open region", "admin:replication_replicationregion_changelist"),
    "member": ("Open nodes", "admin:nodes"),
}


class GroupForm(forms.Form):
    """Selects a group of failed changes, or one of them by `delivery`; `reason` explains a skip."""

    cause = forms.CharField(max_length=24, required=False)
    kind = forms.CharField(max_length=6, required=False)
    destination = forms.CharField(max_length=63, required=False)
    state = forms.CharField(max_length=7, required=False)
    bucket = forms.CharField(max_length=63, required=False)
    delivery = forms.IntegerField(min_value=1, max_value=2**62, required=False)
    reason = forms.CharField(max_length=200, required=False)


@page("events/", "events")
def events_page(request: HttpRequest) -> HttpResponse:
    """Show failures grouped by cause, a node's changes that failed for one cause, or the log."""
    if "log" in request.GET:
        return log_page(request)
    if ("cause" in request.GET or "delivery" in request.GET) and is_for_one_node(request):
        return _failed_changes_page(request)
    return _failures_page(request)


@with_node_values(list[Failure], lambda request: failures.failures())
def _failures_page(request: HttpRequest, nodes: NodeValues[list[Failure]]) -> HttpResponse:
    """Render the groups of failures of all nodes, those that need an operator first."""
    found = [(node_id, failure) for node_id, own in nodes.known.items() for failure in own]
    found.sort(key=lambda one: not one[1].needs_person)
    node_counts = Counter(_group_query(failure) for _, failure in found)
    groups = [
        {
            "node_id": node_id,
            "failure": failure,
            "page": _fix_link(failure),
            "query": _group_query(failure),
            "is_on_several_nodes": node_counts[_group_query(failure)] > 1,
        }
        for node_id, failure in found
    ]
    may_see_rules = request.user.has_perm("replication.view_bucketreplicationconfig")
    rules = rule_statuses.unfinished() if may_see_rules else []
    context = {"title": "Events", "nodes": nodes, "groups": groups, "view": "failures"}
    context |= {"rules": rules[:RULES_MAX], "more_rules": len(rules) - RULES_MAX}
    return respond(request, "replication/events.html", context, live=("failures",))


def _group_query(failure: Failure) -> str:
    """Return the query string that selects a failure's group."""
    return urlencode({name: getattr(failure, name) for name in GROUP_FIELDS})


def _fix_link(failure: Failure) -> dict[str, str]:
    """Return a link to the page where the operator can fix the cause."""
    place = failure.advice.page
    label, name = PAGES[failure.kind if place is Page.DESTINATION else place]
    search = {"q": failure.destination} if place is Page.DESTINATION else {}
    return {"label": label, "url": f"{reverse(name)}?{urlencode(search)}".rstrip("?")}


def _failed_changes_page(request: HttpRequest) -> HttpResponse:
    """Render the list of this node's failed changes in one group, or of one such change."""
    form = GroupForm(request.GET)
    asked = form.cleaned_data if form.is_valid() else {}
    if asked.get("delivery"):
        rows = Delivery.objects.filter(pk=asked["delivery"])
    else:
        names = (*GROUP_FIELDS, "bucket")
        rows = failures.deliveries(**{name: asked.get(name, "") for name in names})
    shown = list(rows.select_related("lane", "event")[:PAGE_ROWS])
    failure = failures.failure_from_delivery(shown[0]) if shown else None
    context = {
        "title": f"Changes{with_own_node('of')} that do not arrive",
        "asked": asked,
        "rows": shown,
        "count": rows.count() if shown else 0,
        "buckets": failures.counts_by_bucket(rows) if shown else [],
        "failure": failure,
        "page": _fix_link(failure) if failure else None,
        "view": "changes",
    }
    return respond(request, "replication/changes.html", context)


@page("events/retry-on-all/", "events-retry-on-all")
@require_POST
def retry_on_all_nodes(request: HttpRequest) -> HttpResponse:
    """Let every node retry its changes that failed for one cause."""
    if not request.user.has_perm("replication.change_delivery"):
        raise PermissionDenied
    fields = {name: request.GET.get(name, "") for name in GROUP_FIELDS} | {"retry": "all"}
    node_ids = [node.node_id for node in cluster.members()]
    relay.post_to_all(request, reverse("admin:events-settle"), dict.fromkeys(node_ids, fields))
    return redirect("admin:events")


@page("events/settle/", "events-settle", of_node=True)
@needs_named_node
@require_POST
def retry_or_skip_failures(request: HttpRequest) -> HttpResponse:
    """Retry or skip all changes that failed for one cause, or a single one."""
    if not request.user.has_perm("replication.change_delivery"):
        raise PermissionDenied
    form = GroupForm(request.GET.dict() | request.POST.dict())
    try:
        if form.is_valid():
            _retry_or_skip(request, form.cleaned_data)
        else:
            messages.error(request, "Choose changes from the list.")
    except Rs3gwError as error:
        messages.error(request, error.message)
    return redirect("admin:events")


def _retry_or_skip(request: HttpRequest, data: dict[str, Any]) -> None:
    """Retry or skip the selected changes, depending on the pressed button, and show the result."""
    delivery, reason = data.pop("delivery"), data.pop("reason")
    if "retry" in request.POST:
        if delivery:
            chosen = Delivery.objects.filter(pk=delivery)
            count = operator_actions.retry_parked(chosen)
            stopped = stopped_lanes.reasons_for_deliveries(chosen)
        else:
            count = operator_actions.retry_failures(**data)
            stopped = stopped_lanes.reasons_for(data["kind"], data["destination"])
        waits = data["state"] == failures.WAITING
        message = f"Changes{with_own_node('of')} to be retried now: {count:,}."
        if waits:
            message = f"Retrying the link{with_own_node('of')} now."
        show_result(request, message, passed_over(count, 1, operator_actions.ONLY_PARKED) + stopped)
        return
    author = request.user.get_username()
    del data["state"]
    if delivery:
        count = operator_actions.skip_delivery(delivery, reason=reason, author=author)
    else:
        count = operator_actions.skip_failures(**data, reason=reason, author=author)
    done = f"Changes{with_own_node('of')} given up: {count:,}. The destination will not get them."
    show_result(request, done, passed_over(count, 1, operator_actions.ONLY_PARKED))
