"""REST API of evicted members and quarantined objects."""

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import mixins
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response

from cluster.relay.node_views import NodeOwnedView
from replication.jobs.api import ServiceActionViewSet
from replication.log.api.viewsets import NewestFirst, ReadOnlyViewSet
from replication.models import Eviction, QuarantinedVersion
from replication.repair import eviction
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import ModelSerializer


class EvictionSerializer(ModelSerializer):
    """The eviction of a member that was down for too long and must join again."""

    class Meta:
        model = Eviction
        fields = ["id", "node_id", "reason", "decided_by", "evicted_at", "ended_at", "outcome"]
        read_only_fields = ["id", "decided_by", "evicted_at", "ended_at", "outcome"]


class QuarantineSerializer(ModelSerializer):
    """An object that an evicted node brought back and that the region does not know."""

    class Meta:
        model = QuarantinedVersion
        fields = [
            "id",
            "bucket",
            "key",
            "version_id",
            "size_bytes",
            "reason",
            "created_at",
            "outcome",
            "decided_by",
            "decided_at",
        ]
        read_only_fields = fields


class EvictionViewSet(NodeOwnedView, mixins.CreateModelMixin, ReadOnlyViewSet):
    """Members that were away for too long; an operator may evict one as well."""

    access = Access(read=ANY_LOGIN, change="replication.change_eviction")
    queryset = Eviction.objects.all()
    serializer_class = EvictionSerializer
    pagination_class = NewestFirst
    filterset_fields = ["node_id"]

    def perform_create(self, serializer: Any) -> None:
        """Stop waiting for a member: its lanes are dropped, and it must join again."""
        data = serializer.validated_data
        author = str(self.request.user.get_username())
        eviction.evict_member(data["node_id"], reason=data["reason"], author=author)
        serializer.instance = Eviction.objects.filter(node_id=data["node_id"]).first()


class QuarantineViewSet(NodeOwnedView, ServiceActionViewSet):
    """Objects that an evicted node brought back and that wait for a decision."""

    access = Access(read=ANY_LOGIN, change="replication.change_quarantinedversion")
    queryset = QuarantinedVersion.objects.all()
    serializer_class = QuarantineSerializer
    pagination_class = NewestFirst
    filterset_fields = ["outcome", "bucket", "key"]

    @extend_schema(request=None)
    @action(detail=True, methods=["post"])
    def accept(self, request: Request, pk: str) -> Response:
        """Write the object again, as a new write."""
        return self.changed(eviction.accept_quarantined)

    @extend_schema(request=None)
    @action(detail=True, methods=["post"])
    def discard(self, request: Request, pk: str) -> Response:
        """Discard the object; its bytes are deleted when nothing else needs them."""
        return self.changed(eviction.discard_quarantined)
