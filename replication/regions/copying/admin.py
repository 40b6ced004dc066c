"""The admin page of the region's jobs."""

from django.contrib import admin
from django.utils.safestring import SafeString

from replication.jobs.admin import JobAdmin
from replication.log import job_owners
from replication.models import CopyJob
from rs3gw.common.units import format_bytes
from rs3gw.common.web.admin import badge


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
        "explanation",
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
