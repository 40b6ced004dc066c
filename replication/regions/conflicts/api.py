"""REST API for conflicts between concurrent writes."""

from typing import Any
from urllib.parse import quote

from django.http import StreamingHttpResponse
from django.http.response import HttpResponseBase
from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import OpenApiParameter, extend_schema, extend_schema_field
from rest_framework import serializers
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response

from replication.log.api.viewsets import NewestFirst, ReadOnlyViewSet
from replication.log.errors import ControlError
from replication.regions.conflicts import dismissals, resolving
from replication.regions.conflicts.core import Line
from replication.regions.conflicts.resolving import BULK_CONFLICTS_MAX, TextDiff
from rs3gw.bodies import body_reads
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import (
    Data,
    ModelSerializer,
    Serializer,
    operation,
    serializer_of,
)
from rs3gw.storage import selectors
from rs3gw.storage.models import ConflictRecord


class ConflictValueSerializer(Serializer):
    """One of the writes of a conflict."""

    write = serializers.CharField(help_text="Name of the write in this conflict.")
    is_shown = serializers.BooleanField(
        help_text="Whether readers see this write, or saw it before the conflict ended."
    )
    is_here = serializers.BooleanField(help_text="Whether the write arrived on this node.")
    is_delete = serializers.BooleanField()
    written_at = serializers.DateTimeField()
    node = serializers.CharField()
    region = serializers.CharField()
    version_id = serializers.CharField()
    size_bytes = serializers.IntegerField()
    etag = serializers.CharField()
    content_type = serializers.CharField()
    metadata = serializers.DictField(child=serializers.CharField())
    tags = serializers.DictField(child=serializers.CharField())


class ConflictSerializer(ModelSerializer):
    """A conflict: concurrent writes of one key."""

    bucket = serializers.CharField(source="bucket.name", read_only=True)
    writes = serializers.SerializerMethodField()
    kept_write = serializers.CharField(
        required=False, help_text="The write that a person has kept, while the key holds it."
    )

    class Meta:
        model = ConflictRecord
        fields = [
            "identity",
            "bucket",
            "key",
            "state",
            "is_standing",
            "reason",
            "strategy",
            "error",
            "detected_at",
            "settled_at",
            "settled_by",
            "writes",
            "kept_write",
        ]

    @extend_schema_field(ConflictValueSerializer(many=True))
    def get_writes(self, record: ConflictRecord) -> list[dict[str, Any]]:
        """Return its writes, the earliest first."""
        return [resolving.describe_value(record, value) for value in record.values.all()]

    def to_representation(self, instance: ConflictRecord) -> dict[str, Any]:
        data = super().to_representation(instance)
        if "kept_write" not in data and (kept := resolving.kept_write(instance)):
            data["kept_write"] = kept
        return data


class KeepSerializer(Serializer):
    """Which write of a conflict to keep."""

    write = serializers.CharField(
        help_text="Name of the write, as the conflict lists it, or a rule such as largest."
    )
    others_to = serializers.CharField(
        default="",
        allow_blank=True,
        trim_whitespace=False,
        help_text="An unused key for the other value, to keep both.",
    )


class SettleManySerializer(Serializer):
    """Which conflicts to settle at once, and how."""

    bucket = serializers.CharField()
    prefix = serializers.CharField(default="", allow_blank=True, trim_whitespace=False)
    rule = serializers.CharField(
        default="newest", help_text="Which write is kept: newest, oldest, largest, region NAME, ..."
    )
    limit = serializers.IntegerField(default=100, min_value=1, max_value=BULK_CONFLICTS_MAX)
    includes_decided = serializers.BooleanField(
        default=False, help_text="Include current conflicts that a strategy has decided."
    )
    keeps_others = serializers.BooleanField(
        default=False, help_text="Keep the losing values under other keys."
    )
    is_dry_run = serializers.BooleanField(default=False, help_text="Only count the conflicts.")


class FailedSerializer(Serializer):
    """A conflict that could not be settled."""

    key = serializers.CharField()
    reason = serializers.CharField()


class SettledSerializer(Serializer):
    """The result of settling conflicts."""

    count = serializers.IntegerField(help_text="Matching conflicts, regardless of the limit.")
    done = serializers.IntegerField()
    failed = FailedSerializer(many=True)
    has_more = serializers.BooleanField(help_text="More conflicts match than the limit.")


LineSerializer = serializer_of(
    Line,
    kind="same, old, new; gap for equal lines left out.",
    text="The line; for a gap, the number of omitted lines.",
)
DifferenceSerializer = serializer_of(
    TextDiff,
    "Difference",
    problem="Why there is nothing to compare; may be empty.",
    is_cut="There are more lines.",
)


# Viewers do not see the content of objects.
CONTENT_ACCESS = Access(read="storage.change_objectversion")


