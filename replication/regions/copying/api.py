"""`/api/jobs/`: the jobs of the region."""

from typing import Any

from django.db.models import QuerySet
from django.shortcuts import get_object_or_404
from rest_framework import mixins, serializers
from rest_framework.permissions import SAFE_METHODS
from rest_framework.request import Request

from replication.core.job_state import JobSpec
from replication.jobs import controls, member_jobs
from replication.jobs.api import JobViewSet
from replication.jobs.turns import kinds
from replication.log import job_owners
from replication.models import CopyJob, CopyKind
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, ModelSerializer, Serializer, operation
from rs3gw.people import current_login, members


class CopyJobSerializer(ModelSerializer):
    """One job of the region."""

    causes = serializers.DictField(child=serializers.IntegerField(), read_only=True)
    sample = serializers.ListField(
        child=serializers.DictField(child=serializers.CharField()), read_only=True
    )
    bucket_status = serializers.SerializerMethodField()

    class Meta:
        model = CopyJob
        fields = [
            "name",
            "kind",
            "state",
            "outcome",
            "explanation",
            "region",
            "bucket",
            "bucket_status",
            "key",
            "rule",
            "is_dry_run",
            "reason",
            "percent",
            "seconds_left",
            "total_objects",
            "total_bytes",
            "done_objects",
            "done_bytes",
            "sent_objects",
            "sent_bytes",
            "differing",
            "repaired",
            "left",
            "causes",
            "sample",
            "worked_seconds",
            "last_error",
            "node",
            "run",
            "changed_by",
            "started_at",
            "worked_at",
            "finished_at",
        ]

    def to_representation(self, instance: CopyJob) -> Data:
        member_jobs.hide_details(current_login.person(), instance)
        return super().to_representation(instance)

    def get_bucket_status(self, job: CopyJob) -> str:
        """Return present, not_created, deleted, or other_owner: then the job is cancelled."""
        return job_owners.bucket_status(job).value


class OrderSerializer(Serializer):
    """What a new job does."""

    kind = serializers.ChoiceField(choices=CopyKind.choices)
    region = serializers.CharField(
        max_length=63, default="", allow_blank=True, help_text="Name of the remote region."
    )
    bucket = serializers.CharField(
        max_length=63,
        default="",
        allow_blank=True,
        help_text="Empty for all buckets that have rules.",
    )
    rule = serializers.CharField(
        max_length=63,
        default="",
        allow_blank=True,
        help_text="For a backfill: the name of the rule.",
    )
    is_dry_run = serializers.BooleanField(default=False, help_text="Change nothing.")

    def validate_kind(self, kind: str) -> str:
        if kinds[kind].started_by:
            raise serializers.ValidationError(kinds[kind].started_by)
        return kind


def _own_jobs(request: Request, name: str = "", **_: Any) -> list[str]:
    if request.method in SAFE_METHODS:
        return []
    if not name:
        raise members.NotForMember("Members start jobs at /api/buckets/{name}/, such as move/.")
    job = get_object_or_404(member_jobs.visible_jobs(request.user, name=name))
    if not member_jobs.may_control(request.user, job):
        raise members.NotForMember
    return ["replication.change_copyjob"]


class CopyJobViewSet(mixins.CreateModelMixin, JobViewSet):
    """Jobs of the region. Any node can show and control them."""

    access = Access(read=ANY_LOGIN, change="replication.change_copyjob", members=_own_jobs)
    queryset = CopyJob.objects.all()
    serializer_class = CopyJobSerializer
    lookup_field = "name"
    lookup_value_regex = "[^/]+"
    filterset_fields = ["kind", "state", "region", "bucket", "rule"]

    def get_queryset(self) -> QuerySet[CopyJob]:
        return member_jobs.visible_jobs(self.request.user)

    @operation(body=OrderSerializer, answer=CopyJobSerializer, status=201)
    def create(self, request: Request, data: Data) -> CopyJob:
        """Start a job, such as copying a bucket or comparing it with its copy."""
        author = request.user.get_username()
        return controls.start(JobSpec(**data), "asked for", author=author)
