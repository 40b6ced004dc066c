"""Serves `/api/bandwidth`, which shows the rates of replication and sets or lifts its limits.

A limit caps the bytes per second that this region sends to other regions. Its scope says what it
covers: all such traffic (`node`), or the traffic to one region, of one bucket or of one rule. A
lane is this node's queue of changes for one destination. The docstrings and help texts below appear
in the OpenAPI description.
"""

from typing import Any

from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.views import APIView

from replication.core.bandwidth_schedule import RATE_MAX
from replication.log.bucket_owners import is_limit_for_former_owner
from replication.log.sending import limit_overview
from replication.log.writes import bandwidth_limits
from replication.log.writes.bandwidth_limits import (
    LIFT_SECONDS_DEFAULT,
    LIFT_SECONDS_MAX,
    NodeBandwidth,
)
from replication.models import BandwidthLimit
from rs3gw.common import clock
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, ModelSerializer, Serializer, operation

SCOPES = "node, region, bucket or rule."


class LimitSerializer(ModelSerializer):
    """A bandwidth limit, and the rate that it allows now."""

    scope = serializers.CharField(help_text=SCOPES)
    bytes_per_second_now = serializers.SerializerMethodField(
        help_text="The limit in effect now; 0 for none."
    )

    class Meta:
        model = BandwidthLimit
        fields = [
            "scope",
            "name",
            "bytes_per_second",
            "schedule",
            "per_node",
            "lifted_until",
            "bytes_per_second_now",
            "changed_by",
        ]

    def get_bytes_per_second_now(self, limit: BandwidthLimit) -> int:
        return 0 if is_limit_for_former_owner(limit) else limit.to_limit().rate_at(clock.now())


class LimitInUseSerializer(LimitSerializer):
    """A bandwidth limit, and what all nodes send under it. A rule's limit is set in the rule."""

    current_bytes_per_second = serializers.FloatField(
        read_only=True, help_text="The mean of the last ten seconds."
    )
    peak_bytes_per_second = serializers.FloatField(
        read_only=True, help_text="The highest such mean since the nodes started."
    )

    class Meta(LimitSerializer.Meta):
        fields = [*LimitSerializer.Meta.fields, "current_bytes_per_second", "peak_bytes_per_second"]

    def to_representation(self, instance: Any) -> dict[str, Any]:
        """Serialize a `LimitInUse`, which has the limit's row and its measured rates."""
        return {
            **LimitSerializer(instance.row).data,
            "current_bytes_per_second": round(instance.current_bytes_per_second, 1),
            "peak_bytes_per_second": round(instance.peak_bytes_per_second, 1),
        }


class BandwidthSerializer(Serializer):
    """The current bandwidth of this node's lanes, and the limits of the region."""

    current_bytes_per_second = serializers.FloatField()
    peak_bytes_per_second = serializers.FloatField(help_text="The highest rate of any lane.")
    limits = LimitInUseSerializer(many=True)
    warnings = serializers.ListField(
        child=serializers.CharField(),
        help_text="Which nodes are missing from the rates of the limits, or cannot share a limit.",
    )


class NewLimitSerializer(Serializer):
    """A limit to set. A field that is left out keeps its stored value."""

    scope = serializers.CharField(default="node", help_text="node, region or bucket.")
    name = serializers.CharField(
        default="", allow_blank=True, max_length=63, help_text="Name of the region or bucket."
    )
    bytes_per_second = serializers.IntegerField(
        required=False, min_value=0, max_value=RATE_MAX, help_text="1024 or more; 0 for no limit."
    )
    per_node = serializers.BooleanField(
        required=False,
        allow_null=True,
        help_text="Whether each node may send that much. By default they share a new limit.",
    )
    schedule = serializers.JSONField(
        required=False,
        help_text='Limits at certain hours: [{"days": ["mon"], "from": "22:00", '
        '"to": "06:00", "bytes_per_second": 0, "zone": "Europe/Berlin"}]. Without a zone, in UTC. '
        "[] removes them.",
    )


class LiftSerializer(Serializer):
    """A limit to lift, and for how long."""

    scope = serializers.CharField(help_text=SCOPES)
    name = serializers.CharField(
        default="",
        allow_blank=True,
        max_length=63,
        help_text="Name of the region, bucket or rule.",
    )
    seconds = serializers.FloatField(
        default=LIFT_SECONDS_DEFAULT,
        min_value=0,
        max_value=LIFT_SECONDS_MAX,
        help_text="0 applies the limit again now.",
    )


class BandwidthView(APIView):
    """Bandwidth between regions."""

    access = Access(read=ANY_LOGIN, change="replication.change_bandwidthlimit")

    @operation("bandwidth_read", answer=BandwidthSerializer)
    def get(self, request: Request) -> object:
        """Return this node's current bandwidth, and every limit with the region's rates."""
        tracker, overview = NodeBandwidth(), limit_overview.read()
        return {
            "current_bytes_per_second": tracker.current_rate(),
            "peak_bytes_per_second": tracker.peak_rate(),
            "limits": overview.limits,
            "warnings": overview.warnings,
        }

    @operation("bandwidth_limit", body=NewLimitSerializer, answer=LimitSerializer)
    def put(self, request: Request, data: Data) -> object:
        """Limit what the region sends to all other regions, to one region, or of one bucket."""
        return bandwidth_limits.save_limit(**data, author=request.user.get_username())


class LiftView(APIView):
    """Lifted limits."""

    access = Access(change="replication.change_bandwidthlimit")

    @operation("bandwidth_lift", body=LiftSerializer, answer=LimitSerializer)
    def post(self, request: Request, data: Data) -> object:
        """Lift a limit for some time; it comes back by itself."""
        return bandwidth_limits.lift_limit(**data, author=request.user.get_username())
