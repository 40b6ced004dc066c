"""The admin pages of healing jobs, and of missing and damaged bodies."""

from django.contrib import admin
from django.db.models import QuerySet
from django.http import HttpRequest
from django.utils.safestring import SafeString

from cluster.relay.region_lists import NodeOwnedAdmin
from replication.jobs.admin import JobAdmin
from replication.models import DamagedBody, HealingItem, HealingJob, ItemKind
from replication.repair.healing import body_health, scrub_budget
from rs3gw.common.units import format_bytes, format_rate
from rs3gw.common.web.admin import badge, truncated_cell


@admin.register(HealingJob)
class HealingJobAdmin(NodeOwnedAdmin, JobAdmin):
    time_field = "started_at"
    list_title = "healing jobs"
    list_display = [
        "kind",
        "status",
        "progress",
        "moved",
        "dropped",
        "damaged_bodies",
        "rate",
        "time_left",
        "why",
        "problem",
        "started_at",
    ]
    list_filter = ["kind", "state"]
    ordering = ["-pk"]
    fields = [
        "kind",
        "status",
        "progress",
        "checked",
        "moved",
        "dropped",
        "damaged_bodies",
        "rate",
        "time_left",
        "budget",
        "reason",
        "last_error",
        "changed_by",
        "started_at",
        "finished_at",
    ]

    def list_warnings(self) -> list[str]:
        """Return the placement requirements that are not met."""
        summary = body_health.summary()
        return [text for text in (*summary.violations, summary.withheld) if text]

    @admin.display(description="Budget")
    def budget(self, job: HealingJob) -> str:
        return scrub_budget.describe(job) or "–"

    @admin.display(description="Checked")
    def checked(self, job: HealingJob) -> str:
        return (
            f"{job.done_bodies:,} of {job.total_bodies:,} bodies, "
            f"{format_bytes(job.done_bytes)} of {format_bytes(job.total_bytes)}"
        )

    @admin.display(description="Fetched or sent")
    def moved(self, job: HealingJob) -> str:
        return _count_and_size(job.moved_bodies, job.moved_bytes)

    @admin.display(description="Dropped here")
    def dropped(self, job: HealingJob) -> str:
        return _count_and_size(job.dropped_bodies, job.dropped_bytes)

    @admin.display(description="Rate")
    def rate(self, job: HealingJob) -> str:
        return format_rate(job.rate_bytes_per_second) if job.rate_bytes_per_second else "–"

    @admin.display(description="Reason")
    def why(self, job: HealingJob) -> SafeString | str:
        return truncated_cell(job.reason)


def _count_and_size(bodies: int, size_bytes: int) -> str:
    return f"{bodies:,} ({format_bytes(size_bytes)})" if bodies else "–"


@admin.register(HealingItem)
class HealingItemAdmin(NodeOwnedAdmin):
    nouns = ("queued file", "queued files")
    list_display = ["sha256", "what", "size", "live_copies", "attempts", "problem", "created_at"]
    list_filter = ["kind"]
    search_fields = ["=sha256"]
    search_help_text = "Search by full hash"
    # There may be millions of rows, so each order and search must have an index.
    sortable_by = ()

    def get_ordering(self, request: HttpRequest) -> tuple[str, ...]:
        return ("-attempts", "-pk") if "kind__exact" in request.GET else ("-pk",)

    def get_search_results(
        self, request: HttpRequest, queryset: QuerySet[HealingItem], search_term: str
    ) -> tuple[QuerySet[HealingItem], bool]:
        name = search_term.strip().lower()
        return queryset.filter(sha256=name) if name else queryset, False

    @admin.display(description="Action")
    def what(self, item: HealingItem) -> SafeString:
        tone = "warn" if item.attempts or item.kind == ItemKind.CHECK else "info"
        return badge(item.get_kind_display(), tone)

    @admin.display(description="Size")
    def size(self, item: HealingItem) -> str:
        return format_bytes(item.size_bytes)

    @admin.display(description="Last problem")
    def problem(self, item: HealingItem) -> SafeString | str:
        return truncated_cell(item.last_error)


@admin.register(DamagedBody)
class DamagedBodyAdmin(NodeOwnedAdmin):
    time_field = "found_at"
    nouns = ("damaged copy", "damaged copies")
    list_display = ["what", "status", "reason", "size", "path", "found_at", "repaired_at"]
    list_filter = ["is_needed"]
    search_fields = ["=sha256", "=entry"]
    search_help_text = "Search by full hash, or by the bucket and key of an index entry"
    ordering = ["-pk"]
    fields = ["sha256", "entry", "status", "reason", "size", "path", "found_at", "repaired_at"]

    @admin.display(description="Body or index entry", ordering="sha256")
    def what(self, body: DamagedBody) -> SafeString | str:
        return truncated_cell(str(body))

    @admin.display(description="State")
    def status(self, body: DamagedBody) -> SafeString:
        if body.repaired_at is not None:
            return badge("Repaired", "ok")
        return badge("No good copy yet", "bad") if body.is_needed else badge("Not needed", "off")

    @admin.display(description="Size", ordering="size_bytes")
    def size(self, body: DamagedBody) -> str:
        return format_bytes(body.size_bytes)
