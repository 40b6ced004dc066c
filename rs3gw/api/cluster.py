"""`/api/cluster/status` and `/api/cluster/replication`, for monitoring."""

from django.conf import settings
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from cluster import selectors as cluster
from cluster.conf import cluster_id, is_enabled
from replication.log.api.lanes import LaneSerializer
from replication.log.core.durability import BucketPromise, Durability
from replication.log.status import selectors as replication
from replication.log.writes import durability_report
from replication.repair.api.answers import AnswersSerializer
from replication.repair.api.protection import ProtectionSerializer
from replication.repair.protection import protection_status, region_answers
from rs3gw.bodies import body_holders
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation, serializer_of
from rs3gw.common.rest.public_status import PublicStatus, is_public

# Replaces the text of an error for a reader without a login.
HIDDEN_ERROR = "Log in to read this error."


class HealthSerializer(Serializer):
    """Counts over the nodes that have not left."""

    total_nodes = serializers.IntegerField()
    healthy_nodes = serializers.IntegerField()
    failed_nodes = serializers.IntegerField()


_PROMISE_HELP = {
    "acknowledged_entries": "Nodes that have a write when it is acknowledged.",
    "acknowledged_bodies": "Nodes that have the bytes of a large object by then.",
    "nodes_without_data_loss": "So many nodes can be lost without losing an acknowledged write.",
    "nodes_without_refusing_writes": "So many nodes can be lost without refusing writes.",
    "zone_without_data_loss": "The same for any one zone; null without zones.",
    "zone_without_refusing_writes": "The same for any one zone; null without zones.",
}
serializer_of(
    BucketPromise,
    **_PROMISE_HELP,
    buckets=f"The first {durability_report.NAMES_MAX} names.",
)
DurabilitySerializer = serializer_of(Durability, **_PROMISE_HELP)


class StatusSerializer(AnswersSerializer):
    """The region as this node sees it."""

    cluster_id = serializers.CharField(help_text="Empty without a login.")
    node_id = serializers.CharField()
    region = serializers.CharField()
    version = serializers.CharField()
    commit = serializers.CharField(help_text="Source revision of the build; empty if unknown.")
    state = serializers.CharField(help_text="State of this node.")
    enabled = serializers.BooleanField(help_text="Whether clustering is on.")
    mode = serializers.ChoiceField(choices=["sync", "async", "quorum"])
    replication_factor = serializers.IntegerField()
    health = HealthSerializer()
    quorum_available = serializers.BooleanField()
    quorum_size = serializers.IntegerField(help_text="Nodes that count for a majority.")
    durability = DurabilitySerializer()
    protection = ProtectionSerializer()


class StatsSerializer(Serializer):
    """Sums over all lanes of this node."""

    events_replicated = serializers.IntegerField()
    events_pending = serializers.IntegerField()
    events_retrying = serializers.IntegerField()
    events_parked = serializers.IntegerField()
    bytes_pending = serializers.IntegerField()
    bandwidth_bytes_per_sec = serializers.FloatField(source="bandwidth_bytes_per_second")


class LagSerializer(Serializer):
    """Ages of the oldest waiting change over all lanes, in seconds."""

    average = serializers.FloatField(source="average_seconds")
    max = serializers.FloatField(source="max_seconds")
    p95 = serializers.FloatField(source="p95_seconds")


class ReplicationSerializer(Serializer):
    """What this node has sent, and what waits."""

    stats = StatsSerializer()
    lag = LagSerializer()
    lanes = LaneSerializer(many=True)
    frontiers = serializers.DictField(
        child=serializers.IntegerField(),
        help_text="For each writer, the number up to which this node has applied all its changes.",
    )


class StatusView(PublicStatus, APIView):
    access = Access(read=ANY_LOGIN)

    @operation("cluster_status", answer=StatusSerializer)
    def get(self, request: Request) -> Data:
        """Return the state of this node's region."""
        node, protection = cluster.self_info(), protection_status.current()
        return {
            # Hide the id without a login, because it could be used to test guesses at the secret.
            "cluster_id": "" if is_public(request) else cluster_id(),
            "node_id": node.node_id,
            "region": settings.RS3GW_REGION,
            "version": settings.RS3GW_VERSION,
            "commit": node.commit,
            "state": node.shown_state.value,
            "enabled": is_enabled(),
            "mode": settings.RS3GW_REPLICATION_MODE,
            "replication_factor": body_holders.replication_factor(),
            "health": cluster.health(),
            "quorum_available": cluster.is_quorum_available(),
            "quorum_size": cluster.quorum_size(),
            "durability": durability_report.current(),
            "protection": protection,
            **region_answers.current(protection),
        }


class ReplicationView(PublicStatus, APIView):
    access = Access(read=ANY_LOGIN)

    @operation("cluster_replication", answer=ReplicationSerializer)
    def get(self, request: Request) -> Response:
        """Return counts, lag and lanes of this node."""
        statuses = replication.lanes_overview()
        stats = replication.summarise_lanes(statuses)
        answer = {
            "stats": stats,
            "lag": stats.lag,
            "lanes": [status.lane for status in statuses],
            "frontiers": replication.frontiers(),
        }
        context = {"statuses": {status.lane.pk: status for status in statuses}}
        data = ReplicationSerializer(answer, context=context).data
        if is_public(request):
            # An error may name an object, or quote the answer of another server.
            for lane in data["lanes"]:
                lane["last_error"] = HIDDEN_ERROR if lane["last_error"] else ""
        return Response(data)
