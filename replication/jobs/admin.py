"""The columns and actions that the admin pages of all jobs share."""

from typing import Any

from django.contrib import admin
from django.db.models import QuerySet
from django.http import HttpRequest
from django.utils.html import format_html
from django.utils.safestring import SafeString

from replication.jobs import controls
from replication.models import JobState
from rs3gw.common.units import format_duration
from rs3gw.common.web.admin import ReadOnlyModelAdmin, badge, key_trace_links, truncated_cell
from rs3gw.common.web.results import apply_to_selected


class JobAdmin(ReadOnlyModelAdmin):
    actions = ["pause", "resume", "cancel"]

    def has_operate_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm(f"replication.change_{self.opts.model_name}")

    @admin.display(description="State", ordering="state")
    def status(self, job: Any) -> SafeString:
        return badge(job.status_label, job.status_tone)

    @admin.display(description="Progress")
    def progress(self, job: Any) -> SafeString:
        return format_html(
            '<progress max="100" value="{0}" aria-label="{0} %"></progress> {0} %', job.percent
        )

    @admin.display(description="Time left")
    def time_left(self, job: Any) -> str:
        left = job.seconds_left
        return "–" if left is None or job.state != JobState.RUNNING else format_duration(left)

    @admin.display(description="Causes")
    def why(self, job: Any) -> str:
        return ", ".join(f"{cause} {count:,}" for cause, count in sorted(job.causes.items())) or "–"

    @admin.display(description="Example keys")
    def some_keys(self, job: Any) -> SafeString | str:
        return key_trace_links(job.sample)

    @admin.display(description="Explanation")
    def problem(self, job: Any) -> SafeString | str:
        return truncated_cell(job.explanation)

    @admin.action(description="Pause", permissions=["operate"])
    def pause(self, request: HttpRequest, queryset: QuerySet[Any]) -> None:
        apply_to_selected(request, queryset, controls.pause, "paused")

    @admin.action(description="Resume", permissions=["operate"])
    def resume(self, request: HttpRequest, queryset: QuerySet[Any]) -> None:
        apply_to_selected(request, queryset, controls.resume, "resumed")

    @admin.action(description="Cancel", permissions=["operate"])
    def cancel(self, request: HttpRequest, queryset: QuerySet[Any]) -> None:
        apply_to_selected(request, queryset, controls.cancel, "cancelled")
