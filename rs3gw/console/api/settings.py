"""`/api/settings`: the effective settings of this node."""

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from rs3gw.console.effective_settings import effective_settings


class SettingSerializer(serializers.Serializer[Any]):
    """One setting of this node."""

    name = serializers.CharField()
    section = serializers.CharField()
    value = serializers.CharField(
        help_text="The value as text; for a secret, only whether it is set."
    )
    origin = serializers.CharField(help_text="environment, file, region or default.")
    meaning = serializers.CharField()


class SettingsView(APIView):
    @extend_schema(operation_id="settings_read", responses=SettingSerializer(many=True))
    def get(self, request: Request) -> Response:
        """Return every setting with its effective value, without secrets."""
        return Response(SettingSerializer(effective_settings(), many=True).data)
