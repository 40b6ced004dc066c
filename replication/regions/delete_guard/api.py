"""`/api/held-deletes/`: deletes of other regions that wait for a decision."""

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response

from replication.jobs.api import ServiceActionViewSet
from replication.models import DeleteHold, HoldState
from replication.regions.delete_guard import held_deletes
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import ModelSerializer


class DeleteHoldSerializer(ModelSerializer):
    """Deletes of one bucket that one region sent and one node holds."""

    sample = serializers.ListField(child=serializers.CharField(), read_only=True)

    class Meta:
        model = DeleteHold
        fields = [
            "name",
            "bucket",
            "region",
            "is_outgoing",
            "node_id",
            "state",
            "held",
            "sample",
            "held_since",
            "decision",
            "decided_by",
            "decided_at",
        ]


class DeleteHoldViewSet(ServiceActionViewSet):
    """Deletes from other regions above the safety limit. Any node can release or reject them."""

    access = Access(read=ANY_LOGIN, change="replication.change_deletehold")
    queryset = DeleteHold.objects.exclude(state=HoldState.COUNTING)
    serializer_class = DeleteHoldSerializer
    lookup_field = "name"
    lookup_value_regex = "[^/]+"
    filterset_fields = ["state", "region", "bucket"]

    @extend_schema(request=None)
    @action(detail=True, methods=["post"])
    def release(self, request: Request, name: str) -> Response:
        """Apply the held deletes."""
        return self.changed(held_deletes.release_deletes)

    @extend_schema(request=None)
    @action(detail=True, methods=["post"])
    def reject(self, request: Request, name: str) -> Response:
        """Keep the objects; rules copy them back to the region that deleted them."""
        return self.changed(held_deletes.reject_deletes)
