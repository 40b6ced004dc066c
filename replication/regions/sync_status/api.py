"""REST API for sync status and topology."""

from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.views import APIView

from cluster.relay.node_views import NodeOwnedView
from replication.regions.sync_status import sync_report, topology
from replication.regions.sync_status.core.in_sync import Evidence
from replication.regions.sync_status.core.rule_loops import Place
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Serializer, operation, serializer_of

EvidenceSerializer = serializer_of(
    Evidence,
    is_equal="Whether the last comparison left no differences.",
    obstacles="Reasons such as that it does not answer.",
)


class LinkTruthSerializer(Serializer):
    """The sync status of one destination."""

    # Not a ChoiceField: the OpenAPI description has other enums with this name.
    kind = serializers.CharField(help_text="member or region.")
    destination = serializers.CharField()
    is_in_sync = serializers.BooleanField(source="truth.is_in_sync")
    reasons = serializers.ListField(
        child=serializers.CharField(),
        source="truth.reasons",
        help_text="Why the destination is not in sync.",
    )
    notes = serializers.ListField(
        child=serializers.CharField(),
        source="truth.notes",
        help_text="Checks that have not run yet, or are overdue.",
    )
    conditions = serializers.ListField(
        child=serializers.CharField(), help_text="The ids of the findings about it."
    )
    evidence = EvidenceSerializer()


class OlderNodeSerializer(Serializer):
    """A node that cannot be asked through another one, and its links. No node is like that."""

    node = serializers.CharField()
    links = LinkTruthSerializer(many=True)


class SyncSerializer(Serializer):
    """All destinations of this node."""

    links = LinkTruthSerializer(many=True)
    # The field is released, and `rs3gw sync` of 0.6.0 fails without it.
    older_nodes = OlderNodeSerializer(many=True, help_text="Always empty.")


class SyncView(NodeOwnedView):
    access = Access(read=ANY_LOGIN)

    @operation("cluster_sync", answer=SyncSerializer)
    def get(self, request: Request) -> object:
        """Show which destinations are in sync, judged by backlog, comparison and a test object.

        Changes that were made just now get up to 4 seconds to arrive.
        """
        return {"links": sync_report.links(), "older_nodes": []}


PlaceSerializer = serializer_of(Place)


class EdgeSerializer(Serializer):
    """A rule, of this region or of a paired one."""

    origin = PlaceSerializer(source="source")
    destination = PlaceSerializer(source="target")
    forwards = serializers.BooleanField()
    changes_bodies = serializers.BooleanField()


class TopologySerializer(Serializer):
    """Which buckets are copied to which regions."""

    edges = EdgeSerializer(many=True)
    warnings = serializers.ListField(child=serializers.CharField())
    silent = serializers.ListField(
        child=serializers.CharField(), help_text="Paired regions that did not report their rules."
    )


class TopologyView(APIView):
    access = Access(read=ANY_LOGIN)

    @operation("topology", answer=TopologySerializer)
    def get(self, request: Request) -> object:
        """Return the rules that are known, and what is missing or would go wrong."""
        return topology.overview()
