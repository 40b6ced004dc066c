"""REST API of the objects that have fewer copies than wanted."""

from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.views import APIView

from replication.repair.protection import degraded_objects, protection_status
from replication.repair.protection.degraded_objects import (
    PAGE_ROWS,
    DegradedObject,
    DegradedObjects,
)
from replication.repair.protection.protection_status import Protection
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation, serializer_of

ProtectionSerializer = serializer_of(
    Protection,
    is_counted="false while a member's list of files is incomplete; the counts are then null.",
    is_exact="false if the numbers of objects are estimates.",
    degraded_objects="Versions and open uploads with fewer copies than wanted on running nodes.",
    degraded_bodies="Their files that lack a copy: one for each part, and for equal objects.",
    unreadable_objects="Those of them without any.",
    new_bodies="Files of the last 30 seconds whose copies are not counted yet.",
    since="Since when the first of them has lacked a copy.",
    repaired_at="When all copies are expected to be back; null if somebody has to act.",
)
DegradedObjectSerializer = serializer_of(
    DegradedObject,
    upload_id="Empty unless it is an open upload.",
    nodes="The running nodes that have it.",
    unavailable_nodes="Nodes that had it, and are down or have a new disk.",
)
DegradedObjectsSerializer = serializer_of(
    DegradedObjects, next_after="null on the last page. Earlier pages may be short or empty."
)


class DegradedQuerySerializer(Serializer):
    after = serializers.CharField(
        default="", allow_blank=True, max_length=4000, help_text="`next_after` of the page before."
    )
    limit = serializers.IntegerField(default=PAGE_ROWS, min_value=1, max_value=1000)


class ProtectionView(APIView):
    access = Access(read=ANY_LOGIN)

    @operation("protection", answer=ProtectionSerializer)
    def get(self, request: Request) -> Protection:
        """Return how many objects have fewer copies than wanted, since when, and until when."""
        return protection_status.current()


class DegradedObjectsView(APIView):
    access = Access(read="cluster.view_node")

    @operation(
        "protection_objects", query=DegradedQuerySerializer, answer=DegradedObjectsSerializer
    )
    def get(self, request: Request, data: Data) -> DegradedObjects:
        """List the objects that have fewer copies than wanted, those with the fewest first."""
        return degraded_objects.page(**data)
