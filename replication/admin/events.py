"""The page "Events": failed deliveries grouped by cause, and the log of all changes."""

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

from replication.core.events import EventKind
from replication.core.failure_causes import Page
from replication.core.local_only_changes import local_only_reason
from replication.log.sending import operator_actions, stopped_lanes
from replication.log.status import failures, recent_events
from replication.log.status.failures import Failure
from replication.log.status.recent_events import LogFilter
from replication.models import Delivery
from replication.regions.tracing.core.timeline import KINDS
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web.pages import page, respond
from rs3gw.common.web.results import passed_over, show_result
from rs3gw.storage.selectors import bucket_names

PAGE_ROWS = 50
BUCKETS_MAX = 500
# Changes with the same values failed for the same reason.
GROUP_FIELDS = ("cause", "kind", "destination", "state")
STATES = {
    "parked": ("Needs you", "bad"),
    "retry": ("Retrying", "warn"),
    "waiting": ("Waiting", "info"),
    "done": ("Copied", "ok"),
}
# Label and target of the link to the page where an operator can fix a cause.
PAGES: Mapping[str, tuple[str, str]] = {
    Page.RULES: ("Open rules", "admin:replication_bucketreplicationconfig_changelist"),
    Page.DAMAGED: ("Show damaged copies", "admin:replication_damagedbody_changelist"),
    Page.HELD_DELETES: ("Decide about deletes", "admin:replication_deletehold_changelist"),
    "region": ("Open region", "admin:replication_replicationregion_changelist"),
    "member": ("Open nodes", "admin:nodes"),
}


class GroupForm(forms.Form):
    """Changes that failed for one reason, or one of them."""

    cause = forms.CharField(max_length=24, required=False)
    kind = forms.CharField(max_length=6, required=False)
    destination = forms.CharField(max_length=63, required=False)
    state = forms.CharField(max_length=7, required=False)
    bucket = forms.CharField(max_length=63, required=False)
    delivery = forms.IntegerField(min_value=1, max_value=2**62, required=False)
    reason = forms.CharField(max_length=200, required=False)


class LogForm(forms.Form):
    """Filters and page position of the log view."""

    bucket = forms.CharField(max_length=63, required=False)
    key = forms.CharField(max_length=1024, strip=False, required=False)
    kind = forms.CharField(max_length=32, required=False)
    node = forms.CharField(max_length=63, required=False)
    before = forms.IntegerField(min_value=1, max_value=2**62, required=False)


@page("events/", "events")
def events_page(request: HttpRequest) -> HttpResponse:
    """Show failures grouped by cause, the changes that failed for one cause, or the log."""
    if "log" in request.GET:
        return _log_page(request)
    if "cause" in request.GET or "delivery" in request.GET:
        return _failed_changes_page(request)
    groups = []
    for failure in failures.failures():
        query = urlencode({name: getattr(failure, name) for name in GROUP_FIELDS})
        groups.append({"failure": failure, "page": _fix_link(failure), "query": query})
    context = {"title": "Events", "groups": groups, "view": "failures"}
    return respond(request, "replication/events.html", context, live=("failures",))


def _fix_link(failure: Failure) -> dict[str, str]:
    """Return a link to the page where the operator can fix the cause."""
    place = failure.advice.page
    label, name = PAGES[failure.kind if place is Page.DESTINATION else place]
    search = {"q": failure.destination} if place is Page.DESTINATION else {}
    return {"label": label, "url": f"{reverse(name)}?{urlencode(search)}".rstrip("?")}


def _failed_changes_page(request: HttpRequest) -> HttpResponse:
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
        "title": "Changes that do not arrive",
        "asked": asked,
        "rows": shown,
        "count": rows.count() if shown else 0,
        "buckets": failures.counts_by_bucket(rows) if shown else [],
        "failure": failure,
        "page": _fix_link(failure) if failure else None,
        "view": "changes",
    }
    return respond(request, "replication/changes.html", context)


def _log_page(request: HttpRequest) -> HttpResponse:
    form = LogForm(request.GET)
    asked = form.cleaned_data if form.is_valid() else {}
    wanted = LogFilter(**{name: value for name, value in asked.items() if value})
    result = recent_events.read_page(wanted)
    given = {name: value for name, value in asked.items() if value and name != "before"}
    context = {
        "title": "Events",
        "view": "log",
        "wanted": wanted,
        "filters": [
            _dropdown_filter("Bucket", "bucket", bucket_names(limit=BUCKETS_MAX), given),
            _dropdown_filter("Kind", "kind", [kind.value for kind in EventKind], given),
            _dropdown_filter("Written on", "node", recent_events.recent_origin_nodes(), given),
        ],
        "changes": [
            {
                "event": change.event,
                "what": KINDS[change.event.kind],
                "state": STATES[change.state],
                "why_not_sent": local_only_reason(change.event.kind, change.event.payload),
            }
            for change in result.changes
        ],
        "older": _query_string(given | {"before": result.before}) if result.before else "",
        "looked_through": recent_events.SCAN_ROWS_MAX if wanted.is_bounded else 0,
    }
    return respond(request, "replication/log.html", context)


def _dropdown_filter(
    title: str, name: str, choices: list[str], given: Mapping[str, Any]
) -> dict[str, object]:
    """Return a drop-down filter whose choices keep the other filters."""
    others = {key: value for key, value in given.items() if key != name}
    chosen = given.get(name, "")
    shown = [("All", _query_string(others), not chosen)]
    for choice in choices:
        label = KINDS[choice] if name == "kind" else choice
        shown.append((label, _query_string(others | {name: choice}), choice == chosen))
    label = KINDS.get(chosen, chosen) if name == "kind" else chosen
    return {"title": title, "choices": shown, "chosen": label}


def _query_string(values: Mapping[str, Any]) -> str:
    return f"?{urlencode({'log': 1, **values})}"


@page("events/settle/", "events-settle")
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
        message = "Retrying the link now." if waits else f"Changes to be retried now: {count:,}."
        show_result(request, message, passed_over(count, 1, operator_actions.ONLY_PARKED) + stopped)
        return
    author = request.user.get_username()
    del data["state"]
    if delivery:
        count = operator_actions.skip_delivery(delivery, reason=reason, author=author)
    else:
        count = operator_actions.skip_failures(**data, reason=reason, author=author)
    done = f"Changes given up: {count:,}. The destination will not get them."
    show_result(request, done, passed_over(count, 1, operator_actions.ONLY_PARKED))
