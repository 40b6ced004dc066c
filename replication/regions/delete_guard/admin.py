"""The admin page of deletes that wait for a decision."""

from django.contrib import admin
from django.db.models import QuerySet
from django.http import HttpRequest
from django.utils.safestring import SafeString

from replication.jobs.admin import apply_to_selected
from replication.models import DeleteHold, HoldState
from replication.regions.delete_guard import held_deletes
from rs3gw.common.web.admin import ReadOnlyModelAdmin, badge, state_badge, truncated_cell

HOLD_TONES = {HoldState.HELD: "bad", HoldState.RELEASED: "off", HoldState.REJECTED: "off"}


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
        return truncated_cell(", ".join(hold.sample))

    @admin.action(description="Release: delete the objects here too", permissions=["operate"])
    def release(self, request: HttpRequest, queryset: QuerySet[DeleteHold]) -> None:
        apply_to_selected(request, queryset, held_deletes.release_deletes, "released")

    @admin.action(description="Reject: keep the objects", permissions=["operate"])
    def reject(self, request: HttpRequest, queryset: QuerySet[DeleteHold]) -> None:
        apply_to_selected(request, queryset, held_deletes.reject_deletes, "rejected")
