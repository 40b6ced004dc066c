"""The trace page: where a key is, why a copy is missing, and buttons to repair that."""

from typing import Any

from django import forms
from django.conf import settings
from django.contrib import messages
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.utils.http import urlencode
from django.views.decorators.http import require_POST

from cluster import relay
from cluster.region_pages import NO_NODE_NAMED, is_for_one_node
from replication.log.sending import operator_actions, stopped_lanes
from replication.log.status import failures, selectors
from replication.models import DestinationKind
from replication.regions.copying import single_object
from replication.regions.tracing.core.timeline import build_timeline
from replication.regions.tracing.core.trace_summary import newest_local_version, summarise
from replication.regions.tracing.key_trace import TraceQuery, trace
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web import row_ids
from rs3gw.common.web.admin import trace_url
from rs3gw.common.web.pages import page, respond
from rs3gw.common.web.results import show_result
from rs3gw.storage.selectors import bucket_names, get_bucket

BUCKETS_MAX = 500
VERSIONS_MAX = 20


class TraceForm(forms.Form):
    bucket = forms.CharField(max_length=63)
    key = forms.CharField(max_length=1024, strip=False)
    version_id = forms.CharField(max_length=64, required=False)


class TraceActionForm(TraceForm):
    """An action on a key; one of these fields is set."""

    copy = forms.CharField(max_length=63, required=False)
    hurry = forms.CharField(max_length=63, required=False)
    retry = forms.IntegerField(min_value=1, max_value=2**62, required=False)


@page("trace/", "trace")
def trace_page(request: HttpRequest) -> HttpResponse:
    """Query every node and region for a key, and show where it is missing."""
    context: dict[str, Any] = {
        "title": "Trace an object",
        "asked": request.GET,
        "buckets": bucket_names(limit=BUCKETS_MAX),
        "own_region": settings.RS3GW_REGION,
    }
    if "key" in request.GET:
        form = TraceForm(request.GET)
        if form.is_valid():
            context |= _trace_context(form.cleaned_data)
        else:
            context["problem"] = "Give a bucket, and a key of 1 to 1024 bytes in it."
    # Refresh only while a change is in transit: each trace asks all nodes and regions.
    is_live = "live" in request.GET or ("summary" in context and context["summary"].is_moving)
    return respond(request, "replication/trace.html", context, live=["trace"] if is_live else [])


def _trace_context(data: dict[str, str]) -> dict[str, Any]:
    question = TraceQuery(
        bucket=data["bucket"], key=data["key"], version_id=data["version_id"] or None
    )
    try:
        report = trace(question)
    except Rs3gwError as error:
        return {"problem": error.message}
    rules = [rule for rule in report["rules"] if rule["bucket"] == question.bucket]
    newest, summary = newest_local_version(report), summarise(report)
    rule_ids = {name: row_ids.id_from([name]) for name in selectors.rule_names(question.bucket)}
    regions = [{"place": place, "rule_id": rule_ids.get(place.rule)} for place in summary.regions]
    return {
        "subtitle": question.key,
        "query": urlencode({name: value for name, value in data.items() if value}),
        "report": report,
        "summary": summary,
        "regions": regions,
        "about": next((region for region in regions if region["place"] == summary.about), None),
        "newest": newest,
        "steps": build_timeline(report["events"], rules, newest.dot if newest else (0, 0)),
        "versions": report["versions"][:VERSIONS_MAX],
    }


@page("trace/act/", "trace-act")
@require_POST
def trace_action(request: HttpRequest) -> HttpResponse:
    """Copy the object to a region once more, or retry a stuck delivery."""
    form = TraceActionForm(request.POST)
    if not form.is_valid():
        messages.error(request, "Enter a bucket and a key.")
        return redirect(trace_url("", ""))
    data = form.cleaned_data
    right = "change_copyjob" if data["copy"] else "change_delivery"
    if not request.user.has_perm(f"replication.{right}"):
        raise PermissionDenied
    try:
        _run_action(request, data)
    except Rs3gwError as error:
        messages.error(request, error.message)
    return redirect(trace_url(data["bucket"], data["key"], data["version_id"]))


def _run_action(request: HttpRequest, data: dict[str, Any]) -> None:
    if region := data["copy"]:
        bucket, author = get_bucket(data["bucket"]), request.user.get_username()
        single_object.copy_once(bucket=bucket, key=data["key"], region=region, author=author)
        stopped = stopped_lanes.reasons_for_jobs(region)
        show_result(request, f"The object is being copied to {region}.", stopped)
    elif not is_for_one_node(request):
        # Any node may have changes that wait for a region, but a delivery belongs to one node.
        if data["hurry"]:
            relay.post_to_all(request, request.path)
        else:
            messages.error(request, NO_NODE_NAMED)
    elif region := data["hurry"]:
        operator_actions.retry_failures(
            cause="", kind=DestinationKind.REGION, destination=region, state=failures.WAITING
        )
        stopped = stopped_lanes.reasons_for(DestinationKind.REGION, region)
        show_result(request, f"Retrying the link to {region} now.", stopped)
    elif parked := failures.parked_deliveries(limit=1, pk=data["retry"] or 0):
        operator_actions.retry_parked(parked)
        stopped = stopped_lanes.reasons_for_deliveries(parked)
        show_result(request, "The change is being sent again.", stopped)
    else:
        messages.warning(request, "The change was given up.")
