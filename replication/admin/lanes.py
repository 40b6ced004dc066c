"""Lanes, events and deliveries in the admin: where each change is and why."""

import json
from collections.abc import Iterable
from typing import Any

from django import forms
from django.contrib import admin, messages
from django.contrib.admin.helpers import ActionForm
from django.db.models import Exists, OuterRef, QuerySet
from django.http import HttpRequest
from django.urls import reverse
from django.utils.html import format_html
from django.utils.safestring import SafeString

from cluster.relay.region_lists import NodeOwnedAdmin
from replication.core.local_only_changes import local_only_reason
from replication.log.admin.estimate_columns import AdminWithEstimates
from replication.log.sending import operator_actions, stopped_lanes
from replication.log.status import selectors
from replication.models import (
    Delivery,
    DeliveryState,
    DestinationKind,
    Lane,
    LaneState,
    ReplicationEventRecord,
)
from replication.repair import eviction
from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.hlc import physical_ms
from rs3gw.common.units import format_bytes, format_duration, format_rate
from rs3gw.common.web.admin import badge, state_badge, table, truncated_cell
from rs3gw.common.web.results import passed_over, show_result

LANE_TONES = {
    LaneState.RUNNING: "ok",
    LaneState.PAUSED: "info",
    LaneState.HELD: "warn",
    LaneState.RESYNC: "bad",
}
DELIVERY_TONES = {
    DeliveryState.RETRY: "warn",
    DeliveryState.PARKED: "bad",
    DeliveryState.DONE: "ok",
    DeliveryState.SKIPPED: "off",
}


def _attach_backlogs(lanes: Iterable[Any]) -> None:
    """Attach each lane's backlog to its row, reading the log only once."""
    statuses = {status.lane.pk: status for status in selectors.lanes_overview()}
    for lane in lanes:
        lane.backlog = statuses.get(lane.pk)


@admin.register(Lane)
class LaneAdmin(AdminWithEstimates):
    list_display = [
        "destination",
        "status",
        "lag",
        "waiting",
        "undelivered",
        "rate",
        "problem",
        "last_success_at",
        "kind",
        "shard",
    ]
    list_display_links = ["destination"]
    list_filter = ["destination_kind", "state"]
    search_fields = ["destination"]
    search_help_text = "Search by node or region"
    actions = ["pause", "resume", "retry_now", "evict"]
    fields = [
        "destination",
        "destination_kind",
        "shard",
        "status",
        "lag",
        "waiting",
        "undelivered",
        "round_trip",
        "backlog_left",
        "first_copy",
        "cursor",
        "rate",
        "peak",
        "throttled",
        "saved",
        "events_delivered",
        "bytes_delivered",
        "last_success_at",
        "attempts",
        "next_attempt_at",
        "last_error",
        "last_error_at",
        "lease_until",
    ]

    def get_changelist_instance(self, request: HttpRequest) -> Any:
        changes = super().get_changelist_instance(request)
        _attach_backlogs(changes.result_list)
        return changes

    def get_object(self, request: HttpRequest, object_id: str, from_field: Any = None) -> Any:
        lane = super().get_object(request, object_id, from_field)
        if lane is not None:
            _attach_backlogs([lane])
        return lane

    def has_operate_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("replication.change_lane")

    @admin.display(description="Kind", ordering="destination_kind")
    def kind(self, lane: Lane) -> str:
        return "node" if lane.destination_kind == "member" else lane.destination_kind

    @admin.display(description="State", ordering="state")
    def status(self, lane: Lane) -> SafeString:
        if lane.state == LaneState.RUNNING and lane.attempts and lane.last_error:
            return badge("Failing", "bad")
        return state_badge(lane, "state", LANE_TONES)

    @admin.display(description="Lag")
    def lag(self, lane: Any) -> str:
        lag_seconds = lane.backlog.lag_seconds if lane.backlog else 0
        return format_duration(lag_seconds) if lag_seconds else "–"

    @admin.display(description="Waiting")
    def waiting(self, lane: Any) -> str:
        if not lane.backlog or not lane.backlog.pending:
            return "0"
        return f"{lane.backlog.pending:,} ({format_bytes(lane.backlog.pending_bytes)})"

    @admin.display(description="Retrying / parked")
    def undelivered(self, lane: Any) -> str:
        return f"{lane.backlog.retrying:,} / {lane.backlog.parked:,}" if lane.backlog else "0 / 0"

    @admin.display(description="Rate", ordering="rate_bytes_per_second")
    def rate(self, lane: Lane) -> str:
        return format_rate(lane.rate_bytes_per_second) if lane.rate_bytes_per_second else "–"

    @admin.display(description="Peak rate")
    def peak(self, lane: Lane) -> str:
        return format_rate(lane.peak_bytes_per_second)

    @admin.display(description="Time throttled")
    def throttled(self, lane: Lane) -> str:
        return format_duration(lane.throttled_seconds) if lane.throttled_seconds else "–"

    @admin.display(description="Saved by compression")
    def saved(self, lane: Lane) -> str:
        plain_bytes = lane.bytes_delivered + lane.bytes_saved
        if not lane.bytes_saved or not plain_bytes:
            return "–"
        return f"{format_bytes(lane.bytes_saved)} ({lane.bytes_saved / plain_bytes:.0%})"

    @admin.display(description="Last problem")
    def problem(self, lane: Lane) -> SafeString | str:
        return truncated_cell(lane.last_error)

    @admin.action(description="Pause", permissions=["operate"])
    def pause(self, request: HttpRequest, queryset: QuerySet[Lane]) -> None:
        for lane in queryset:
            operator_actions.pause_lane(lane, request.user.get_username())
        done = f"Lanes paused: {len(queryset)}. Waiting changes are kept."
        show_result(request, done, stopped_lanes.jobs_that_go_on(queryset))

    @admin.action(description="Resume", permissions=["operate"])
    def resume(self, request: HttpRequest, queryset: QuerySet[Lane]) -> None:
        for lane in queryset:
            operator_actions.resume_lane(lane)
        show_result(request, f"{len(queryset)} resumed.", stopped_lanes.reasons(queryset))

    @admin.action(description="Try now", permissions=["operate"])
    def retry_now(self, request: HttpRequest, queryset: QuerySet[Lane]) -> None:
        for lane in queryset:
            operator_actions.retry_lane(lane)
        done = f"Lanes to be retried now: {len(queryset)}."
        show_result(request, done, stopped_lanes.reasons(queryset))

    @admin.action(description="Evict the node: it must join again", permissions=["operate"])
    def evict(self, request: HttpRequest, queryset: QuerySet[Lane]) -> None:
        author = request.user.get_username()
        names = {lane.destination for lane in queryset if lane.destination_kind == "member"}
        if any(lane.destination_kind != "member" for lane in queryset):
            messages.warning(request, "Passed over the lanes to regions: only nodes are evicted.")
        for name in sorted(names):
            try:
                eviction.evict_member(name, reason="", author=author)
                messages.success(request, f"{name} was evicted, and its lanes were deleted.")
            except Rs3gwError as error:
                messages.error(request, error.message)


