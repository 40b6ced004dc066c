"""The admin pages of bucket rules, which copy to remote regions."""

from functools import partial
from typing import Any

from django.contrib import admin, messages
from django.core.exceptions import PermissionDenied
from django.db.models import QuerySet
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.urls import URLPattern, path, reverse
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString
from django.views.decorators.http import require_POST

from replication.core.job_state import JobSpec
from replication.core.rules import OnDeselect
from replication.jobs import controls
from replication.log.core.owner_periods import BucketStatus, describe
from replication.log.errors import ControlError
from replication.log.sending import stopped_lanes
from replication.log.writes import bandwidth_limits
from replication.models import BucketReplicationConfig, CopyKind
from replication.regions.core.mirror_rule_checks import exclusion_hint
from replication.regions.rules import (
    effect_lookup,
    mirror_exit,
    mirror_guard,
    rule_summaries,
    rule_writes,
)
from replication.regions.rules.admin import mirror_offer, rule_obstacles
from replication.regions.rules.admin.copy_choices import CopyChoices
from replication.regions.rules.admin.preview_panel import RulePreviewMixin
from replication.regions.rules.admin.revision_pages import RuleHistoryMixin
from replication.regions.rules.admin.rule_form import FIELDSETS, RuleForm
from replication.regions.rules.admin.undelivered_pages import UndeliveredMixin, undelivered_link
from replication.regions.rules.core.rule_effects import Cause
from replication.regions.rules.core.rule_wording import describe_deletes
from replication.regions.sync_status.core.rule_progress import describe_progress
from replication.regions.sync_status.core.rule_status import State
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.units import format_duration
from rs3gw.common.web import row_ids
from rs3gw.common.web.admin import AdminMixin, ServiceModelAdmin, badge, truncated_cell
from rs3gw.common.web.limited_filters import LimitedRelatedFilter
from rs3gw.common.web.pages import redirect_back
from rs3gw.common.web.results import apply_to_selected, show_result
from rs3gw.common.web.undo import Undo

_NAME = "replication_bucketreplicationconfig"
COLUMNS = ["name", "route", "status", "lag", "pause_button"]
LINE_CHARS_MAX = 240
Rules = QuerySet[BucketReplicationConfig]


def _small_lines(*texts: str) -> SafeString:
    return format_html_join(
        "", "{}", ([truncated_cell(one, LINE_CHARS_MAX)] for one in texts if one)
    )


