"""`/api/audit/`: entries of the audit log, and a check of its chain."""

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers, viewsets
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response

from cluster.relay.node_views import NodeOwnedView
from rs3gw.audit import services
from rs3gw.audit.models import AuditEntry
from rs3gw.common.rest.api_access import Access


class AuditSerializer(serializers.ModelSerializer[AuditEntry]):
    """An entry of the audit log."""

    class Meta:
        model = AuditEntry
        exclude = ["id"]


class FindingSerializer(serializers.Serializer[Any]):
    """The result of a check."""

    entries = serializers.IntegerField()
    broken_at = serializers.IntegerField(allow_null=True, help_text="Null if the log is intact.")


class AuditViewSet(NodeOwnedView, viewsets.ReadOnlyModelViewSet[AuditEntry]):
    """The audit log, the newest entry first."""

    access = Access(read="audit.view_auditentry")
    queryset = AuditEntry.objects.all()
    serializer_class = AuditSerializer
    lookup_field = "number"
    lookup_value_regex = "[0-9]+"
    filterset_fields = {
        "who": ["exact"],
        "outcome": ["exact"],
        "via": ["exact"],
        "at": ["gte", "lte"],
    }

    @extend_schema(responses=FindingSerializer, filters=False)
    @action(detail=False, methods=["get"], pagination_class=None)
    def check(self, request: Request) -> Response:
        """Check the whole log for changed or missing entries."""
        return Response(FindingSerializer(services.verify_chain()).data)
