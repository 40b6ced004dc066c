"""Shows a rule's status on its pages, and lists what it has not delivered."""

from typing import Any

from django import forms
from django.contrib import messages
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404, redirect
from django.urls import reverse
from django.utils.html import format_html
from django.utils.http import urlencode
from django.utils.safestring import SafeString

from replication.models import BucketReplicationConfig
from replication.regions.rules import backlog_removal, rule_summaries, rules_of_teams
from replication.regions.rules.member_wording import page_for_caller
from replication.regions.sync_status import rule_statuses, undelivered
from replication.regions.sync_status.core.rule_progress import describe_progress
from rs3gw.common.web.admin import AdminMixin
from rs3gw.common.web.pages import errors_as_messages, page, respond
from rs3gw.people import members


def undelivered_url(rule: BucketReplicationConfig) -> str:
    return f"{reverse('admin:undelivered')}?{urlencode({'rule': rule.name})}"


def undelivered_link(rule: BucketReplicationConfig) -> SafeString:
    return format_html('<a class="why" href="{}">What is not delivered</a>', undelivered_url(rule))


class UndeliveredMixin(AdminMixin):
    """Adds a rule's status to its form, and to the question of whether to delete it."""

    delete_confirmation_template = "replication/delete_rule.html"

    def render_change_form(
        self, request: HttpRequest, context: dict[str, Any], *args: Any, **kwargs: Any
    ) -> HttpResponse:
        saved = self.get_object(request, context.get("object_id") or "0")
        if saved is not None and saved.is_enabled:
            [summary] = rule_summaries.summarize([saved])
            context.update(summary=summary, progress=describe_progress(summary.status.progress))
        return super().render_change_form(request, context, *args, **kwargs)

    def delete_view(
        self, request: HttpRequest, object_id: str, extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        rule = self.get_object(request, object_id) if request.method == "GET" else None
        status = rule and rule_statuses.of_rule(rule.to_rule())
        return super().delete_view(request, object_id, {"status": status, **(extra_context or {})})


@page("undelivered/", "undelivered", members=members.any_member)
def undelivered_page(request: HttpRequest) -> HttpResponse:
    """List one page of the changes that a rule has not delivered."""
    user = request.user
    if user.is_staff and not user.has_perm("replication.view_bucketreplicationconfig"):
        raise PermissionDenied
    row = _requested_rule(request)
    with errors_as_messages(request):
        found = page_for_caller(undelivered.read_page(row.to_rule(), request.GET.get("start", "")))
        context = {"title": f"Not delivered by {row.name}", "rule": row, "found": found}
        return respond(request, "replication/undelivered.html", context)
    return redirect(undelivered_url(row))


class GiveUpForm(forms.Form):
    objects = forms.IntegerField(min_value=0)


@page("undelivered/give-up/", "give-up-backlog")
def give_up_page(request: HttpRequest) -> HttpResponse:
    """Show the size of a rule's backlog, and give it up when the person confirms."""
    if not request.user.has_perm("replication.change_bucketreplicationconfig"):
        raise PermissionDenied
    row, form = _requested_rule(request), GiveUpForm(request.POST)
    if form.is_valid():
        with errors_as_messages(request):
            seen, author = form.cleaned_data["objects"], request.user.get_username()
            backlog_removal.give_up(row, seen_objects=seen, author=author)
            messages.success(request, f"Gave up the backlog. {row.name} copies only later changes.")
        return redirect(undelivered_url(row))
    context = {
        "title": f"Give up the backlog of {row.name}?",
        "rule": row,
        "status": rule_statuses.of_rule(row.to_rule()),
        "list_url": undelivered_url(row),
    }
    return respond(request, "replication/give_up_backlog.html", context)


def _requested_rule(request: HttpRequest) -> BucketReplicationConfig:
    name = request.GET.get("rule", "").replace("\0", "")
    return get_object_or_404(rules_of_teams.visible_rules(request.user), name=name)
