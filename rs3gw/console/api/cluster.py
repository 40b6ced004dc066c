"""`/api/cluster/status` and `/api/cluster/replication`, for monitoring."""

from typing import Any

from django.conf import settings
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from cluster import selectors as cluster
from cluster.conf import cluster_id, is_enabled
from replication.log import selectors as replication
from replication.log.api.lanes import LaneSerializer
from rs3gw.common.api_operations import operation


class HealthSerializer(serializers.Serializer[Any]):
    """Counts over the nodes that have not left."""

    total_nodes = serializers.IntegerField()
    healthy_nodes = serializers.IntegerField()
    failed_nodes = serializers.IntegerField()


class StatusSerializer(serializers.Serializer[Any]):
    """The region as this node sees it."""

    cluster_id = serializers.CharField()
    node_id = serializers.CharField()
    region = serializers.CharField()
    version = serializers.CharField()
    commit = serializers.CharField(help_text="Source revision of the build; empty if unknown.")
    state = serializers.CharField(help_text="Of this node.")
    enabled = serializers.BooleanField(help_text="Whether clustering is on.")
    mode = serializers.ChoiceField(choices=["sync", "async", "quorum"])
    replication_factor = serializers.IntegerField()
    health = HealthSerializer()
    quorum_available = serializers.BooleanField()
    quorum_size = serializers.IntegerField(help_text="Nodes that count for a majority.")


class StatsSerializer(serializers.Serializer[Any]):
    """Sums over all lanes of this node."""

    events_replicated = serializers.IntegerField()
    events_pending = serializers.IntegerField()
    events_retrying = serializers.IntegerField()
    events_parked = serializers.IntegerField()
    bytes_pending = serializers.IntegerField()
    bandwidth_bytes_per_sec = serializers.FloatField()


class LagSerializer(serializers.Serializer[Any]):
    """Ages of the oldest waiting change over all lanes, in seconds."""

    average = serializers.FloatField()
    max = serializers.FloatField()
    p95 = serializers.FloatField()


class ReplicationSerializer(serializers.Serializer[Any]):
    """What this node has sent, and what waits."""

    stats = StatsSerializer()
    lag = LagSerializer()
    lanes = LaneSerializer(many=True)
    frontiers = serializers.DictField(
        child=serializers.IntegerField(),
        help_text="For each writer, the number up to which this node has applied all its changes.",
    )


class StatusView(APIView):
    @operation("cluster_status", answer=StatusSerializer)
    def get(self, request: Request) -> Response:
        """Return the state of this node's region."""
        own, health = cluster.self_info(), cluster.health()
        return Response(
            {
                "cluster_id": cluster_id(),
                "node_id": own.node_id,
                "region": settings.RS3GW_REGION,
                "version": settings.RS3GW_VERSION,
                "commit": own.commit,
                "state": own.shown_state.value,
                "enabled": is_enabled(),
                "mode": settings.RS3GW_REPLICATION_MODE,
                "replication_factor": settings.RS3GW_REPLICATION_FACTOR,
                "health": {
                    "total_nodes": health.total_nodes,
                    "healthy_nodes": health.healthy_nodes,
                    "failed_nodes": health.failed_nodes,
                },
                "quorum_available": cluster.is_quorum_available(),
                "quorum_size": cluster.quorum_size(),
            }
        )


class ReplicationView(APIView):
    @operation("cluster_replication", answer=ReplicationSerializer)
    def get(self, request: Request) -> Response:
        """Return counts, lag and lanes of this node."""
        statuses = replication.lanes_overview()
        stats = replication.summarise(statuses)
        lanes = LaneSerializer(
            [status.lane for status in statuses],
            many=True,
            context={"statuses": {status.lane.pk: status for status in statuses}},
        )
        return Response(
            {
                "stats": {
                    "events_replicated": stats.events_replicated,
                    "events_pending": stats.events_pending,
                    "events_retrying": stats.events_retrying,
                    "events_parked": stats.events_parked,
                    "bytes_pending": stats.bytes_pending,
                    "bandwidth_bytes_per_sec": stats.bandwidth_bytes_per_second,
                },
                "lag": {
                    "average": stats.lag.average_seconds,
                    "max": stats.lag.max_seconds,
                    "p95": stats.lag.p95_seconds,
                },
                "lanes": lanes.data,
                "frontiers": {str(actor): seq for actor, seq in replication.frontiers().items()},
            }
        )