class RuleListMixin(AdminMixin):
    """Shows the state of each rule in the list."""

    list_title = "Rules"

    class Media:
        css = {"all": ["console/rules.css"]}

    def get_urls(self) -> list[URLPattern]:
        view = self.admin_site.admin_view(require_POST(self.pause_view))
        route = "<str:rule_id>/<str:action>-now/"
        return [path(route, view, name=f"{_NAME}_steer"), *super().get_urls()]

    def get_changelist_instance(self, request: HttpRequest) -> Any:
        """Load the states of all rules on the page at once."""
        page = super().get_changelist_instance(request)
        summaries = rule_summaries.summarize(page.result_list)
        for rule, summary in zip(page.result_list, summaries, strict=True):
            rule.summary = summary
        return page

    def get_list_display(self, request: HttpRequest) -> Any:
        """Hide the buttons from read-only users."""
        may_change = self.has_change_permission(request)
        return [name for name in COLUMNS if name != "pause_button" or may_change]

    @admin.display(description="Copies", ordering="bucket")
    def route(self, rule: Any) -> SafeString:
        is_renamed = rule.destination_bucket not in ("", rule.bucket)
        there = rule.region.name + (f"/{rule.destination_bucket}" if is_renamed else "")
        objects = _small_lines(
            rule.summary.objects, describe_deletes(rule.to_rule()), rule.summary.limit
        )
        return format_html("<bdi>{}</bdi> <bdi>→ {}</bdi>{}", rule.bucket, there, objects)

    @admin.display(description="State", ordering="is_enabled")
    def status(self, rule: Any) -> SafeString:
        origin = "mirror" if rule.is_mirror else rule.home and f"shared by {rule.home}"
        summary = rule.summary
        status, progress = summary.status, summary.status.progress
        is_shown = progress.is_copying or progress.rate_bytes_per_second
        figures = [describe_progress(progress)] if is_shown else []
        unknown = [] if status.state is State.UNKNOWN else progress.unknown
        why = _small_lines(status.reason, *figures, *unknown, *summary.reasons)
        if not status.is_finished:
            why += undelivered_link(rule)
        return format_html("{} {}{}", badge(summary.label, summary.tone), origin, why)

    @admin.display(description="Lag")
    def lag(self, rule: Any) -> str:
        seconds = rule.summary.status.oldest_seconds
        return format_duration(seconds) if seconds else "–"

    @admin.display(description="Action")
    def pause_button(self, rule: BucketReplicationConfig) -> SafeString | str:
        if not rule.is_enabled:
            return "–"
        action = "resume" if rule.is_paused else "pause"
        url = reverse(f"admin:{_NAME}_steer", args=[row_ids.id_of(rule), action])
        button = '<button class="small" formaction="{0}" aria-label="{1} {2}">{1}</button>'
        return format_html(button, url, action.capitalize(), rule.name)

    def pause_view(self, request: HttpRequest, rule_id: str, action: str) -> HttpResponse:
        """Pause or resume a rule, and return to the list."""
        rule = self.get_object(request, rule_id)
        is_known = action in ("pause", "resume")
        if rule is None or not is_known or not self.has_change_permission(request, rule):
            raise PermissionDenied
        author = request.user.get_username()
        try:
            if action == "pause":
                rule_writes.pause_rule(rule, author=author)
                message, opposite = f"Paused {rule.name}; its changes wait.", "resume"
                warnings = rule_obstacles.to_pausing([rule])
            else:
                rule_writes.resume_rule(rule, author=author)
                message, opposite = f"Resumed {rule.name}.", "pause"
                warnings = rule_obstacles.to_sending([rule])
            url = reverse(f"admin:{_NAME}_steer", args=[rule_id, opposite])
            show_result(request, message, warnings, Undo(url, "rule", rule.name))
        except Rs3gwError as error:
            messages.error(request, error.message)
        return redirect_back(request, f"admin:{_NAME}_changelist")


def _start_comparison(rule: BucketReplicationConfig, *, is_dry_run: bool, author: str) -> None:
    if missing := describe(rule_writes.bucket_status(rule), rule.bucket, rule.owner):
        raise ControlError(f"{missing} There is nothing to compare.")
    order = JobSpec(
        kind=CopyKind.VERIFY, region=rule.region.name, bucket=rule.bucket, is_dry_run=is_dry_run
    )
    controls.start(order, "asked for", author=author)


def _compare_selected(request: HttpRequest, rules: Rules, done: str, *, is_dry_run: bool) -> None:
    start = partial(_start_comparison, is_dry_run=is_dry_run)
    stopped = partial(stopped_lanes.reasons_for_jobs, *{rule.region.name for rule in rules})
    apply_to_selected(request, rules, start, done, stopped)


def _warn_of_shortfalls(request: HttpRequest, rule: BucketReplicationConfig) -> HttpResponse | None:
    """Say what a saved rule does not do; if it does nothing, return to its form, which says why."""
    effect = effect_lookup.effect(rule.to_rule())
    if effect.has(Cause.OFF):
        return None
    if effect.is_none:
        messages.warning(request, f"Saved the rule {rule}, but it has no effect.")
        return redirect(f"admin:{_NAME}_change", row_ids.id_of(rule))
    for warning in effect.warnings():
        messages.warning(request, warning)
    return None


