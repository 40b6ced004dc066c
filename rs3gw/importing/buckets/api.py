"""Imports of buckets by REST."""

from functools import partial
from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import mixins, serializers
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.routers import SimpleRouter

from replication.jobs.api import JobViewSet
from replication.models import CopyJob, CopyKind
from replication.regions.copying.api import CopyJobSerializer
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation
from rs3gw.importing.buckets import import_jobs
from rs3gw.importing.core.import_plan import Deletes, Options, Phase


class ImportOptionsSerializer(Serializer):
    """How a bucket is imported."""

    source_bucket = serializers.CharField(
        source="source",
        max_length=63,
        required=False,
        help_text="Name of the bucket at the source; defaults to its name here.",
    )
    has_versions = serializers.BooleanField(default=False, help_text="Import all versions.")
    reads_through = serializers.BooleanField(
        default=True,
        help_text="Fetch an object that has not been imported yet when a client asks for it.",
    )
    bytes_per_second = serializers.IntegerField(
        default=0, min_value=0, max_value=2**50, help_text="0 for no limit."
    )
    is_exact = serializers.BooleanField(
        read_only=True, help_text="Whether versions keep their ids, dates and locks."
    )
    is_finishing = serializers.BooleanField(
        read_only=True, help_text="Whether the last differences are being copied."
    )


class ImportOrderSerializer(ImportOptionsSerializer):
    """Which bucket to import, and how."""

    bucket = serializers.CharField(max_length=63, help_text="Name of the bucket in this region.")
    region = serializers.CharField(
        max_length=63, help_text="Name of the S3 region that has the source bucket."
    )


class ImportEndSerializer(Serializer):
    """How an import ends."""

    deletes = serializers.ChoiceField(
        choices=[Deletes.APPLY.value, Deletes.KEEP.value],
        required=False,
        help_text="For copies that MinIO has deleted. Without it, the import stops to ask.",
    )


class ImportSerializer(CopyJobSerializer):
    """An import and its progress."""

    phase = serializers.ChoiceField(
        choices=[phase.value for phase in Phase], allow_blank=True, read_only=True
    )
    options = ImportOptionsSerializer(read_only=True)
    advice = serializers.SerializerMethodField(help_text="What to do now; empty to wait.")

    class Meta(CopyJobSerializer.Meta):
        fields = [*CopyJobSerializer.Meta.fields, "phase", "options", "advice"]

    def get_advice(self, job: CopyJob) -> str:
        return import_jobs.operator_advice(job)


class ImportViewSet(mixins.CreateModelMixin, JobViewSet):
    """Imports of buckets from other S3 servers."""

    access = Access(read=ANY_LOGIN, change="replication.change_copyjob")
    queryset = CopyJob.objects.filter(kind=CopyKind.IMPORT)
    serializer_class = ImportSerializer
    lookup_field = "bucket"
    lookup_value_regex = "[^/]+"
    filterset_fields = ["state", "region"]

    @operation(body=ImportOrderSerializer, answer=ImportSerializer, status=201)
    def create(self, request: Request, data: Data) -> CopyJob:
        """Start to import a bucket."""
        bucket, region = data.pop("bucket"), data.pop("region")
        options = Options(**{"source": bucket, **data})
        author = request.user.get_username()
        return import_jobs.start(bucket=bucket, region=region, options=options, author=author)

    @extend_schema(request=ImportEndSerializer)
    @action(detail=True, methods=["post"])
    def finish(self, request: Request, **kwargs: Any) -> Response:
        """Copy the last differences, then end the import and reading through."""
        asked = ImportEndSerializer(data=request.data)
        asked.is_valid(raise_exception=True)
        chosen = asked.validated_data.get("deletes")
        return self.changed(partial(import_jobs.finish, deletes=chosen and Deletes(chosen)))


router = SimpleRouter()
router.trailing_slash = "/?"
router.register("imports", ImportViewSet, basename="import")
urlpatterns = router.urls
