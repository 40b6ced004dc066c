"""The admin page of deletes that can be undone, or wait for a decision."""

from typing import Any

from django.contrib import admin, messages
from django.contrib.auth.decorators import permission_required
from django.db.models import QuerySet
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.text import Truncator
from django.views.decorators.http import require_POST

from replication.models import DeleteHold, HoldState
from replication.regions.delete_guard import held_deletes
from replication.regions.kept_deletes import answers, undo_choice, wave_registers
from rs3gw.common.units import format_bytes
from rs3gw.common.web.admin import ReadOnlyModelAdmin, badge, state_badge, truncated_cell
from rs3gw.common.web.pages import errors_as_messages, page
from rs3gw.common.web.results import apply_to_selected

HOLD_TONES = {
    HoldState.HELD: "bad",
    HoldState.RELEASED: "off",
    HoldState.REJECTED: "off",
    HoldState.KEPT: "ok",
    HoldState.UNDOING: "info",
}


@admin.register(DeleteHold)
class DeleteHoldAdmin(ReadOnlyModelAdmin):
    list_display = ["__str__", "status", "deletes_held", "space", "first_keys", "held_since"]
    change_list_template = "replication/held_deletes.html"
    list_filter = ["state", "region"]
    search_fields = ["bucket"]
    search_help_text = "Search by bucket"
    actions = ["reject", "usual", "release"]
    fields = [
        "bucket",
        "region",
        "is_outgoing",
        "status",
        "deletes_held",
        "space",
        "kept_until",
        "some_keys",
        "node_id",
        "held_since",
        "decided_by",
        "decided_at",
    ]

    def get_queryset(self, request: HttpRequest) -> QuerySet[DeleteHold]:
        """Hide the rows that only count deletes."""
        return super().get_queryset(request).exclude(state=HoldState.COUNTING)

    def changelist_view(
        self, request: HttpRequest, extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        size = wave_registers.kept_bytes()
        context = {
            "kept_size": format_bytes(size) if size else "",
            "regions_without_undo": undo_choice.regions_without_undo(),
        }
        return super().changelist_view(request, {**(extra_context or {}), **context})

    def has_operate_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("replication.change_deletehold")

    @admin.display(description="State", ordering="state")
    def status(self, hold: DeleteHold) -> SafeString:
        if hold.is_wave:
            return format_html(
                "{} {}",
                badge(_wave_label(hold), HOLD_TONES[HoldState(hold.state)]),
                hold.problem and truncated_cell(hold.problem),
            )
        if hold.state == HoldState.HELD and hold.decision:
            return badge(f"Decided: {hold.decision}", "info")
        return state_badge(hold, "state", HOLD_TONES)

    @admin.display(description="Deletes", ordering="held")
    def deletes_held(self, hold: DeleteHold) -> str:
        return f"{hold.held:,}{' and the bucket' if hold.is_bucket_deleted else ''}"

    @admin.display(description="Space", ordering="kept_bytes")
    def space(self, hold: DeleteHold) -> str | None:
        return format_bytes(hold.kept_bytes) if hold.is_wave else None

    @admin.display(description="Example keys")
    def first_keys(self, hold: DeleteHold) -> str:
        return Truncator(", ".join(hold.sample)).chars(24)

    @admin.display(description="Example keys")
    def some_keys(self, hold: DeleteHold) -> SafeString | str:
        return truncated_cell(", ".join(hold.sample))

    @admin.action(description="Release: delete the objects for good", permissions=["operate"])
    def release(self, request: HttpRequest, queryset: QuerySet[DeleteHold]) -> None:
        apply_to_selected(request, queryset, held_deletes.release_deletes, "released")

    @admin.action(description="Undo: keep or bring back the objects", permissions=["operate"])
    def reject(self, request: HttpRequest, queryset: QuerySet[DeleteHold]) -> None:
        apply_to_selected(request, queryset, held_deletes.reject_deletes, "being undone")

    @admin.action(description="This is usual here", permissions=["operate"])
    def usual(self, request: HttpRequest, queryset: QuerySet[DeleteHold]) -> None:
        apply_to_selected(request, queryset, answers.mark_as_usual, "marked as usual")


def _wave_label(hold: DeleteHold) -> str:
    if hold.state == HoldState.KEPT and hold.kept_until:
        return f"Kept until {hold.kept_until:%Y-%m-%d}"
    labels: dict[str, str] = {
        HoldState.HELD: "Undone in part" if hold.problem else "Unusually many",
        HoldState.UNDOING: f"Undoing: {hold.undone:,} of {hold.held:,}",
        HoldState.REJECTED: "Undone",
    }
    return labels.get(hold.state) or hold.get_state_display()


@page("held-deletes/choose/", "choose-delete-undo")
@require_POST
@permission_required(undo_choice.PERMISSION, raise_exception=True)
def choose_undo(request: HttpRequest) -> HttpResponse:
    region = request.POST.get("region", "")
    with errors_as_messages(request):
        undo_choice.choose(region, can_undo=True, author=request.user.get_username())
        messages.success(request, f"Deletes from {region} now take effect, and can be undone here.")
    return redirect("admin:replication_deletehold_changelist")
