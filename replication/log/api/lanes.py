"""`/api/lanes/`, `/api/events/` and `/api/deliveries/`."""

from typing import Any

from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import extend_schema, extend_schema_field
from rest_framework import serializers
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response

from cluster.relay.node_views import NodeOwnedView
from replication.log.api.viewsets import NewestFirst, ReadOnlyViewSet
from replication.log.errors import ControlError
from replication.log.sending import operator_actions
from replication.log.status import selectors
from replication.log.status.selectors import LaneStatus
from replication.models import Delivery, Lane, ReplicationEventRecord
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import ModelSerializer, Serializer


class LaneSerializer(ModelSerializer):
    """A lane and what waits for it."""

    pending = serializers.IntegerField(source="status.pending", read_only=True)
    bytes_pending = serializers.IntegerField(source="status.pending_bytes", read_only=True)
    lag_seconds = serializers.FloatField(source="status.lag_seconds", read_only=True)
    retrying = serializers.IntegerField(source="status.retrying", read_only=True)
    parked = serializers.IntegerField(source="status.parked", read_only=True)

    class Meta:
        model = Lane
        fields = [
            "id",
            "destination_kind",
            "destination",
            "shard",
            "state",
            "cursor",
            "pending",
            "bytes_pending",
            "lag_seconds",
            "retrying",
            "parked",
            "attempts",
            "next_attempt_at",
            "last_error",
            "last_error_at",
            "last_success_at",
            "events_delivered",
            "bytes_delivered",
            "rate_bytes_per_second",
            "peak_bytes_per_second",
            "throttled_seconds",
            "bytes_saved",
        ]
        read_only_fields = fields

    def to_representation(self, lane: Any) -> dict[str, Any]:
        lane.status = self.context.get("statuses", {}).get(lane.pk) or LaneStatus(lane=lane)
        return super().to_representation(lane)


class EventSerializer(ModelSerializer):
    """An event in this node's log."""

    context = serializers.JSONField(read_only=True)  # type: ignore[assignment]
    payload = serializers.SerializerMethodField()
    request_id = serializers.CharField(read_only=True, help_text="The request's id in the logs.")

    class Meta:
        model = ReplicationEventRecord
        fields = [
            "id",
            "event_id",
            "request_id",
            "kind",
            "bucket",
            "key",
            "version_id",
            "actor",
            "seq",
            "hlc",
            "shard",
            "position",
            "origin_node",
            "origin_region",
            "via",
            "context",
            "body_sha256",
            "body_size_bytes",
            "payload",
            "created_at",
        ]
        read_only_fields = fields

    @extend_schema_field(OpenApiTypes.OBJECT)
    def get_payload(self, event: ReplicationEventRecord) -> Any:
        return event.public_payload


class DeliverySerializer(ModelSerializer):
    """An event that its lane could not deliver, or left to a stream."""

    destination = serializers.CharField(source="lane.destination", read_only=True)
    destination_kind = serializers.CharField(source="lane.destination_kind", read_only=True)
    bucket = serializers.CharField(source="event.bucket", read_only=True)
    key = serializers.CharField(source="event.key", read_only=True)
    kind = serializers.CharField(source="event.kind", read_only=True)

    class Meta:
        model = Delivery
        fields = [
            "id",
            "state",
            "destination_kind",
            "destination",
            "kind",
            "bucket",
            "key",
            "event",
            "lane",
            "stream",
            "attempts",
            "next_attempt_at",
            "cause",
            "reason",
            "created_at",
            "settled_at",
        ]
        read_only_fields = fields


class SkipSerializer(Serializer):
    """The reason to skip a change."""

    reason = serializers.CharField(max_length=200)


class LaneViewSet(NodeOwnedView, ReadOnlyViewSet):
    """Lanes: the queues of changes to each destination."""

    access = Access(read=ANY_LOGIN, change="replication.change_lane")
    queryset = Lane.objects.all()
    serializer_class = LaneSerializer
    filterset_fields = ["destination_kind", "destination", "state", "shard"]

    def get_serializer_context(self) -> dict[str, Any]:
        """Read the log once for the whole answer."""
        context = dict(super().get_serializer_context())
        if getattr(self, "swagger_fake_view", False):
            return context
        statuses = {state.lane.pk: state for state in selectors.lanes_overview()}
        return {**context, "statuses": statuses}

    @extend_schema(request=None)
    @action(detail=True, methods=["post"])
    def pause(self, request: Request, pk: str) -> Response:
        """Stop a lane after the batch under way; its changes are kept."""
        author = request.user.get_username()
        return self._changed(lambda lane: operator_actions.pause_lane(lane, author))

    @extend_schema(request=None)
    @action(detail=True, methods=["post"])
    def resume(self, request: Request, pk: str) -> Response:
        """Start a lane where it stopped."""
        return self._changed(operator_actions.resume_lane)

    @extend_schema(request=None)
    @action(detail=True, methods=["post"])
    def retry(self, request: Request, pk: str) -> Response:
        """Try a lane now."""
        return self._changed(operator_actions.retry_lane)

    def _changed(self, change: Any) -> Response:
        lane = self.get_object()
        change(lane)
        lane.refresh_from_db()
        return Response(self.get_serializer(lane).data)


class DeliveryViewSet(NodeOwnedView, ReadOnlyViewSet):
    """Events that wait to be sent again, are parked, or were settled later."""

    access = Access(read=ANY_LOGIN, change="replication.change_delivery")
    queryset = Delivery.objects.select_related("lane", "event")
    serializer_class = DeliverySerializer
    pagination_class = NewestFirst
    filterset_fields = ["state", "lane", "lane__destination"]

    @extend_schema(request=None)
    @action(detail=True, methods=["post"])
    def retry(self, request: Request, pk: str) -> Response:
        """Send a parked event again."""
        delivery = self.get_object()
        if not operator_actions.retry_parked([delivery]):
            raise ControlError("Only a parked delivery can be retried.")
        return self._answer(delivery)

    @extend_schema(request=SkipSerializer)
    @action(detail=True, methods=["post"])
    def skip(self, request: Request, pk: str) -> Response:
        """Skip a parked event for its destination; the reason is saved."""
        form = SkipSerializer(data=request.data)
        form.is_valid(raise_exception=True)
        delivery = self.get_object()
        reason = f"{request.user.get_username()}: {form.validated_data['reason']}"
        if not operator_actions.skip_parked([delivery], reason=reason):
            raise ControlError("Only a parked delivery can be skipped.")
        return self._answer(delivery)

    def _answer(self, delivery: Delivery) -> Response:
        delivery.refresh_from_db()
        return Response(self.get_serializer(delivery).data)


class EventViewSet(NodeOwnedView, ReadOnlyViewSet):
    """The event log of this node, the newest first. It cannot be changed."""

    access = Access(read=ANY_LOGIN)
    queryset = ReplicationEventRecord.objects.all()
    serializer_class = EventSerializer
    pagination_class = NewestFirst
    filterset_fields = ["bucket", "key", "kind", "origin_node"]
