"""Jobs between regions, and held deletes, in the admin."""

from django.contrib import admin
from django.db.models import QuerySet
from django.http import HttpRequest
from django.utils.safestring import SafeString

from replication.jobs.admin import JobAdmin, change_all
from replication.log import job_owners
from replication.models import CopyJob, DeleteHold, HoldState, JobState
from replication.regions import held_deletes
from rs3gw.common.units import format_bytes
from rs3gw.common.web.admin import ReadOnlyModelAdmin, badge, long_text, state_badge

HOLD_TONES = {HoldState.HELD: "bad", HoldState.RELEASED: "off", HoldState.REJECTED: "off"}


@admin.register(CopyJob)
class CopyJobAdmin(JobAdmin):
    list_display = [
        "title",
        "status",
        "progress",
        "time_left",
        "sent",
        "differences",
        "problem",
        "started_at",
    ]
    list_filter = ["kind", "state", "region"]
    search_fields = ["name"]
    search_help_text = "Search by rule, bucket or region"
    fields = [
        "kind",
        "status",
        "region",
        "bucket",
        "key",
        "rule",
        "is_dry_run",
        "progress",
        "compared",
        "time_left",
        "sent",
        "differences",
        "why",
        "some_keys",
        "reason",
        "last_error",
        "node",
        "changed_by",
        "started_at",
        "worked_at",
        "finished_at",
    ]

    @admin.display(description="Job", ordering="name")
    def title(self, job: CopyJob) -> str:
        return str(job)

    @admin.display(description="State", ordering="state")
    def status(self, job: CopyJob) -> SafeString:
        if job.is_open and job_owners.bucket_status(job).is_lost:
            return badge("Bucket deleted", "off")
        if job.state == JobState.DONE and job.left:
            return badge("Done, differences left", "warn")
        return super().status(job)

    @admin.display(description="Compared")
    def compared(self, job: CopyJob) -> str:
        return (
            f"{job.done_objects:,} of {job.total_objects:,} versions, "
            f"{format_bytes(job.done_bytes)} of {format_bytes(job.total_bytes)}"
        )

    @admin.display(description="Sent")
    def sent(self, job: CopyJob) -> str:
        return f"{job.sent_objects:,} ({format_bytes(job.sent_bytes)})" if job.sent_objects else "–"

    @admin.display(description="Differing keys")
    def differences(self, job: CopyJob) -> str:
        return f"{job.differing:,}, {job.left:,} of them left" if job.differing else "–"


@admin.register(DeleteHold)
class DeleteHoldAdmin(ReadOnlyModelAdmin):
    list_display = ["__str__", "status", "held", "some_keys", "held_since", "decided_by"]
    list_filter = ["state", "region"]
    search_fields = ["bucket"]
    search_help_text = "Search by bucket"
    actions = ["release", "reject"]
    fields = [
        "bucket",
        "region",
        "is_outgoing",
        "status",
        "held",
        "some_keys",
        "node_id",
        "held_since",
        "decided_by",
        "decided_at",
    ]

    def get_queryset(self, request: HttpRequest) -> QuerySet[DeleteHold]:
        """Hide the rows that only count deletes."""
        return super().get_queryset(request).exclude(state=HoldState.COUNTING)

    def has_operate_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("replication.change_deletehold")

    @admin.display(description="State", ordering="state")
    def status(self, hold: DeleteHold) -> SafeString:
        if hold.state == HoldState.HELD and hold.decision:
            return badge(f"Decided: {hold.decision}", "info")
        return state_badge(hold, "state", HOLD_TONES)

    @admin.display(description="Example keys")
    def some_keys(self, hold: DeleteHold) -> SafeString | str:
        return long_text(", ".join(hold.sample))

    @admin.action(description="Release: delete the objects here too", permissions=["operate"])
    def release(self, request: HttpRequest, queryset: QuerySet[DeleteHold]) -> None:
        change_all(request, queryset, held_deletes.release_deletes, "released")

    @admin.action(description="Reject: keep the objects", permissions=["operate"])
    def reject(self, request: HttpRequest, queryset: QuerySet[DeleteHold]) -> None:
        change_all(request, queryset, held_deletes.reject_deletes, "rejected")
