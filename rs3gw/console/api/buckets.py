"""`/api/buckets`: buckets, their consistency and their objects."""

from typing import Any

from django.conf import settings
from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import OpenApiParameter, extend_schema, extend_schema_field
from rest_framework import mixins, serializers, viewsets
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response

from cluster.core.config import ReplicationMode
from replication.log import bucket_writes, consistency
from replication.log import consistency as consistency_now
from replication.log.core.consistency import DEGRADE_SECONDS_MAX, ReadMode
from replication.log.core.consistency import make as make_consistency
from replication.repair import reads
from rs3gw.common.api_operations import Data, operation
from rs3gw.console.api.bucket_settings import BackpressureMixin, DeleteGuardMixin, ResolutionMixin
from rs3gw.storage import listing, selectors
from rs3gw.storage.core.names import check_bucket_name
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket
from rs3gw.storage.quota_fields import QuotaSerializer, wanted_quota

OBJECTS_MAX = 1000
_OF_A_NEW_BUCKET = ("name", "owner", "quota_bytes", "quota_objects")


class UsageSerializer(serializers.Serializer[Any]):
    """The size of a bucket when it was last counted."""

    object_count = serializers.IntegerField()
    version_count = serializers.IntegerField(help_text="With older versions and delete markers.")
    size_bytes = serializers.IntegerField(help_text="Of all versions.")
    measured_at = serializers.DateTimeField()


class BucketSerializer(QuotaSerializer, serializers.ModelSerializer[Any]):
    """A bucket."""

    name = serializers.CharField(max_length=63)
    owner = serializers.CharField(max_length=64, default="root")
    usage = serializers.SerializerMethodField(help_text="null until it was counted once.")

    class Meta:
        model = Bucket
        fields = [
            "name",
            "owner",
            "region",
            "state",
            "versioning",
            "incarnation",
            "created_at",
            "quota_bytes",
            "quota_objects",
            "usage",
        ]
        read_only_fields = ["region", "state", "versioning", "incarnation", "created_at"]
        # The service decides about names that are taken, with S3's own error.
        validators: list[Any] = []

    @extend_schema_field(UsageSerializer(allow_null=True))
    def get_usage(self, bucket: Bucket) -> dict[str, Any] | None:
        """Return how much the bucket holds."""
        usage = selectors.usage_of(bucket)
        return None if usage is None else UsageSerializer(usage).data

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        """Refuse fields that a new bucket would not get, instead of ignoring them."""
        as_made = {"region": settings.RS3GW_REGION, "versioning": ""}
        refused = [
            name
            for name, value in self.initial_data.items()
            if name not in _OF_A_NEW_BUCKET and as_made.get(name, self) != value
        ]
        if refused:
            problem = "A bucket cannot be created with this field. Set it afterwards."
            raise serializers.ValidationError(dict.fromkeys(refused, problem))
        return attrs

    def validate_name(self, name: str) -> str:
        problem = check_bucket_name(name)
        if problem:
            raise serializers.ValidationError(problem)
        return name


class ConsistencySerializer(serializers.Serializer[Any]):
    """Which nodes confirm writes, and which are asked before a read."""

    write = serializers.ChoiceField(
        choices=[str(mode) for mode in ReplicationMode],
        allow_blank=True,
        default="",
        help_text="Who must confirm a write; empty for the cluster's default.",
    )
    read = serializers.ChoiceField(
        choices=[str(mode) for mode in ReadMode],
        default=str(ReadMode.LOCAL),
        help_text="local: this node answers alone; quorum: it asks a majority first.",
    )
    degrade_after_seconds = serializers.IntegerField(
        default=0,
        min_value=0,
        max_value=DEGRADE_SECONDS_MAX,
        help_text=(
            "Seconds after which a sync bucket stops waiting for a node that is down; 0 for never."
        ),
    )
    effective_write = serializers.CharField(
        read_only=True, help_text="Who must confirm a write now: async, quorum or sync."
    )


class ObjectSerializer(serializers.Serializer[Any]):
    """An object of a listing."""

    key = serializers.CharField()
    size_bytes = serializers.IntegerField()
    etag = serializers.CharField()
    last_modified = serializers.DateTimeField()
    version_id = serializers.CharField()
    content_type = serializers.CharField()
    origin_node = serializers.CharField()


class ObjectPageSerializer(serializers.Serializer[Any]):
    """A page of a listing, in key order."""

    objects = ObjectSerializer(many=True)
    common_prefixes = serializers.ListField(child=serializers.CharField())
    is_truncated = serializers.BooleanField()
    next_start_after = serializers.CharField()


