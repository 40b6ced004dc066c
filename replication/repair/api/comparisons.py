"""REST API of index comparisons with other nodes."""

from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response

from cluster.relay.node_views import NodeOwnedView
from replication.jobs.api import JobViewSet
from replication.log.api.viewsets import NewestFirst
from replication.models import Comparison
from replication.repair.anti_entropy import comparison_jobs
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import ModelSerializer, Serializer


class ComparisonSerializer(ModelSerializer):
    """One comparison of this node's index with another node's."""

    asked_by = serializers.CharField(source="changed_by", read_only=True)
    ended_at = serializers.DateTimeField(source="finished_at", read_only=True)
    error = serializers.CharField(source="last_error", read_only=True)
    causes = serializers.DictField(child=serializers.IntegerField(), read_only=True)
    sample = serializers.ListField(
        child=serializers.DictField(child=serializers.CharField()), read_only=True
    )

    class Meta:
        model = Comparison
        fields = [
            "id",
            "peer",
            "bucket",
            "state",
            "is_dry_run",
            "is_equal",
            "is_control_equal",
            "keys_differing",
            "keys_in_flight",
            "keys_repaired",
            "keys_left",
            "causes",
            "sample",
            "done",
            "total",
            "percent",
            "seconds_left",
            "worked_seconds",
            "asked_by",
            "created_at",
            "started_at",
            "ended_at",
            "error",
        ]


class ComparisonWishSerializer(Serializer):
    """What to compare."""

    peer = serializers.CharField(default="", allow_blank=True, help_text="Empty for all nodes.")
    bucket = serializers.CharField(default="", allow_blank=True, help_text="Empty for all.")
    is_dry_run = serializers.BooleanField(default=False, help_text="Repair nothing.")


class ComparisonViewSet(NodeOwnedView, JobViewSet):
    """Comparisons of this node's index with other nodes'."""

    access = Access(read=ANY_LOGIN, change="replication.change_comparison")
    queryset = Comparison.objects.all()
    serializer_class = ComparisonSerializer
    pagination_class = NewestFirst
    filterset_fields = ["state", "peer", "is_dry_run"]

    @extend_schema(
        request=ComparisonWishSerializer,
        responses={202: ComparisonSerializer(many=True)},
    )
    def create(self, request: Request) -> Response:
        """Let the worker compare this node with one peer, or with every one that is alive."""
        form = ComparisonWishSerializer(data=request.data)
        form.is_valid(raise_exception=True)
        started = comparison_jobs.start(**form.validated_data, author=request.user.get_username())
        answer = ComparisonSerializer(started, many=True)
        return Response(answer.data, status=status.HTTP_202_ACCEPTED)
