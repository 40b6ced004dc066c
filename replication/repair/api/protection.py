"""REST API of the protection: what is wanted, and the objects that have less."""

from dataclasses import fields

from rest_framework import exceptions, serializers
from rest_framework.request import Request
from rest_framework.views import APIView

from replication.repair.api.answers import AnswersSerializer
from replication.repair.api.disks import GuideSerializer
from replication.repair.protection import (
    degraded_objects,
    disk_guide,
    goal_changes,
    goal_progress,
    goal_status,
    protection_status,
    region_answers,
)
from replication.repair.protection.degraded_objects import (
    PAGE_ROWS,
    DegradedObject,
    DegradedObjects,
)
from replication.repair.protection.goal_changes import FAILURES_MAX
from replication.repair.protection.protection_status import Protection
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation, serializer_of
from rs3gw.people.api_authentication import has_permission
from rs3gw.people.core.roles import ADMIN_ONLY

ProtectionSerializer = serializer_of(
    Protection,
    is_counted="false while a member's list of files is incomplete; the counts are then null.",
    is_exact="false if the numbers of objects are estimates.",
    degraded_objects="Versions and open uploads with fewer copies than wanted on running nodes.",
    degraded_bodies="Their files that lack a copy: one for each part, and for equal objects.",
    unreadable_objects="Those of them without any.",
    new_bodies="Files of the last 30 seconds whose copies are not counted yet; of the last "
    "5 minutes if they only wait for their pieces.",
    uncoded_bodies="Large files that are not yet only in the form that the protection asks for.",
    wanted_copies="One more than the failed disks that the region is to survive.",
    since="Since when the first of them has lacked a copy.",
    repaired_at="When all copies are expected to be back; null unless a repair is getting further.",
)
DegradedObjectSerializer = serializer_of(
    DegradedObject,
    upload_id="Empty unless it is an open upload.",
    copies="The copies that it has, or that its pieces are as good as.",
    pieces="Its pieces on working disks; 0 if it is kept as copies.",
    needed_pieces="How many pieces a read needs; 0 if it is kept as copies.",
    nodes="The running nodes that have it.",
    unavailable_nodes="Nodes that had it, and are down or have a new disk.",
)
DegradedObjectsSerializer = serializer_of(
    DegradedObjects, next_after="null on the last page. Earlier pages may be short or empty."
)
WantedSerializer = serializer_of(
    goal_status.WantedProtection,
    is_set="false while RS3GW_REPLICATION_FACTOR alone decides.",
    follows_factor="Whether `nodes` follows that setting as the region grows.",
    scheme="Data and parity pieces, such as `4+2`; empty for copies.",
    small_bytes="Objects that are too small to be coded, without those in the index.",
    used_bytes="What the small and the large objects take on the disks now.",
    final_bytes="What they take in their final form.",
    capacity_bytes="The large objects that the empty disks would hold; null if unknown.",
    shortfall="The disks or nodes to add; empty if there are enough.",
    held_back="The change that waits for room, and what to do; empty if none waits.",
)
ChangeSerializer = serializer_of(
    goal_changes.ProtectionChange, obstacle="Why it is refused; empty if it is not."
)
ProgressSerializer = serializer_of(
    goal_progress.ProtectionProgress,
    is_counted="false while a member has not looked at all of it.",
    obstacles="What may keep the work from ending.",
    mark="Send it with the next request.",
)


class ProtectionStatusSerializer(ProtectionSerializer, AnswersSerializer):  # type: ignore[valid-type,misc]
    """The protection that is counted, and the one that is wanted."""

    wanted = WantedSerializer()
    guide = GuideSerializer(allow_null=True, help_text="null for those who may not see nodes.")


class GoalSerializer(Serializer):
    """So many disks, or so many nodes, may fail. A number that is left out stays as it is."""

    disks = serializers.IntegerField(required=False, min_value=0, max_value=FAILURES_MAX)
    nodes = serializers.IntegerField(
        required=False,
        allow_null=True,
        min_value=0,
        max_value=FAILURES_MAX,
        help_text="null follows RS3GW_REPLICATION_FACTOR.",
    )
    copies_only = serializers.BooleanField(default=False, help_text="Do without erasure coding.")

    def validate(self, attrs: Data) -> Data:
        if not (attrs.keys() & {"disks", "nodes"} or attrs["copies_only"]):
            raise serializers.ValidationError("Give disks, nodes or copies_only.")
        return attrs


class NewGoalSerializer(GoalSerializer):
    allow_lowering = serializers.BooleanField(
        default=False, help_text="Needed if fewer may fail than now. Only for admins."
    )


class ProgressQuerySerializer(Serializer):
    mark = serializers.CharField(
        default="", allow_blank=True, max_length=4000, help_text="`mark` of the response before."
    )


class DegradedQuerySerializer(Serializer):
    after = serializers.CharField(
        default="", allow_blank=True, max_length=4000, help_text="`next_after` of the page before."
    )
    limit = serializers.IntegerField(default=PAGE_ROWS, min_value=1, max_value=1000)


class ProtectionView(APIView):
    access = Access(read=ANY_LOGIN, change=goal_changes.PERMISSION)

    @operation("protection", answer=ProtectionStatusSerializer)
    def get(self, request: Request) -> object:
        """Return what may fail, the room left, the wanted protection, and what has less."""
        found = protection_status.current()
        answers, guide = region_answers.current(found), None
        if has_permission(request, "cluster.view_node"):
            guide = disk_guide.current(found, answers["may_fail"])
        counts = {field.name: getattr(found, field.name) for field in fields(Protection)}
        return {**counts, **answers, "wanted": goal_status.current(), "guide": guide}

    @operation("protection_set", body=NewGoalSerializer, answer=ChangeSerializer)
    def post(self, request: Request, data: Data) -> object:
        """Set how many disks or nodes may fail. Objects change their form in the background."""
        allow_lowering, author = data.pop("allow_lowering"), request.user.get_username()
        if allow_lowering and not has_permission(request, ADMIN_ONLY):
            raise exceptions.PermissionDenied("Only an admin may lower the protection.", "role")
        goal = goal_changes.goal_for(**data)
        return goal_changes.change(goal, author=author, allow_lowering=allow_lowering)


class ProtectionPreviewView(APIView):
    access = Access(read="cluster.view_node")

    @operation("protection_preview", query=GoalSerializer, answer=ChangeSerializer)
    def get(self, request: Request, data: Data) -> object:
        """Return the space and the time that another protection would take."""
        return goal_changes.preview(goal_changes.goal_for(**data))


class ProtectionProgressView(APIView):
    access = Access(read="cluster.view_node")

    @operation("protection_progress", query=ProgressQuerySerializer, answer=ProgressSerializer)
    def get(self, request: Request, data: Data) -> object:
        """Ask all members what is not yet in its final form."""
        return goal_progress.current(**data)


class DegradedObjectsView(APIView):
    access = Access(read="cluster.view_node")

    @operation(
        "protection_objects", query=DegradedQuerySerializer, answer=DegradedObjectsSerializer
    )
    def get(self, request: Request, data: Data) -> DegradedObjects:
        """List the objects that have fewer copies than wanted, those with the fewest first."""
        return degraded_objects.page(**data)
