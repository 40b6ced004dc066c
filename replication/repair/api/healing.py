"""REST API of healing: status, jobs, damaged copies and placement."""

from dataclasses import asdict
from typing import Any

from rest_framework import serializers
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from replication.bodies.core.body_placement import Load
from replication.jobs.api import JobViewSet
from replication.log.api.viewsets import NewestFirst, ReadOnlyViewSet
from replication.models import DamagedBody, HealingJob, JobKind
from replication.repair import index_repair
from replication.repair.healing import audits, body_health, scrub_jobs
from replication.repair.placement import move_previews
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, ModelSerializer, Serializer, operation
from rs3gw.people.core.roles import ADMIN_ONLY

MANUAL_KINDS = (JobKind.AUDIT.value, JobKind.SCRUB.value)


class JobSerializer(ModelSerializer):
    """One job of this node."""

    class Meta:
        model = HealingJob
        fields = [
            "id",
            "kind",
            "state",
            "reason",
            "disk",
            "limit_bytes_per_second",
            "total_bodies",
            "total_bytes",
            "done_bodies",
            "done_bytes",
            "moved_bodies",
            "moved_bytes",
            "dropped_bodies",
            "dropped_bytes",
            "damaged_bodies",
            "rate_bytes_per_second",
            "percent",
            "seconds_left",
            "worked_seconds",
            "last_error",
            "changed_by",
            "started_at",
            "finished_at",
        ]


class StartSerializer(Serializer):
    """The kind of job to start."""

    kind = serializers.ChoiceField(choices=MANUAL_KINDS, help_text="audit or scrub.")


class DamagedSerializer(ModelSerializer):
    """A quarantined body or a damaged index entry."""

    class Meta:
        model = DamagedBody
        fields = [
            "id",
            "sha256",
            "entry",
            "path",
            "size_bytes",
            "reason",
            "is_needed",
            "found_at",
            "repaired_at",
        ]


class GivenUpSerializer(Serializer):
    """The damaged index entries that were given up."""

    removed_entries = serializers.IntegerField()


class LoadSerializer(Serializer):
    """Bodies and their bytes."""

    bodies = serializers.IntegerField()
    size_bytes = serializers.IntegerField()


class HealingSerializer(Serializer):
    """The health of this node's bodies."""

    violations = serializers.ListField(child=serializers.CharField())
    withheld = serializers.CharField(
        help_text="Why the copies of failed nodes are not being rebuilt."
    )
    given_up = serializers.ListField(child=serializers.CharField())
    missing = LoadSerializer()
    lost = serializers.IntegerField(help_text="Missing bodies that no reachable node has.")
    suspects = serializers.IntegerField(help_text="Bodies that wait for a checksum test.")
    damaged = serializers.IntegerField(help_text="Damaged bodies that have no good copy here yet.")
    damaged_entries = serializers.IntegerField(
        help_text="Damaged entries of the index that have no good copy here yet."
    )
    counts = serializers.DictField(child=LoadSerializer())


class PlanQuerySerializer(Serializer):
    """A membership change to preview; without one, the current placement."""

    node = serializers.CharField(required=False, help_text="Name of a member.")
    leaving = serializers.BooleanField(default=False, help_text="Preview as if the node had left.")
    weight = serializers.FloatField(
        required=False,
        min_value=0,
        max_value=999,
        help_text="Preview as if the node had this weight.",
    )

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        """Refuse a change without a node, and a node without a change."""
        is_changed = attrs["leaving"] or "weight" in attrs
        if bool(attrs.get("node")) != is_changed:
            raise serializers.ValidationError(
                "Give a node with leaving=true or weight=..., or nothing for the present placement."
            )
        return attrs


class MoveSerializer(Serializer):
    """What would be copied from one member to another."""

    giver = serializers.CharField()
    taker = serializers.CharField()
    load = LoadSerializer()


class PlacementSerializer(Serializer):
    """What each member holds, would hold, and what would move."""

    before = serializers.DictField(child=LoadSerializer())
    after = serializers.DictField(child=LoadSerializer())
    moves = MoveSerializer(many=True)
    moved = LoadSerializer()
    violations = serializers.ListField(child=serializers.CharField())


class HealingJobViewSet(JobViewSet):
    """Healing jobs of this node, the newest first."""

    access = Access(read=ANY_LOGIN, change="replication.change_healingjob")
    queryset = HealingJob.objects.all()
    serializer_class = JobSerializer
    pagination_class = NewestFirst
    filterset_fields = ["kind", "state"]

    @operation(body=StartSerializer, answer=JobSerializer, status=201)
    def create(self, request: Request, data: Data) -> HealingJob:
        """Start a check of placement (`audit`) or of checksums (`scrub`) for all bodies."""
        author = request.user.get_username()
        if data["kind"] == JobKind.SCRUB:
            return scrub_jobs.start_scrub("asked for", author=author)
        return audits.start("asked for", author=author)


class DamagedViewSet(ReadOnlyViewSet):
    """Bodies on this node that did not match their hash, the newest first."""

    access = Access(read=ANY_LOGIN)
    queryset = DamagedBody.objects.all()
    serializer_class = DamagedSerializer
    pagination_class = NewestFirst
    filterset_fields = ["sha256", "is_needed"]

    @operation("cluster_healing_give_up_entries", answer=GivenUpSerializer)
    @action(
        detail=False, methods=["post"], url_path="give-up-entries", access=Access(change=ADMIN_ONLY)
    )
    def give_up_entries(self, request: Request) -> Any:
        """Remove the damaged index entries that no node has a good copy of; their objects are lost.

        The objects can then be written again. Each entry stays in quarantine.
        """
        return {"removed_entries": index_repair.delete_unrepairable_rows()}


class HealingView(APIView):
    """The health of this node's bodies."""

    access = Access(read=ANY_LOGIN)

    @operation("cluster_healing", answer=HealingSerializer)
    def get(self, request: Request) -> Response:
        """Return what is missing, damaged or cannot be placed as it should."""
        counts = {name: asdict(load) for name, load in body_health.healing_counts().items()}
        return Response({**asdict(body_health.summary()), "counts": counts})


class PlacementView(APIView):
    """What a change of the members would move, before it is made."""

    access = Access(read=ANY_LOGIN)

    @operation("cluster_placement", query=PlanQuerySerializer, answer=PlacementSerializer)
    def get(self, request: Request, data: Data) -> Response:
        """Return the placement of bodies now, and after `node` left or had another weight."""
        plan = None
        if data.get("node"):
            plan = move_previews.plan_with_weight(
                data["node"], weight=0.0 if data["leaving"] else data["weight"]
            )
        preview = move_previews.preview(plan)
        moved = Load()
        for move in preview.moves:
            moved = moved.plus(move.load)
        return Response({**asdict(preview), "moved": asdict(moved)})
