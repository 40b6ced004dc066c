"""What leaving, returning, repairing or removing a node would do, by REST."""

from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.views import APIView

from replication.regions.core.node_removal import Step
from replication.regions.insight import node_removal
from replication.repair.api.healing import LoadSerializer
from rs3gw.common.web.api_access import ANY_LOGIN, Access
from rs3gw.common.web.api_operations import Data, Serializer, operation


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


class EffectsView(APIView):
    access = Access(read=ANY_LOGIN)

    @operation("cluster_nodes_effects", query=StepQuerySerializer, answer=ProspectSerializer)
    def get(self, request: Request, data: Data, node_id: str) -> object:
        """Return what would happen if the node left, resumed, was filled up or was removed."""
        return node_removal.prospect(node_id, Step(data["step"]))