class SkipReasonForm(ActionForm):
    """The action form of deliveries, with a field for the reason of a skip."""

    reason = forms.CharField(required=False, max_length=200, label="Reason for skipping:")


@admin.register(Delivery)
class DeliveryAdmin(NodeOwnedAdmin):
    time_field = "created_at"
    list_display = [
        "what",
        "destination",
        "status",
        "why",
        "attempts",
        "next_attempt_at",
        "created_at",
    ]
    list_filter = ["state", "lane__destination"]
    list_select_related = ["lane", "event"]
    search_fields = ["event__key", "event__bucket", "reason"]
    search_help_text = "Search by key, bucket or reason"
    ordering = ["-pk"]
    action_form = SkipReasonForm
    actions = ["retry", "skip"]
    fields = [
        "event_link",
        "destination",
        "status",
        "why",
        "attempts",
        "next_attempt_at",
        "created_at",
        "settled_at",
    ]

    def has_operate_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("replication.change_delivery")

    @admin.display(description="Change")
    def what(self, delivery: Delivery) -> str:
        return str(delivery.event)[:120]

    @admin.display(description="Change")
    def event_link(self, delivery: Delivery) -> SafeString:
        url = reverse("admin:replication_replicationeventrecord_change", args=[delivery.event_id])
        return format_html('<a href="{}">{}</a>', url, delivery.event)

    @admin.display(description="Reason")
    def why(self, delivery: Delivery) -> SafeString | str:
        return truncated_cell(delivery.why)

    @admin.display(description="To", ordering="lane__destination")
    def destination(self, delivery: Delivery) -> str:
        return delivery.lane.destination

    @admin.display(description="State", ordering="state")
    def status(self, delivery: Delivery) -> SafeString:
        return state_badge(delivery, "state", DELIVERY_TONES)

    @admin.action(description="Retry parked changes", permissions=["operate"])
    def retry(self, request: HttpRequest, queryset: QuerySet[Delivery]) -> None:
        count = operator_actions.retry_parked(queryset)
        warnings = passed_over(count, len(queryset), operator_actions.ONLY_PARKED)
        warnings += stopped_lanes.reasons_for_deliveries(queryset)
        show_result(request, f"Parked changes to be sent again: {count}.", warnings)

    @admin.action(description="Skip parked changes", permissions=["operate"])
    def skip(self, request: HttpRequest, queryset: QuerySet[Delivery]) -> None:
        reason = request.POST.get("reason", "").strip() or "no reason given"
        count = operator_actions.skip_parked(
            queryset, reason=f"{request.user.get_username()}: {reason}"
        )
        done = f"Changes skipped: {count}. The destination will not get them."
        show_result(request, done, passed_over(count, len(queryset), operator_actions.ONLY_PARKED))


