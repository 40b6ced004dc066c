"""Admin pages of nodes, their history, their connections and their departure."""

from collections.abc import Iterator
from datetime import datetime
from typing import TYPE_CHECKING, Any

from django.contrib import admin, messages
from django.core.exceptions import PermissionDenied
from django.db.models import QuerySet
from django.http import HttpRequest, HttpResponse
from django.template.response import TemplateResponse
from django.urls import reverse
from django.utils.html import format_html
from django.utils.safestring import SafeString

from cluster import selectors
from cluster.core.node import LABEL_COMMIT, Liveness
from cluster.models import LeaveRun, Node, NodeTransition, PeerView, RemovedNode
from cluster.relay.region_lists import NodeOwnedAdmin
from cluster.services import foreign_seeds, reachability, secret_rotation
from cluster.services.errors import ClusterConflict
from cluster.services.member_table import state_for_history
from rs3gw.common.build_info import format_release
from rs3gw.common.web import row_ids
from rs3gw.common.web.admin import ReadOnlyModelAdmin, badge, titled_filter
from rs3gw.common.web.search import Hit, register_finder

HISTORY_ROWS = 20

if TYPE_CHECKING:
    _TabularInline = admin.TabularInline[NodeTransition, Node]
else:
    _TabularInline = admin.TabularInline

TONES = {
    "starting": "info",
    "joining": "info",
    "active": "ok",
    "leaving": "warn",
    "stopping": "warn",
    "suspect": "warn",
    "failed": "bad",
    "left": "off",
}


def state_badge_of(state: str) -> SafeString:
    return badge(state.capitalize() or "Unknown", TONES.get(state, "off"))


class TransitionColumns:
    @admin.display(description="from", ordering="old")
    def from_state(self, row: NodeTransition) -> SafeString:
        return state_badge_of(row.old)

    @admin.display(description="to", ordering="new")
    def to_state(self, row: NodeTransition) -> SafeString:
        return state_badge_of(row.new)


class TransitionInline(TransitionColumns, _TabularInline):
    model = NodeTransition
    fields = ["created_at", "from_state", "to_state", "reason", "incarnation"]
    readonly_fields = ["from_state", "to_state"]
    extra = 0
    max_num = 0
    can_delete = False
    verbose_name_plural = "history"

    def get_queryset(self, request: HttpRequest) -> QuerySet[NodeTransition]:
        newest = NodeTransition.objects.order_by("-id")
        match = request.resolver_match
        row_id = str(match.kwargs.get("object_id", "")) if match else ""
        node = row_ids.find(Node.objects.all(), row_id, is_change=False)
        if node is None:
            return newest.none()
        ids = newest.filter(node=node).values_list("pk", flat=True)[:HISTORY_ROWS]
        return newest.filter(pk__in=list(ids))


