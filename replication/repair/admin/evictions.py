"""The admin pages of evictions and quarantined objects."""

from django.contrib import admin
from django.db.models import QuerySet
from django.http import HttpRequest
from django.utils.safestring import SafeString

from cluster.relay.region_lists import NodeOwnedAdmin
from replication.models import Eviction, QuarantinedVersion, QuarantineOutcome
from replication.repair import eviction
from rs3gw.common.units import format_bytes
from rs3gw.common.web.admin import badge, state_badge, truncated_cell
from rs3gw.common.web.results import apply_to_selected

QUARANTINE_TONES = {
    QuarantineOutcome.OPEN: "warn",
    QuarantineOutcome.ACCEPTED: "ok",
    QuarantineOutcome.DISCARDED: "off",
}


@admin.register(Eviction)
class EvictionAdmin(NodeOwnedAdmin):
    time_field = "evicted_at"
    node_label = "Recorded by"
    list_display = ["node_id", "status", "reason", "decided_by", "evicted_at", "ended_at"]
    list_filter = ["node_id"]
    search_fields = ["node_id", "reason"]
    search_help_text = "Search by node or reason"
    ordering = ["-pk"]
    fields = ["node_id", "status", "reason", "decided_by", "evicted_at", "ended_at", "outcome"]

    @admin.display(description="State", ordering="ended_at")
    def status(self, row: Eviction) -> SafeString:
        return badge("Back", "ok") if row.ended_at else badge("Must join again", "warn")


@admin.register(QuarantinedVersion)
class QuarantinedVersionAdmin(NodeOwnedAdmin):
    time_field = "created_at"
    list_title = "Quarantine"
    list_display = ["bucket", "short_key", "status", "size", "reason", "created_at", "decided_by"]
    list_display_links = ["short_key"]
    list_filter = ["outcome"]
    search_fields = ["key", "=bucket"]
    search_help_text = "Search by key or exact bucket name"
    ordering = ["-pk"]
    actions = ["accept", "discard"]
    fields = [
        "bucket",
        "key",
        "version_id",
        "status",
        "size",
        "reason",
        "created_at",
        "decided_by",
        "decided_at",
    ]

    def has_operate_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("replication.change_quarantinedversion")

    @admin.display(description="Key", ordering="key")
    def short_key(self, row: QuarantinedVersion) -> SafeString | str:
        return truncated_cell(row.key, 120)

    @admin.display(description="Size", ordering="size_bytes")
    def size(self, row: QuarantinedVersion) -> str:
        return format_bytes(row.size_bytes)

    @admin.display(description="State", ordering="outcome")
    def status(self, row: QuarantinedVersion) -> SafeString:
        return state_badge(row, "outcome", QUARANTINE_TONES)

    @admin.action(description="Write again", permissions=["operate"])
    def accept(self, request: HttpRequest, queryset: QuerySet[QuarantinedVersion]) -> None:
        apply_to_selected(request, queryset, eviction.accept_quarantined, "written again")

    @admin.action(description="Discard", permissions=["operate"])
    def discard(self, request: HttpRequest, queryset: QuerySet[QuarantinedVersion]) -> None:
        apply_to_selected(request, queryset, eviction.discard_quarantined, "discarded")
