"""Pages to watch, add, change, test and remove notification targets."""

from dataclasses import replace
from typing import Any

from django import forms
from django.contrib import messages
from django.contrib.auth.decorators import permission_required
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.urls import reverse
from django.views.decorators.http import require_POST, require_safe

from cluster.region_pages import (
    NodeValues,
    gather,
    needs_named_node,
    with_node_values,
    with_own_node,
)
from rs3gw.common import pasted_text
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web.admin import webhook_secret_page
from rs3gw.common.web.form_fields import CountField, DaysField
from rs3gw.common.web.pages import page, respond
from rs3gw.common.web.results import show_result
from rs3gw.notifications import region_status, status, targets
from rs3gw.notifications.core.target_settings import DEFAULTS, FORMATS, HELP, S3
from rs3gw.notifications.models import NotificationTarget
from rs3gw.notifications.region_status import RegionTarget
from rs3gw.notifications.status import TargetStatus

CHANGE_PERMISSION = "notifications.change_notificationtarget"
STATES = {
    "ok": ("Up to date", "ok"),
    "late": ("Late", "warn"),
    "failing": ("Failing", "bad"),
    "paused": ("Paused", "off"),
}


class TargetForm(forms.Form):
    name = forms.CharField(
        help_text="Bucket rules refer to the target by this name. It cannot be changed."
    )
    endpoint = forms.CharField()
    topic = forms.CharField(required=False)
    exchange = forms.CharField(required=False)
    secret = forms.CharField(
        required=False,
        strip=False,
        max_length=2000,
        widget=forms.PasswordInput({"autocomplete": "new-password"}, render_value=True),
    )
    token = forms.CharField(
        required=False,
        widget=forms.PasswordInput({"autocomplete": "new-password"}, render_value=True),
    )
    has_token = forms.BooleanField(label="Keep the stored token", required=False, initial=True)
    message_format = forms.ChoiceField(choices=list(FORMATS.items()), required=False)
    accounts = forms.CharField(label="Teams", required=False)
    retention_days = DaysField(label="Days to retry")
    queue_limit = CountField(label="Queue limit")
    is_enabled = forms.BooleanField(label="Send events", required=False)

    def __init__(self, data: Any, target: NotificationTarget | None) -> None:
        fields = target.to_fields() if target else DEFAULTS
        super().__init__(data, initial={**fields, "accounts": ", ".join(fields["accounts"])})
        for name, text in HELP.items():
            self.fields[name].help_text = text
        self.fields["message_format"].help_text = (
            "Choose MinIO for consumers that were written for it. "
            "Redis then gets a hash of objects or a list of events instead of a stream."
        )
        if target:
            del self.fields["name"]
        if not (target and target.sealed_token):
            del self.fields["has_token"]

    def clean_endpoint(self) -> str:
        return pasted_text.unwrap(self.cleaned_data["endpoint"])

    def clean_message_format(self) -> str:
        return str(self.cleaned_data["message_format"] or self.initial["message_format"])

    def clean_name(self) -> str:
        name: str = self.cleaned_data["name"]
        if NotificationTarget.objects.filter(name=name).exists():
            raise forms.ValidationError("This name is taken. Open that target to change it.")
        return name

    def clean_accounts(self) -> list[str]:
        return str(self.cleaned_data["accounts"]).replace(",", " ").split()


def _own_targets(request: HttpRequest) -> list[TargetStatus]:
    """Return the status of each target on this node.

    A target whose queue is fine gets the error of its last test, if that has failed.
    """
    errors = dict(NotificationTarget.objects.values_list("name", "error"))
    return [
        replace(target, error=errors.get(target.name, "")) if target.state == "ok" else target
        for target in status.all_target_statuses()
    ]


def _row(target: RegionTarget) -> tuple[TargetStatus, str, str, str]:
    """Return a target with the label and tone of its state, and the node that has its error."""
    shown = target.status
    label, tone = STATES[shown.state]
    if shown.state == "ok" and shown.error:
        label, tone = "Test failed", "bad"
    elif shown.state == "ok" and not shown.delivered:
        label, tone = "No event sent yet", "off"
    return shown, label, tone, target.failing_node


