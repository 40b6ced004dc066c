"""The pages for fail-overs and drills."""

import math
from collections.abc import Callable
from dataclasses import asdict
from functools import partial
from typing import Any

from django import forms
from django.conf import settings
from django.contrib import messages
from django.contrib.auth.decorators import permission_required
from django.core.exceptions import PermissionDenied
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_POST

from replication.regions.failover import (
    drills,
    operator_steps,
    plan_display,
    report_exchange,
    takeover_plan,
)
from replication.regions.failover.core import HOLD_SECONDS, HOLD_SECONDS_MAX
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web.form_fields import DurationField
from rs3gw.common.web.pages import page, respond

needs = partial(permission_required, raise_exception=True)
SWITCH_PERMISSION, DRILL_PERMISSION = (
    "replication.change_replicationregion",
    "replication.change_copyjob",
)
DRILLS_SHOWN = 10
BUTTONS: dict[str, tuple[Any, str, str]] = {
    "cancel": (operator_steps.cancel, SWITCH_PERMISSION, "Cancelled the fail-over."),
    "compare": (operator_steps.compare, DRILL_PERMISSION, "Started comparing the buckets."),
    "drill": (drills.start, DRILL_PERMISSION, "Started a drill."),
    "stop": (drills.stop, DRILL_PERMISSION, "Stopped the drill."),
}


class PromoteForm(forms.Form):
    buckets = forms.MultipleChoiceField(widget=forms.CheckboxSelectMultiple)
    hold_seconds = DurationField(
        label="Refuse writes for at most",
        initial=HOLD_SECONDS,
        min_value=1,
        max_value=HOLD_SECONDS_MAX,
        help_text="A planned fail-over is cancelled if copying the last changes takes longer.",
    )
    force = forms.BooleanField(
        required=False,
        label="Force the fail-over, and accept the loss of recent writes",
        help_text=(
            "Switches immediately. Missing writes are copied later if the old main region "
            "returns with its data."
        ),
    )


class ScheduleForm(forms.Form):
    interval_seconds = DurationField(
        label="Run a drill every", required=False, help_text="Such as 7 days. Empty: never."
    )
    rpo_seconds = DurationField(
        label="RPO target",
        required=False,
        help_text="A drill fails if writes older than this are missing.",
    )
    rto_seconds = DurationField(
        label="RTO target",
        required=False,
        help_text="A drill fails if switching takes longer than this.",
    )


@page("failover/", "failover")
@needs("replication.view_replicationregion")
def overview(request: HttpRequest) -> HttpResponse:
    sites = [
        {
            **_plan_context(takeover_plan.build_plan(region, asks=False)),
            "drills": drills.history(region)[:DRILLS_SHOWN],
            "schedule": drills.schedules().get(region),
        }
        for region in report_exchange.partners()
    ]
    context = {"title": "Fail-over", "own": settings.RS3GW_REGION, "sites": sites}
    return respond(request, "replication/failover.html", context, live=["failover"])


@page("failover/<str:region>/do/<str:name>/", "failover-do")
@require_POST
def run_action(request: HttpRequest, region: str, name: str) -> HttpResponse:
    if name not in BUTTONS:
        raise Http404
    action, permission, done = BUTTONS[name]
    if not request.user.has_perm(permission):
        raise PermissionDenied
    try:
        action(_partner_or_404(region), author=request.user.get_username())
        messages.success(request, done)
    except Rs3gwError as error:
        messages.error(request, error.message)
    return redirect("admin:failover")


@page("failover/<str:region>/promote/", "failover-promote")
@needs(SWITCH_PERMISSION)
def promote(request: HttpRequest, region: str) -> HttpResponse:
    current = takeover_plan.build_plan(_partner_or_404(region), asks=request.method == "GET")
    form: Any = PromoteForm(
        request.POST if request.method == "POST" else None,
        initial={"buckets": [row.bucket for row in current.movable]},
    )
    form.fields["buckets"].choices = [(r.bucket, r.bucket) for r in current.outside if not r.unfit]
    if current.mirror:
        del form.fields["buckets"]

    if not current.is_reachable:
        # Only a forced fail-over is possible, and it does not wait.
        del form.fields["hold_seconds"]
        form.fields["force"].required = True
        form.fields["force"].error_messages["required"] = (
            f"{region} does not answer, so the fail-over must be forced. Tick this to go on."
        )

    def save(*, hold_seconds: float = HOLD_SECONDS, **options: Any) -> None:
        operator_steps.promote(region, hold_seconds=math.ceil(hold_seconds), **options)

    context = _plan_context(current)
    verb = "Keep" if context["view"].is_main_for_all else "Make"
    title = f"{verb} {settings.RS3GW_REGION} the main region"
    context |= {"title": title, "button": title}
    return _form_page(request, form, save, context, "replication/failover_promote.html")


@page("failover/<str:region>/hand-over/", "failover-hand-over")
@needs(SWITCH_PERMISSION)
def hand_over(request: HttpRequest, region: str) -> HttpResponse:
    title = f"Ask {_partner_or_404(region)} to take over"
    effects = [
        f"{region} starts a planned fail-over.",
        f"{settings.RS3GW_REGION} refuses writes while it sends its last changes, and is the "
        "standby afterwards.",
        f"Then send your clients to {region}.",
    ]
    form = forms.Form(request.POST if request.method == "POST" else None)
    notes = takeover_plan.build_plan(region, asks=False).notes
    context = {"title": title, "button": title, "effects": [*effects, *notes]}
    return _form_page(request, form, partial(operator_steps.hand_over, region), context)


def _plan_context(plan: takeover_plan.FailoverPlan) -> dict[str, Any]:
    return {"plan": plan, "view": plan_display.build_display(plan)}


@page("failover/<str:region>/release/", "failover-release")
@needs(SWITCH_PERMISSION)
def release(request: HttpRequest, region: str) -> HttpResponse:
    title = "Let both regions take writes"
    intro = (
        "Buckets outside a mirror have no main region afterwards, and their rules copy both ways. "
        "If both regions change the same object, the bucket's conflict strategy decides."
    )
    form = forms.Form(request.POST if request.method == "POST" else None)
    context = {"title": title, "button": title, "intro": intro}
    return _form_page(
        request, form, partial(operator_steps.release_write_holds, _partner_or_404(region)), context
    )


@page("failover/<str:region>/schedule/", "failover-schedule")
@needs(DRILL_PERMISSION)
def schedule(request: HttpRequest, region: str) -> HttpResponse:
    stored = asdict(drills.schedules().get(_partner_or_404(region), drills.DrillSchedule()))
    form = ScheduleForm(request.POST or None, initial={n: v or None for n, v in stored.items()})

    def save(*, author: str, **seconds: float | None) -> None:
        wanted = drills.DrillSchedule(**{n: math.ceil(v or 0) for n, v in seconds.items()})
        drills.save_schedule(region, wanted, author=author)

    return _form_page(request, form, save, {"title": f"Schedule drills with {region}"})


def _partner_or_404(region: str) -> str:
    if region not in report_exchange.partners():
        raise Http404
    return region


def _form_page(
    request: HttpRequest,
    form: forms.Form,
    save: Callable[..., None],
    context: dict[str, Any],
    template: str = "console/form.html",
) -> HttpResponse:
    if form.is_valid():
        try:
            save(**form.cleaned_data, author=request.user.get_username())
            return redirect("admin:failover")
        except Rs3gwError as error:
            form.add_error(None, error.message)
    return respond(request, template, context | {"form": form})