@admin.register(Node)
class NodeAdmin(ReadOnlyModelAdmin):
    list_title = "nodes in detail"
    list_display = [
        "node_id",
        "shown_state",
        "is_member",
        "region",
        "address",
        "release",
        "shown_last_seen",
        "is_self",
    ]
    list_filter = ["state", "liveness", "region"]
    search_fields = ["node_id", "address"]
    actions = ["replace_secret"]
    inlines = [TransitionInline]
    fields = [
        "node_id",
        "shown_state",
        "waits_because",
        "is_member",
        "is_self",
        "region",
        "address",
        "s3_url",
        "admin_url",
        "release",
        "metadata",
        "shown_last_seen",
        "held_until",
        "state_changed_at",
        "incarnation",
        "actor",
    ]

    @admin.display(description="state", ordering="state")
    def shown_state(self, row: Node) -> SafeString:
        node = selectors.node_info_from_row(row)
        return state_badge_of(node.state_label if node.is_stopping else state_for_history(row))

    @admin.display(description="last seen")
    def shown_last_seen(self, row: Node) -> datetime:
        return selectors.last_seen(selectors.node_info_from_row(row))

    @admin.display(description="version", ordering="version")
    def release(self, row: Node) -> str:
        return format_release(row.version, row.metadata.get(LABEL_COMMIT, ""))

    @admin.display(description="Why it has not joined yet")
    def waits_because(self, row: Node) -> str:
        return selectors.node_info_from_row(row).waits_because or "–"

    def has_manage_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("cluster.change_node")

    @admin.action(description="Replace the cluster secret on all nodes", permissions=["manage"])
    def replace_secret(self, request: HttpRequest, queryset: QuerySet[Node]) -> None:
        try:
            secret_rotation.rotate(author=request.user.get_username())
        except ClusterConflict as error:
            self.message_user(request, error.message, messages.ERROR)
        else:
            self.message_user(
                request, "A new secret was created. This page shows when all nodes use it."
            )

    def changelist_view(
        self, request: HttpRequest, extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        if request.method == "GET":
            for reason in filter(
                None, [selectors.write_refusal_reason(), *foreign_seeds.seed_warnings()]
            ):
                self.message_user(request, reason, messages.WARNING)
            if news := secret_rotation.status_text():
                self.message_user(request, news)
        return super().changelist_view(request, extra_context)


@admin.register(PeerView)
class PeerViewAdmin(ReadOnlyModelAdmin):
    def changelist_view(
        self, request: HttpRequest, extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        if not self.has_view_permission(request):
            raise PermissionDenied
        names, views = reachability.reachability_matrix()
        known = {(row.observer, row.node_id): row for row in views}
        rows = [(a, [_reachability_badge(a, b, known.get((a, b))) for b in names]) for a in names]
        context = {
            **self.admin_site.each_context(request),
            "title": "Connections between nodes",
            "opts": self.opts,
            "names": names,
            "rows": rows if len(names) > 1 else [],
            "one_way": reachability.one_way_links(views),
        }
        return TemplateResponse(request, "cluster/matrix.html", context)


def _reachability_badge(observer: str, node_id: str, row: PeerView | None) -> SafeString | str:
    if observer == node_id:
        return "–"
    if row is None:
        return badge("Not reported", "off")
    if row.liveness == Liveness.ALIVE and not row.reaches:
        return badge("Sends heartbeats, but is unreachable", "warn")
    liveness = badge(row.get_liveness_display(), TONES.get(row.liveness, "ok"))
    return format_html("{} {} ms", liveness, row.rtt_ms) if row.reaches else liveness


LEAVE_TONES = {"done": "off", "failed": "bad", "cancelled": "warn"}


@admin.register(LeaveRun)
class LeaveRunAdmin(NodeOwnedAdmin):
    time_field = "created_at"
    list_display = ["created_at", "shown_state", "step", "progress", "rate", "requested_by"]
    fields = [
        "shown_state",
        "step",
        "progress",
        "rate",
        "error",
        "told",
        "requested_by",
        "created_at",
        "updated_at",
        "finished_at",
    ]

    @admin.display(description="state", ordering="state")
    def shown_state(self, row: LeaveRun) -> SafeString:
        return badge(row.get_state_display(), LEAVE_TONES.get(row.state, "info"))

    @admin.display(description="progress")
    def progress(self, row: LeaveRun) -> str:
        return f"{row.done} of {row.total}"

    @admin.display(description="per second")
    def rate(self, row: LeaveRun) -> str:
        return f"{row.rate_per_second:.0f}"


@admin.register(RemovedNode)
class RemovedNodeAdmin(ReadOnlyModelAdmin):
    list_display = ["epoch", "node_id", "actor", "removed_by", "removed_at"]
    search_fields = ["node_id", "removed_by"]
    fields = ["epoch", "node_id", "actor", "removed_by", "removed_at"]


@admin.register(NodeTransition)
class NodeTransitionAdmin(TransitionColumns, NodeOwnedAdmin):
    time_field = "created_at"
    node_label = "Seen by"
    list_title = "state history"
    list_display = ["created_at", "node", "from_state", "to_state", "reason"]
    list_filter = [titled_filter("new", "New state"), "created_at"]
    search_fields = ["node__node_id", "reason"]
    list_select_related = ["node"]
    fields = ["created_at", "node", "from_state", "to_state", "reason", "incarnation"]


@register_finder("Nodes", icon="node", right="cluster.view_node", rank=30)
def find_nodes(text: str) -> Iterator[Hit]:
    """Find nodes for the search of the top bar."""
    wanted, page = text.casefold(), reverse("admin:cluster_node_changelist")
    for node in selectors.members():
        if wanted in node.node_id.casefold() or wanted in node.address.casefold():
            yield Hit(title=node.node_id, url=f"{page}?q={node.node_id}", note=node.state.value)