@page("notifications/", "notifications")
@require_safe
@permission_required("notifications.view_notificationtarget", raise_exception=True)
@with_node_values(list[TargetStatus], _own_targets)
def targets_page(request: HttpRequest, nodes: NodeValues[list[TargetStatus]]) -> HttpResponse:
    rows = list(map(_row, region_status.combine(nodes.known)))
    context = {"title": "Notifications", "nodes": nodes, "rows": rows}
    return respond(request, "notifications/targets.html", context, live=["targets"])


@page("notifications/target/", "notification-target")
@permission_required(CHANGE_PERMISSION, raise_exception=True)
def edit_target(request: HttpRequest) -> HttpResponse:
    try:
        target = targets.get(request.GET["name"]) if "name" in request.GET else None
    except targets.NoSuchTarget as error:
        raise Http404(error.message) from None
    form = TargetForm(request.POST or None, target)
    if form.is_valid():
        name = target.name if target else form.cleaned_data["name"]
        author = request.user.get_username()
        try:
            secret = targets.save(name, form.cleaned_data, author=author, uses_new_secret=False)
        except Rs3gwError as error:
            form.add_error(getattr(error, "field", None), error.message)
        else:
            if secret:
                return webhook_secret_page(request, name, secret)
            return _response_after_save(request, targets.get(name))
    title = f"Target {target}" if target else "New notification target"
    context = {"title": title, "form": form, **(_queue_context(request, target) if target else {})}
    return respond(request, "notifications/target.html", context)


def _queue_context(request: HttpRequest, target: NotificationTarget) -> dict[str, object]:
    """Return the template context about a notification target's queues on all nodes."""
    nodes = gather(request, reverse("admin:notifications"), list[TargetStatus], _own_targets)
    found = (one for one in region_status.combine(nodes.known) if one.status.name == target.name)
    shown = next(found, None) or RegionTarget(status.target_status(target), "")
    return {"nodes": nodes, "target": shown.status, "failing_node": shown.failing_node}


def _response_after_save(request: HttpRequest, target: NotificationTarget) -> HttpResponse:
    """Test the target, and say why it may get no events."""
    problem = _try_out(target)
    warnings = [problem] if problem else []
    if not target.accounts:
        warnings.append("No bucket can use it until you enter teams, or * for all.")
    show_result(request, f"Saved {target}.{'' if problem else ' It accepted a test.'}", warnings)
    return redirect("admin:notifications")


def _try_out(target: NotificationTarget) -> str:
    """Return why a target is not known to work; "" if it accepts a test."""
    if not target.is_enabled:
        return "It gets nothing until you tick “Send events”."
    if target.message_format != S3:
        return (
            "It is not tested: consumers for MinIO expect no test. Send one if yours can take it."
        )
    try:
        targets.send_test(target)
    except Rs3gwError as error:
        return f"It did not accept a test. {error.message}"
    return ""


@page("notifications/target/<str:name>/<str:action>/", "notification-target-action", of_node=True)
@needs_named_node
@require_POST
@permission_required(CHANGE_PERMISSION, raise_exception=True)
def target_action(request: HttpRequest, name: str, action: str) -> HttpResponse:
    try:
        if action == "test":
            targets.send_test(targets.get(name))
            messages.success(request, f"{name} accepted the test{with_own_node('from')}.")
        elif action == "skip":
            targets.skip_oldest_event(targets.get(name))
            messages.success(request, f"Skipped the oldest event of {name}.")
        elif action == "remove":
            targets.delete(name, author=request.user.get_username())
            messages.success(request, f"Removed {name}.")
        else:
            raise Http404("There is no such action.")
    except Rs3gwError as error:
        messages.error(request, error.message)
    return redirect("admin:notifications")
