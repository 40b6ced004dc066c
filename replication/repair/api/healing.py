"""REST API of healing: status, jobs and damaged copies."""

from dataclasses import asdict
from typing import Any

from rest_framework import serializers
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response

from cluster.relay.node_views import NodeOwnedView
from replication.jobs.api import JobViewSet
from replication.log.api.viewsets import NewestFirst, ReadOnlyViewSet
from replication.models import DamagedBody, HealingJob, JobKind
from replication.repair import index_repair
from replication.repair.healing import audits, body_health, scrub_budget, scrub_jobs
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, ModelSerializer, Serializer, operation
from rs3gw.people.core.roles import ADMIN_ONLY

MANUAL_KINDS = (JobKind.AUDIT.value, JobKind.SCRUB.value)


class JobSerializer(ModelSerializer):
    """One job of this node."""

    budget = serializers.SerializerMethodField()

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
            "budget",
        ]

    def get_budget(self, job: HealingJob) -> str:
        """How much of its daily budget the regular scrub has used, as a sentence."""
        return scrub_budget.describe(job)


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
    moving = serializers.IntegerField(help_text="Missing bodies that have all copies elsewhere.")
    lost = serializers.IntegerField(help_text="Missing bodies that no reachable node has.")
    suspects = serializers.IntegerField(help_text="Bodies that wait for a checksum test.")
    damaged = serializers.IntegerField(help_text="Damaged bodies that have no good copy here yet.")
    damaged_entries = serializers.IntegerField(
        help_text="Damaged entries of the index that have no good copy here yet."
    )
    counts = serializers.DictField(child=LoadSerializer())


class HealingJobViewSet(NodeOwnedView, JobViewSet):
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


class DamagedViewSet(NodeOwnedView, ReadOnlyViewSet):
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


class HealingView(NodeOwnedView):
    """The health of this node's bodies."""

    access = Access(read=ANY_LOGIN)

    @operation("cluster_healing", answer=HealingSerializer)
    def get(self, request: Request) -> Response:
        """Return what is missing, damaged or cannot be placed as it should."""
        counts = {name: asdict(load) for name, load in body_health.healing_counts().items()}
        return Response({**asdict(body_health.summary()), "counts": counts})
