"""`/api/buckets`: buckets, their quotas and their objects."""

from collections.abc import Collection
from dataclasses import replace
from functools import cached_property
from typing import Any

from django.conf import settings
from django.db.models import QuerySet
from drf_spectacular.utils import extend_schema, extend_schema_field
from rest_framework import mixins, serializers, viewsets
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response

from replication.log.writes import bucket_writes
from replication.regions.failover import bucket_copies
from replication.regions.sync_status import bucket_arrival
from replication.repair import read_repair
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation, serializer_of
from rs3gw.common.rest.api_values import parse_text_values
from rs3gw.people import members
from rs3gw.s3 import imported_objects, member_access, team_buckets
from rs3gw.s3.api.finding import CriteriaSerializer
from rs3gw.s3.finding import object_search
from rs3gw.s3.member_access import current_actor
from rs3gw.storage import local_writes, selectors
from rs3gw.storage.core.bucket_name_rules import check_bucket_name
from rs3gw.storage.core.key_order import Page
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket
from rs3gw.storage.quota_serializer import QuotaSerializer, pop_quota

OBJECTS_MAX = 1000
_NO_QUOTAS = "Members cannot set quotas. Ask an admin."
_FIELDS_OF_NEW_BUCKET = ("name", "owner", "quota_bytes", "quota_objects")


class UsageSerializer(Serializer):
    """The size of a bucket, at most half a minute old."""

    object_count = serializers.IntegerField()
    version_count = serializers.IntegerField(
        help_text="Includes older versions and delete markers."
    )
    size_bytes = serializers.IntegerField(help_text="Total size of all versions.")
    measured_at = serializers.DateTimeField(help_text="When it was last changed or checked.")


class CopyStatusSerializer(Serializer):
    """The role of a bucket that is a copy of another region's."""

    description = serializers.CharField(
        source="label", help_text='Such as "read-only copy of us-east-1".'
    )
    source_region = serializers.CharField(
        source="source", help_text="The region to which clients should write."
    )
    is_read_only = serializers.BooleanField(help_text="Whether this region refuses its writes.")
    sends_writes_back = serializers.BooleanField(
        help_text="Whether it accepts writes, and they are copied to the source."
    )
    unreturned_write_count = serializers.IntegerField(
        source="unreturned_writes",
        help_text="Versions that were written here, and that no rule sends to the source.",
    )


class BucketSerializer(QuotaSerializer, serializers.ModelSerializer[Any]):
    """A bucket."""

    name = serializers.CharField(max_length=63)
    owner = serializers.CharField(max_length=64, default="root")
    usage = serializers.SerializerMethodField(help_text="null until the first count.")
    copy = serializers.SerializerMethodField(help_text="null if the bucket is no copy.")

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
            "copy",
        ]
        read_only_fields = ["region", "state", "versioning", "incarnation", "created_at"]
        # The service decides about names that are taken, with S3's own error.
        validators: list[Any] = []

    @extend_schema_field(UsageSerializer(allow_null=True))
    def get_usage(self, bucket: Bucket) -> dict[str, Any] | None:
        """Return how much the bucket holds."""
        usage = selectors.usage_of(bucket)
        return None if usage is None else UsageSerializer(usage).data

    @extend_schema_field(CopyStatusSerializer(allow_null=True))
    def get_copy(self, bucket: Bucket) -> dict[str, Any] | None:
        status = self._copies.status_of(bucket)
        return None if status is None else CopyStatusSerializer(status).data

    @cached_property
    def _copies(self) -> bucket_copies.CopyLookup:
        return bucket_copies.CopyLookup()

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        """Refuse fields that a new bucket would not get, instead of ignoring them."""
        defaults = {"region": settings.RS3GW_REGION, "versioning": ""}
        refused = [
            name
            for name, value in self.initial_data.items()
            if name not in _FIELDS_OF_NEW_BUCKET and defaults.get(name, self) != value
        ]
        if refused:
            problem = "A bucket cannot be created with this field. Set it afterwards."
            raise serializers.ValidationError(dict.fromkeys(refused, problem))
        return attrs

    def validate_name(self, name: str) -> str:
        if problem := check_bucket_name(name):
            raise serializers.ValidationError(problem)
        return name