@admin.register(ReplicationEventRecord)
class ReplicationEventRecordAdmin(NodeOwnedAdmin):
    time_field = "created_at"
    list_title = "event log"
    list_display = ["created_at", "progress", "what", "bucket", "short_key", "size", "origin_node"]
    list_filter = ["kind", "origin_node"]
    search_fields = ["=key", "=bucket", "=event_id"]
    search_help_text = "Search by exact key, bucket or event id"
    ordering = ["-pk"]
    fields = [
        "what",
        "bucket",
        "key",
        "version_id",
        "size",
        "body_sha256",
        "origin_node",
        "origin_region",
        "created_at",
        "written_at",
        "event_id",
        "request",
        "dot",
        "place",
        "destinations",
        "details",
    ]

    def get_queryset(self, request: HttpRequest) -> Any:
        deliveries = Delivery.objects.filter(event=OuterRef("pk"))
        lanes_behind = Lane.objects.filter(shard=OuterRef("shard"), cursor__lt=OuterRef("position"))
        events = super().get_queryset(request)
        return events.annotate(
            is_waiting=Exists(lanes_behind),
            is_retrying=Exists(deliveries.filter(state=DeliveryState.RETRY)),
            is_parked=Exists(deliveries.filter(state=DeliveryState.PARKED)),
        )

    @admin.display(description="Kind", ordering="kind")
    def what(self, event: ReplicationEventRecord) -> str:
        return event.kind.replace("_", " ").capitalize()

    @admin.display(description="Key", ordering="key")
    def short_key(self, event: ReplicationEventRecord) -> SafeString | str:
        return truncated_cell(event.key, 120)

    @admin.display(description="Size", ordering="body_size_bytes")
    def size(self, event: ReplicationEventRecord) -> str:
        return format_bytes(event.body_size_bytes) if event.body_size_bytes else "–"

    @admin.display(description="State")
    def progress(self, event: Any) -> SafeString:
        if event.is_parked:
            return badge("Parked", "bad")
        if event.is_retrying:
            return badge("Retrying", "warn")
        return badge("Waiting", "info") if event.is_waiting else badge("Copied", "ok")

    @admin.display(description="Written at (writer's clock)")
    def written_at(self, event: ReplicationEventRecord) -> str:
        return f"{clock.from_ms(physical_ms(event.hlc)):%Y-%m-%d %H:%M:%S.%f} UTC"

    @admin.display(description="Request id")
    def request(self, event: ReplicationEventRecord) -> str:
        return event.request_id

    @admin.display(description="Payload")
    def details(self, event: ReplicationEventRecord) -> str:
        return json.dumps(event.public_payload, ensure_ascii=False)

    @admin.display(description="Dot")
    def dot(self, event: ReplicationEventRecord) -> str:
        return f"change {event.seq} of writer {event.actor}"

    @admin.display(description="Position in the log")
    def place(self, event: ReplicationEventRecord) -> str:
        return f"shard {event.shard}, position {event.position}"

    @admin.display(description="Where it is")
    def destinations(self, event: ReplicationEventRecord) -> SafeString:
        settled = {row.lane_id: row for row in Delivery.objects.filter(event=event)}
        lanes = Lane.objects.filter(shard=event.shard)
        rows = [
            (lane.destination, *_delivery_status(event, lane, settled.get(lane.pk)))
            for lane in lanes
        ]
        return table(["To", "State", "Why"], rows, "No other node or region needs this change.")


def _delivery_status(
    event: ReplicationEventRecord, lane: Lane, delivery: Delivery | None
) -> tuple[SafeString, str]:
    if delivery is not None:
        return state_badge(delivery, "state", DELIVERY_TONES), delivery.why
    why = local_only_reason(event.kind, event.payload)
    if why and lane.destination_kind == DestinationKind.REGION:
        return badge("Not sent", "off"), why
    if lane.cursor >= event.position:
        return badge("Copied, or not needed there", "ok"), ""
    return badge("Waiting", "info"), lane.last_error if lane.attempts else ""
