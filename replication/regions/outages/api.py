"""REST API that predicts the effects of an outage, and of a node's leave, repair or removal."""

from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.views import APIView

from replication.regions.outages import node_removal, simulator
from replication.regions.outages.core.outage_effects import Outage
from replication.regions.outages.core.removal_effects import Step
from replication.regions.outages.simulator import SimulationResult
from replication.repair.api import protection  # noqa: F401  (declares a nested serializer)
from replication.repair.api.healing import LoadSerializer
from replication.repair.api.placement import RoomCheckSerializer
from rs3gw.bodies.core.body_placement import Load
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation, serializer_of


class StepQuerySerializer(Serializer):
    step = serializers.ChoiceField(
        choices=[step.value for step in Step],
        help_text="leave, resume (cancel the leave), rebuild (fetch what is missing) or remove.",
    )


class EffectSerializer(Serializer):
    tone = serializers.ChoiceField(choices=["bad", "warn", "info", "ok"])
    text = serializers.CharField()


class ProspectSerializer(Serializer):
    effects = EffectSerializer(many=True)
    moved = LoadSerializer(help_text="What is copied between nodes.")
    seconds = serializers.FloatField(
        allow_null=True, help_text="How long that takes; null when no speed is known."
    )
    refusing = serializers.ListField(
        child=serializers.CharField(), help_text="Buckets that refuse writes afterwards."
    )
    has_majority = serializers.BooleanField(help_text="Whether a majority answers now.")
    room = RoomCheckSerializer()
    lost_objects = serializers.IntegerField(
        help_text="Objects that cannot be read after a removal; the first effect names some."
    )


class EffectsView(APIView):
    access = Access(read=ANY_LOGIN)

    @operation("cluster_nodes_effects", query=StepQuerySerializer, answer=ProspectSerializer)
    def get(self, request: Request, data: Data, node_id: str) -> object:
        """Return what would happen if the node left, resumed, was filled up or was removed."""
        return node_removal.predict_step(node_id, Step(data["step"]))


NodeLoadSerializer = serializer_of(Load, "NodeLoad")
NodeOutageSerializer = serializer_of(
    Outage,
    "NodeOutage",
    refusing="Buckets that refuse writes.",
    degrading="Buckets that refuse writes for a while.",
    single="Files with one copy left.",
    unreadable="Files without a copy, until a member comes back.",
    single_objects="The versions and open uploads that have one copy left.",
    unreadable_objects="Those that have a part without a copy.",
    is_exact="false if those two numbers are estimates.",
    room="Whether the other nodes have room to rebuild the copies.",
    only_there="Changes that no other member has, by member.",
)
OutageAnswerSerializer = serializer_of(
    SimulationResult,
    "OutageAnswer",
    weakest="The effect of losing each member on its own.",
    may_fail="What may fail now, before the outage.",
)


class OutageQuestionSerializer(Serializer):
    """The nodes and regions whose outage is simulated."""

    nodes = serializers.ListField(child=serializers.CharField(), default=list, max_length=1000)
    regions = serializers.ListField(child=serializers.CharField(), default=list, max_length=1000)
    lasts_seconds = serializers.FloatField(
        default=3600.0,
        min_value=0,
        max_value=simulator.LASTS_SECONDS_MAX,
        help_text="How long the regions are unreachable.",
    )


class OutageView(APIView):
    access = Access(change="cluster.view_node")

    @operation("outage_simulate", body=OutageQuestionSerializer, answer=OutageAnswerSerializer)
    def post(self, request: Request, data: Data) -> object:
        """Simulate an outage: which buckets refuse writes, and which objects lose copies."""
        return simulator.simulate(**data)
