"""`/api/cluster/secret`: replaces the secret that members sign with."""

from dataclasses import asdict

from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from cluster.services import secret_rotation


class MemberUseSerializer(serializers.Serializer[object]):
    """Which secrets a member has and uses, as it reports."""

    node_id = serializers.CharField()
    has_newest = serializers.BooleanField()
    signs_with = serializers.CharField(help_text="Name of a secret; empty before any rotation.")


class SecretRotationSerializer(serializers.Serializer[object]):
    """The progress of the latest rotation."""

    newest = serializers.CharField(help_text="Name of the newest secret; empty before any.")
    made_by = serializers.CharField()
    accepted = serializers.ListField(
        child=serializers.CharField(), help_text="Secrets that the answering node accepts."
    )
    members = MemberUseSerializer(many=True)
    is_over = serializers.BooleanField(help_text="All sign with the newest, no other is accepted.")


class SecretView(APIView):
    @extend_schema(operation_id="cluster_secret_retrieve", responses=SecretRotationSerializer)
    def get(self, request: Request) -> Response:
        """Return which member signs with which secret."""
        return Response(SecretRotationSerializer(asdict(secret_rotation.progress())).data)

    @extend_schema(
        operation_id="cluster_secret_rotate",
        request=None,
        responses={202: SecretRotationSerializer},
    )
    def post(self, request: Request) -> Response:
        """Create a new secret; the members change to it without interruption."""
        secret_rotation.rotate(author=request.user.get_username())
        found = SecretRotationSerializer(asdict(secret_rotation.progress())).data
        return Response(found, status.HTTP_202_ACCEPTED)
