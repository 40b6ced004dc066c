"""The admin page of index comparisons with other nodes."""

from django.contrib import admin
from django.utils.safestring import SafeString

from cluster.relay.region_lists import NodeOwnedAdmin
from replication.jobs.admin import JobAdmin
from replication.models import Comparison, JobState
from replication.models.jobs import JobOutcome
from rs3gw.common.web.admin import badge, truncated_cell


@admin.register(Comparison)
class ComparisonAdmin(NodeOwnedAdmin, JobAdmin):
    time_field = "created_at"
    list_title = "Comparisons"
    list_display = [
        "created_at",
        "peer",
        "status",
        "progress",
        "keys_differing",
        "keys_repaired",
        "why",
        "changed_by",
    ]
    list_filter = ["state", "peer", "is_dry_run"]
    ordering = ["-pk"]
    fields = [
        "peer",
        "bucket",
        "status",
        "progress",
        "is_dry_run",
        "changed_by",
        "created_at",
        "started_at",
        "finished_at",
        "is_control_equal",
        "keys_differing",
        "keys_in_flight",
        "keys_repaired",
        "keys_left",
        "why",
        "some_keys",
        "last_error",
    ]

    @admin.display(description="Outcome", ordering="state")
    def status(self, job: Comparison) -> SafeString:
        if job.state != JobState.DONE or job.outcome == JobOutcome.NOTHING_DONE:
            return super().status(job)
        if job.is_equal:
            return badge("Equal", "ok")
        return badge("Repaired", "warn") if job.is_clean else badge("Different", "bad")

    @admin.display(description="Causes")
    def why(self, job: Comparison) -> SafeString | str:
        causes = [f"{cause} {count}" for cause, count in sorted(job.causes.items())]
        control = [] if job.is_control_equal else ["settings or buckets differ"]
        return truncated_cell(job.explanation or ", ".join([*control, *causes]))
