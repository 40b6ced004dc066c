"""REST API of placement: previews, the map, and nodes under maintenance."""

from dataclasses import asdict
from typing import Any

from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from replication.repair.api.healing import LoadSerializer
from replication.repair.core.room_for_copies import RoomCheck
from replication.repair.placement import (
    map_status,
    map_versions,
    move_previews,
    node_maintenance,
    room_checks,
)
from rs3gw.bodies.core.body_placement import Load
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation, serializer_of

RoomCheckSerializer = serializer_of(RoomCheck, sentence="Empty if no copy is needed.")
MapOfferSerializer = serializer_of(
    map_status.MapOffer,
    capacity_bytes="The objects that the region can hold in all; null for no limit.",
)
PlacementMapSerializer = serializer_of(
    map_status.PlacementMap,
    version="0 until a map is stored.",
    is_by_size="False while an upgraded region places objects as 0.3.0 did.",
    obstacle="Why that cannot be changed now.",
)
MaintenanceSerializer = serializer_of(node_maintenance.Maintenance)


class PlanQuerySerializer(Serializer):
    """A membership change to preview; without one, the current placement."""

    node = serializers.CharField(required=False, help_text="Name of a member.")
    leaving = serializers.BooleanField(default=False, help_text="Preview as if the node had left.")
    weight = serializers.FloatField(
        required=False,
        min_value=0,
        max_value=999,
        help_text="Preview as if the node had this weight.",
    )

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        """Refuse a change without a node, and a node without a change."""
        is_changed = attrs["leaving"] or "weight" in attrs
        if bool(attrs.get("node")) != is_changed:
            raise serializers.ValidationError(
                "Give a node with leaving=true or weight=..., or nothing for the present placement."
            )
        return attrs


class MoveSerializer(Serializer):
    """What would be copied from one member to another."""

    giver = serializers.CharField()
    taker = serializers.CharField()
    load = LoadSerializer()


class PlacementSerializer(Serializer):
    """What each member holds, would hold, and what would move."""

    before = serializers.DictField(child=LoadSerializer())
    after = serializers.DictField(child=LoadSerializer())
    moves = MoveSerializer(many=True)
    moved = LoadSerializer()
    violations = serializers.ListField(child=serializers.CharField())
    room = RoomCheckSerializer(required=False, help_text="For a node that would leave.")
    offer = MapOfferSerializer(required=False, help_text="While objects are not placed by size.")


class MaintenanceListSerializer(Serializer):
    """The nodes under maintenance."""

    nodes = MaintenanceSerializer(many=True)


class MaintenanceStartSerializer(Serializer):
    """How long a node is under maintenance, and why."""

    lasts_seconds = serializers.FloatField(
        default=node_maintenance.SECONDS_DEFAULT,
        min_value=1,
        max_value=node_maintenance.SECONDS_MAX,
        help_text="From now; 4 hours by default.",
    )
    reason = serializers.CharField(
        default="", allow_blank=True, max_length=node_maintenance.REASON_CHARS_MAX
    )


class PlacementView(APIView):
    """What a change of the members would move, before it is made."""

    access = Access(read=ANY_LOGIN)

    @operation("cluster_placement", query=PlanQuerySerializer, answer=PlacementSerializer)
    def get(self, request: Request, data: Data) -> Response:
        """Return the placement of bodies now, and after `node` left or had another weight."""
        plan, notes = None, {}
        if node_id := data.get("node"):
            weight = 0.0 if data["leaving"] else data["weight"]
            plan = move_previews.plan_with_weight(node_id, weight=weight)
            if not weight:
                notes["room"] = asdict(room_checks.room_after(node_id, is_leave=True))
        elif offer := map_status.offer():
            notes["offer"] = asdict(offer)
        preview = move_previews.preview(plan)
        moved = Load()
        for move in preview.moves:
            moved = moved.plus(move.load)
        return Response({**asdict(preview), "moved": asdict(moved), **notes})


class PlacementMapView(APIView):
    access = Access(read=ANY_LOGIN, change="cluster.change_node")

    @operation("cluster_placement_map", answer=PlacementMapSerializer)
    def get(self, request: Request) -> object:
        """Return the share of each node, and what placing objects by size would cost and gain."""
        return map_status.status()

    @operation("cluster_placement_by_size", answer=PlacementMapSerializer)
    def post(self, request: Request) -> object:
        """Place objects by the present sizes of the nodes. They move in the background."""
        map_versions.place_by_size(request.user.get_username())
        return map_status.status()


class MaintenanceListView(APIView):
    access = Access(read=ANY_LOGIN)

    @operation("cluster_maintenance_list", answer=MaintenanceListSerializer)
    def get(self, request: Request) -> object:
        """Return the nodes that are under maintenance."""
        return {"nodes": list(node_maintenance.current().values())}


class MaintenanceView(APIView):
    access = Access(change="cluster.change_node")

    @operation(
        "cluster_maintenance_start", body=MaintenanceStartSerializer, answer=MaintenanceSerializer
    )
    def post(self, request: Request, data: Data, node_id: str) -> object:
        """Put a node under maintenance for a time: while it is down, nothing is rebuilt."""
        return node_maintenance.start(node_id, **data, author=request.user.get_username())

    @operation("cluster_maintenance_end", status=204)
    def delete(self, request: Request, node_id: str) -> Response:
        """End the maintenance of a node now."""
        node_maintenance.end(node_id, author=request.user.get_username())
        return Response(status=204)