class ObjectSerializer(Serializer):
    """An object of a listing."""

    key = serializers.CharField()
    size_bytes = serializers.IntegerField()
    etag = serializers.CharField()
    last_modified = serializers.DateTimeField()
    version_id = serializers.CharField()
    content_type = serializers.CharField(source="headers.content_type")
    origin_node = serializers.SerializerMethodField(help_text="Empty for members of teams.")

    def get_origin_node(self, entry: Entry) -> str:
        return "" if current_actor().member_id else entry.origin_node


class ObjectPageSerializer(Serializer):
    """A page of a listing, in key order. That of a search may be empty although more follow."""

    objects = ObjectSerializer(many=True)
    common_prefixes = serializers.ListField(child=serializers.CharField())
    is_truncated = serializers.BooleanField()
    next_start_after = serializers.CharField()
    searched_count = serializers.IntegerField(help_text="Roughly how many objects a search read.")


class ListingQuerySerializer(CriteriaSerializer):
    """Which part of a bucket to list."""

    prefix = serializers.CharField(
        default="", allow_blank=True, trim_whitespace=False, help_text="Only keys with this prefix."
    )
    delimiter = serializers.CharField(
        default="",
        allow_blank=True,
        trim_whitespace=False,
        help_text="Character that groups keys, often /.",
    )
    start_after = serializers.CharField(
        default="", allow_blank=True, trim_whitespace=False, help_text="Only keys after this one."
    )
    limit = serializers.IntegerField(default=OBJECTS_MAX, min_value=1, max_value=OBJECTS_MAX)


class UnreturnedKeySerializer(Serializer):
    """The versions of one key that exist only at a copy."""

    key = serializers.CharField()
    version_count = serializers.IntegerField(help_text="Includes delete markers.")
    delete_marker_count = serializers.IntegerField()
    size_bytes = serializers.IntegerField()
    written_at = serializers.DateTimeField()


class UnreturnedPageSerializer(Serializer):
    """A page of keys. In a large bucket it may be empty although more follow."""

    keys = UnreturnedKeySerializer(many=True)
    next_start = serializers.CharField(help_text='`start` of the next page; "" after the last.')


class UnreturnedQuerySerializer(Serializer):
    """Which page to list."""

    start = serializers.CharField(default="", allow_blank=True, trim_whitespace=False)
    limit = serializers.IntegerField(default=OBJECTS_MAX, min_value=1, max_value=OBJECTS_MAX)


BucketArrivalSerializer = serializer_of(
    bucket_arrival.BucketArrival,
    state=f"One of {', '.join(bucket_arrival.STATES)}.",
    lag_seconds="The age of the oldest change that waits; null if it is unknown.",
)


def _own_buckets(request: Request, name: str = "", **_: Any) -> Collection[str]:
    if not name:
        if request.method == "POST" and not member_access.writable_accounts(request.user):
            raise members.NotForMember
        return ["storage.change_bucket"]
    permissions = member_access.OWNERS_CHANGE(request, name=name)
    if request.method == "PATCH":
        raise members.NotForMember(_NO_QUOTAS)
    return permissions