@admin.register(BucketReplicationConfig)
class BucketReplicationConfigAdmin(
    RulePreviewMixin, RuleHistoryMixin, RuleListMixin, UndeliveredMixin, ServiceModelAdmin
):
    form = RuleForm
    nouns = ("rule", "rules")
    fieldsets = FIELDSETS
    list_filter = ["is_enabled", "is_paused", ("region", LimitedRelatedFilter)]
    list_select_related = ["region"]
    actions = ["pause", "resume", "compare", "repair", "lift_limit"]
    search_fields = ["name", "bucket"]
    search_help_text = "Search by name or bucket"

    def has_operate_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("replication.change_bucketreplicationconfig")

    @admin.action(description="Lift the bandwidth limit for an hour", permissions=["operate"])
    def lift_limit(self, request: HttpRequest, queryset: Rules) -> None:
        for rule in queryset:
            bandwidth_limits.lift_limit(
                scope="rule",
                name=rule.name,
                seconds=bandwidth_limits.LIFT_SECONDS_DEFAULT,
                author=request.user.get_username(),
            )
        done = f"Rules whose limit is lifted for an hour: {len(queryset)}."
        show_result(request, done, rule_obstacles.to_lifting(queryset))

    def get_readonly_fields(self, request: HttpRequest, obj: Any = None) -> list[str]:
        return ["name", "home", "of_mirror"] if obj else []

    def has_delete_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        is_kept = obj is not None and obj.is_mirror and mirror_guard.is_protected(obj.to_rule())
        return not is_kept and super().has_delete_permission(request, obj)

    @admin.display(description="Part of a mirror")
    def of_mirror(self, rule: BucketReplicationConfig) -> str:
        advice = exclusion_hint(rule.bucket, rule.region.name).replace("`", "")
        return f"This rule cannot be deleted, switched off or narrowed. {advice}"

    def get_fieldsets(self, request: HttpRequest, obj: Any = None) -> Any:
        """Show the home region of a shared rule, and whether a mirror keeps the rule."""
        if obj is None:
            return [
                (title, {**group, "fields": [name for name in group["fields"] if name != "left"]})
                for title, group in self.fieldsets
            ]
        first, *others = self.fieldsets
        has_bucket = rule_writes.bucket_status(obj) is BucketStatus.PRESENT
        after = ["home"] if obj.home else []
        before = ["of_mirror"] if has_bucket and obj.is_mirror else []
        return [(None, {"fields": [*before, *first[1]["fields"], *after]}), *others]

    def save_model(self, request: HttpRequest, obj: Any, form: Any, change: bool) -> None:  # noqa: FBT001
        self.refuse_stale(request, obj)
        saved, warnings = mirror_exit.save_rule(
            leave_mirror=mirror_offer.is_accepted(request, obj),
            name=obj.name,
            bucket=obj.bucket,
            region=obj.region,
            copies_existing=form.cleaned_data["copies_existing"],
            left=OnDeselect(form.cleaned_data["left"]) if form.cleaned_data["left"] else None,
            author=request.user.get_username(),
            **CopyChoices.from_form(request.POST).fields(),
            **obj.to_rule().options(),
        )
        self.adopt(obj, saved)
        for warning in warnings:
            messages.warning(request, warning)

    def warnings_about(self, row: BucketReplicationConfig) -> list[str]:
        if not row.is_enabled:
            return []
        return list(stopped_lanes.reasons_for_rules(row.region.name))

    def response_add(
        self, request: HttpRequest, obj: Any, post_url_continue: str | None = None
    ) -> HttpResponse:
        return _warn_of_shortfalls(request, obj) or super().response_add(request, obj)

    def response_change(self, request: HttpRequest, obj: Any) -> HttpResponse:
        return _warn_of_shortfalls(request, obj) or super().response_change(request, obj)

    @admin.action(description="Pause", permissions=["operate"])
    def pause(self, request: HttpRequest, queryset: Rules) -> None:
        obstacles = partial(rule_obstacles.to_pausing, queryset)
        apply_to_selected(request, queryset, rule_writes.pause_rule, "paused", obstacles)

    @admin.action(description="Resume", permissions=["operate"])
    def resume(self, request: HttpRequest, queryset: Rules) -> None:
        obstacles = partial(rule_obstacles.to_sending, queryset)
        apply_to_selected(request, queryset, rule_writes.resume_rule, "resumed", obstacles)

    @admin.action(description="Compare with the copy", permissions=["operate"])
    def compare(self, request: HttpRequest, queryset: Rules) -> None:
        _compare_selected(request, queryset, "being compared", is_dry_run=True)

    @admin.action(description="Compare and repair the copy", permissions=["operate"])
    def repair(self, request: HttpRequest, queryset: Rules) -> None:
        _compare_selected(request, queryset, "being repaired", is_dry_run=False)

    def delete_model(self, request: HttpRequest, obj: Any) -> None:
        rule_writes.delete_rule(rule=obj, author=request.user.get_username())
        self.log_deleted(request, obj)
