"""`/api/settings`: the effective settings of this node."""

from drf_spectacular.utils import extend_schema
from rest_framework.request import Request
from rest_framework.response import Response

from cluster.relay.node_views import NodeOwnedView
from rs3gw.common.rest.api_access import Access
from rs3gw.common.rest.api_operations import serializer_of
from rs3gw.console.effective_settings import Setting, effective_settings

SettingSerializer = serializer_of(
    Setting,
    value="The value as text; for a secret, only whether it is set.",
    origin="environment, file, region or default.",
)


class SettingsView(NodeOwnedView):
    access = Access(read="cluster.view_node")

    @extend_schema(operation_id="settings_read", responses=SettingSerializer(many=True))
    def get(self, request: Request) -> Response:
        """Return every setting with its effective value, without secrets."""
        return Response(SettingSerializer(effective_settings(), many=True).data)