class ListingQuerySerializer(serializers.Serializer[Any]):
    """Which part of a bucket to list."""

    prefix = serializers.CharField(default="", allow_blank=True, trim_whitespace=False)
    delimiter = serializers.CharField(default="", allow_blank=True, trim_whitespace=False)
    start_after = serializers.CharField(default="", allow_blank=True, trim_whitespace=False)
    limit = serializers.IntegerField(default=OBJECTS_MAX, min_value=1, max_value=OBJECTS_MAX)


class BucketViewSet(
    BackpressureMixin,
    DeleteGuardMixin,
    ResolutionMixin,
    mixins.ListModelMixin,
    mixins.RetrieveModelMixin,
    mixins.CreateModelMixin,
    mixins.DestroyModelMixin,
    viewsets.GenericViewSet[Any],
):
    """Buckets of this region."""

    queryset = Bucket.objects.filter(state__in=selectors.SERVED_STATES).select_related("usage")
    serializer_class = BucketSerializer
    lookup_field = "name"
    lookup_value_regex = "[^/]+"
    filterset_fields = ["owner", "state"]

    def perform_create(self, serializer: Any) -> None:
        fields = dict(serializer.validated_data)
        quota = wanted_quota(None, fields)
        bucket = bucket_writes.create_bucket(**fields)
        if quota is not None:
            bucket_writes.save_quota(
                bucket=bucket, quota=quota, author=self.request.user.get_username()
            )
        serializer.instance = selectors.get_bucket(bucket.name)

    @operation(body=QuotaSerializer, answer=BucketSerializer)
    def partial_update(self, request: Request, data: Data, name: str) -> Response:
        """Set how much a bucket may hold."""
        bucket = self.get_object()
        quota = wanted_quota(bucket, data)
        if quota is not None:
            bucket_writes.save_quota(bucket=bucket, quota=quota, author=request.user.get_username())
        return Response(self.get_serializer(self.get_object()).data)

    def perform_destroy(self, instance: Bucket) -> None:
        bucket_writes.delete_bucket(bucket=instance)

    @extend_schema(methods=["GET"], responses=ConsistencySerializer, filters=False)
    @extend_schema(
        methods=["PUT"],
        request=ConsistencySerializer,
        responses=ConsistencySerializer,
        filters=False,
    )
    @action(detail=True, methods=["get", "put"], pagination_class=None, filter_backends=[])
    def consistency(self, request: Request, name: str) -> Response:
        """Return or set which nodes confirm writes, and which are asked before a read."""
        bucket = self.get_object()
        if request.method == "PUT":
            form = ConsistencySerializer(data=request.data)
            form.is_valid(raise_exception=True)
            wanted = make_consistency(**form.validated_data)
            bucket_writes.save_consistency(
                bucket=bucket, wanted=wanted, author=request.user.get_username()
            )
            bucket = self.get_object()
        return Response(_consistency(bucket))

    @extend_schema(
        parameters=[
            OpenApiParameter("prefix", OpenApiTypes.STR, description="Only keys with this prefix."),
            OpenApiParameter("delimiter", OpenApiTypes.STR, description="Groups keys, often /."),
            OpenApiParameter(
                "start_after", OpenApiTypes.STR, description="Only keys after this one."
            ),
            OpenApiParameter("limit", OpenApiTypes.INT, description=f"1 to {OBJECTS_MAX}."),
        ],
        filters=False,
        responses=ObjectPageSerializer,
    )
    @action(detail=True, methods=["get"], pagination_class=None, filter_backends=[])
    def objects(self, request: Request, name: str) -> Response:
        """List a bucket's objects in key order."""
        query = ListingQuerySerializer(data=request.query_params)
        query.is_valid(raise_exception=True)
        wanted = dict(query.validated_data)
        bucket = self.get_object()
        reads.prepare_listing(bucket)
        page = listing.list_keys(bucket=bucket, max_keys=wanted.pop("limit"), **wanted)
        return Response(
            {
                "objects": [_shown(entry) for entry in page.entries],
                "common_prefixes": page.common_prefixes,
                "is_truncated": page.is_truncated,
                "next_start_after": page.next_start_after if page.is_truncated else "",
            }
        )


def _consistency(bucket: Bucket) -> dict[str, object]:
    wanted = consistency.of(bucket)
    return {
        "write": str(wanted.write or ""),
        "read": str(wanted.read),
        "degrade_after_seconds": wanted.degrade_after_seconds,
        "effective_write": str(consistency_now.write_mode(bucket)),
    }


def _shown(entry: Entry) -> dict[str, object]:
    return {
        "key": entry.key,
        "size_bytes": entry.size_bytes,
        "etag": entry.etag,
        "last_modified": entry.last_modified,
        "version_id": entry.version_id,
        "content_type": entry.headers.content_type,
        "origin_node": entry.origin_node,
    }