class BucketViewSet(
    mixins.ListModelMixin,
    mixins.RetrieveModelMixin,
    mixins.CreateModelMixin,
    mixins.DestroyModelMixin,
    viewsets.GenericViewSet[Any],
):
    """Buckets of this region."""

    access = Access(read=ANY_LOGIN, change="storage.change_bucket", members=_own_buckets)
    queryset = Bucket.objects.filter(state__in=selectors.SERVED_STATES).select_related("usage")
    serializer_class = BucketSerializer
    lookup_field = "name"
    lookup_value_regex = "[^/]+"
    filterset_fields = ["owner", "state"]

    def get_queryset(self) -> QuerySet[Bucket]:
        return member_access.visible_buckets(self.request.user).select_related("usage")

    def perform_create(self, serializer: Any) -> None:
        fields = dict(serializer.validated_data)
        quota = pop_quota(None, fields)
        if not (user := self.request.user).is_staff:
            if quota is not None:
                raise members.NotForMember(_NO_QUOTAS)
            account = fields["owner"] if "owner" in serializer.initial_data else ""
            fields["owner"] = member_access.owner_of_new_bucket(user, fields["name"], account)
        author = user.get_username()
        bucket = team_buckets.create(fields["name"], fields["owner"], author)
        if quota is not None:
            bucket_writes.save_quota(bucket=bucket, quota=quota, author=author)
        serializer.instance = selectors.get_bucket(bucket.name)

    @operation(body=QuotaSerializer, answer=BucketSerializer)
    def partial_update(self, request: Request, data: Data, name: str) -> object:
        """Set how much a bucket may hold."""
        bucket = self.get_object()
        quota = pop_quota(bucket, data)
        if quota is not None:
            bucket_writes.save_quota(bucket=bucket, quota=quota, author=request.user.get_username())
        return self.get_object()

    @extend_schema(parameters=[UnreturnedQuerySerializer], responses=UnreturnedPageSerializer)
    @action(detail=True, filter_backends=[], url_path="unreturned-writes")
    def unreturned_writes(self, request: Request, name: str) -> Response:
        """List the writes that exist only at this copy."""
        query = UnreturnedQuerySerializer(data=request.query_params)
        query.is_valid(raise_exception=True)
        bucket, page = self.get_object(), local_writes.LocalKeyPage([], "")
        if (status := bucket_copies.copy_status(bucket)) and status.unreturned_writes:
            page = local_writes.list_local_keys(bucket, **query.validated_data)
            shown = current_actor().listed_keys(bucket, [one.key for one in page.keys])
            page = replace(page, keys=[one for one in page.keys if one.key in shown])
        return Response(UnreturnedPageSerializer(page).data)

    @extend_schema(responses=BucketArrivalSerializer(many=True))
    @action(detail=True, filter_backends=[], pagination_class=None)
    def copies(self, request: Request, name: str) -> Response:
        """Return whether a bucket's data has reached each region that it is copied to."""
        found = bucket_arrival.by_bucket([self.get_object()]).get(name, [])
        return Response(BucketArrivalSerializer(found, many=True).data)

    def perform_destroy(self, instance: Bucket) -> None:
        actor = current_actor()
        actor.require(instance, "DeleteBucket")
        request = actor.s3_request(instance, "DeleteBucket") if actor.member_id else None
        team_buckets.discard_deleted_files(instance, request)
        bucket_writes.delete_bucket(bucket=instance)

    @extend_schema(parameters=[ListingQuerySerializer], responses=ObjectPageSerializer)
    @action(detail=True, filter_backends=[])
    def objects(self, request: Request, name: str) -> Response:
        """List or search a bucket's objects in key order."""
        given = parse_text_values(request.query_params, ListingQuerySerializer())
        query = ListingQuerySerializer(data=given)
        query.is_valid(raise_exception=True)
        options, bucket = dict(query.validated_data), self.get_object()
        page: Page[Entry]
        if "criteria" in options:
            page = object_search.search(bucket, **options)
        else:
            options["is_visible"] = current_actor().listing_filter(
                bucket, options["prefix"], options["delimiter"]
            )
            read_repair.prepare_listing(bucket)
            page = imported_objects.lister(bucket).list_keys(
                bucket=bucket, max_keys=options.pop("limit"), **options
            )
        return Response(
            {
                "objects": ObjectSerializer(page.entries, many=True).data,
                "common_prefixes": page.common_prefixes,
                "is_truncated": page.is_truncated,
                "next_start_after": page.next_start_after if page.is_truncated else "",
                "searched_count": getattr(page, "searched_count", 0),
            }
        )