class ConflictViewSet(ReadOnlyViewSet):
    """Concurrent writes of one key, with all values that were written."""

    access = Access(read=ANY_LOGIN, change="storage.change_conflictrecord")
    queryset = ConflictRecord.objects.select_related("bucket").prefetch_related("values__record")
    serializer_class = ConflictSerializer
    pagination_class = NewestFirst
    lookup_field = "identity"
    lookup_value_regex = "[0-9a-f]{1,32}"
    filterset_fields = {
        "bucket__name": ["exact"],
        "key": ["exact", "startswith"],
        "state": ["exact"],
        "reason": ["exact"],
        "strategy": ["exact"],
        "is_standing": ["exact"],
    }

    def get_object(self) -> Any:
        """Return the conflict whose identity is, or alone begins with, the one in the path."""
        found = self.get_queryset().filter(identity__startswith=self.kwargs["identity"])[:2]
        if len(found) > 1:
            raise ControlError(f"Several conflicts begin with {self.kwargs['identity']!r}.")
        if found:
            self.kwargs["identity"] = found[0].identity
        return super().get_object()

    @operation(body=KeepSerializer, answer=ConflictSerializer)
    @action(detail=True, methods=["post"])
    def keep(self, request: Request, data: Data, identity: str) -> Any:
        """Make one of the writes the current object, which settles the conflict."""
        record = self.get_object()
        value = resolving.choose_conflict_value(record, data["write"])
        resolving.resolve_with_value(
            record=record,
            value=value,
            others_to=data["others_to"],
            author=request.user.get_username(),
        )
        decided = self.get_object()
        decided.kept_write = str(value)
        return decided

    @operation(body=SettleManySerializer, answer=SettledSerializer)
    @action(detail=False, methods=["post"], url_path="settle")
    def settle(self, request: Request, data: Data) -> Any:
        """Settle the conflicts of a bucket that wait for a person, up to a limit."""
        bucket = selectors.get_bucket(data.pop("bucket"))
        matching = resolving.unresolved_conflicts(
            bucket, data["prefix"], includes_decided=data["includes_decided"]
        )
        count = matching.count()
        if data.pop("is_dry_run"):
            result = resolving.BulkResolution(done=0, failed=(), has_more=count > data["limit"])
        else:
            result = resolving.resolve_conflicts(
                bucket=bucket, **data, author=request.user.get_username()
            )
        failed = [{"key": key, "reason": reason} for key, reason in result.failed]
        return {"count": count, "done": result.done, "failed": failed, "has_more": result.has_more}

    @operation(answer=ConflictSerializer)
    @action(detail=True, methods=["post"])
    def dismiss(self, request: Request, identity: str) -> Any:
        """Close an open conflict whose key has changed since, and leave the key as it is."""
        dismissals.dismiss(self.get_object(), author=request.user.get_username())
        return self.get_object()

    @operation(answer=ConflictSerializer)
    @action(detail=True, methods=["post"])
    def undo(self, request: Request, identity: str) -> Any:
        """Bring back what readers saw before a person decided, if nobody wrote the key since."""
        resolving.undo_decision(record=self.get_object(), author=request.user.get_username())
        return self.get_object()

    @extend_schema(
        parameters=[OpenApiParameter(name, str, required=True) for name in ("write", "other")],
        responses=DifferenceSerializer,
        filters=False,
    )
    @action(
        detail=True,
        methods=["get"],
        pagination_class=None,
        filter_backends=[],
        access=CONTENT_ACCESS,
    )
    def difference(self, request: Request, identity: str) -> Response:
        """Compare two of the writes line by line, when both are small texts."""
        record = self.get_object()
        old, new = (
            resolving.find_conflict_value(record, request.query_params.get(name, ""))
            for name in ("write", "other")
        )
        return Response(DifferenceSerializer(resolving.compare_texts(old, new)).data)

    @extend_schema(
        parameters=[OpenApiParameter("write", str, required=True)],
        responses={(200, "application/octet-stream"): OpenApiTypes.BINARY},
        filters=False,
    )
    @action(
        detail=True,
        methods=["get"],
        pagination_class=None,
        filter_backends=[],
        access=CONTENT_ACCESS,
    )
    def content(self, request: Request, identity: str) -> HttpResponseBase:
        """Download the content of one of the writes."""
        value = resolving.find_conflict_value(
            self.get_object(), request.query_params.get("write", "")
        )
        entry = resolving.read_value(value)
        if entry.is_delete():
            raise ControlError("This write deleted the key; it has no bytes.")
        name = quote(entry.key.rpartition("/")[2] or "download", safe="")
        headers = {
            "Content-Length": str(entry.size_bytes),
            "Content-Type": "application/octet-stream",
            "Content-Disposition": f"attachment; filename*=UTF-8''{name}",
            # Uploaded content must not run with the origin of the admin.
            "Content-Security-Policy": "sandbox; default-src 'none'",
            "X-Content-Type-Options": "nosniff",
        }
        return StreamingHttpResponse(body_reads.open_body(entry), headers=headers)
