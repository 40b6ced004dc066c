"""Read-only admin pages for objects and uploads."""

import json
from typing import Any

from django.contrib import admin
from django.contrib.admin.views.main import ChangeList
from django.core.paginator import Paginator
from django.db.models import Exists, OuterRef, QuerySet
from django.http import HttpRequest
from django.utils.html import format_html
from django.utils.safestring import SafeString

from rs3gw.common.units import format_bytes
from rs3gw.common.web import row_ids
from rs3gw.common.web.admin import (
    ReadOnlyModelAdmin,
    RowList,
    badge,
    table,
    titled_filter,
    trace_url,
)
from rs3gw.common.web.limited_filters import LimitedRelatedFilter
from rs3gw.storage import index_window
from rs3gw.storage.core.key_order import successor
from rs3gw.storage.core.objects import PartInfo
from rs3gw.storage.models import Bucket, MultipartUpload, ObjectState, ObjectVersion

KEY_SHOWN_CHARS = 90
PARTS_SHOWN = 1000


class KeyPrefixSearch(ReadOnlyModelAdmin):
    """A list whose search takes a key prefix, so that it reads a range of the index."""

    search_fields = ["key"]
    search_help_text = "Keys that begin with"

    @admin.display(description="Key", ordering="key")
    def short_key(self, row: ObjectVersion | MultipartUpload) -> str:
        key = row.key
        return key if len(key) <= KEY_SHOWN_CHARS else f"{key[: KEY_SHOWN_CHARS - 1]}…"

    def get_search_results(
        self, request: HttpRequest, queryset: QuerySet[Any], search_term: str
    ) -> tuple[QuerySet[Any], bool]:
        if not search_term:
            return queryset, False
        rows = queryset.filter(key__gte=search_term)
        end = successor(search_term)
        return (rows if end is None else rows.filter(key__lt=end)), False


def _bucket_number(row_id: str) -> int | None:
    """Return the primary key of the bucket that an ID from a URL names; None if there is none."""
    bucket = row_ids.find(Bucket.objects.all(), row_id, is_change=False) if row_id else None
    return bucket.pk if bucket else None


class WindowChangeList(RowList):
    """Lists one window of the index; the parameter `start` says where it begins."""

    next_start = ""

    @property
    def window_rows(self) -> int:
        return index_window.ROWS_MAX

    def get_filters_params(self, params: Any = None) -> Any:
        found = super().get_filters_params(params)
        found.pop("start", None)
        return found

    def get_queryset(self, request: HttpRequest, exclude_parameters: Any = None) -> QuerySet[Any]:
        rows: QuerySet[Any] = super().get_queryset(request, exclude_parameters)
        bucket, _, key = request.GET.get("start", "").partition("/")
        window = index_window.window_from(
            index_window.Position(_bucket_number(bucket) or 0, key),
            prefix=self.query,
            bucket_id=_bucket_number(request.GET.get("bucket__id__exact", "")),
        )
        if following := window.next_start:
            next_bucket = Bucket.objects.get(pk=following.bucket_id)
            self.next_start = f"{row_ids.id_of(next_bucket)}/{following.key}"
        # As a subquery, the filters cannot make the database prefer an index to the window's ids.
        matches = Exists(rows.filter(pk=OuterRef("pk")))
        listed = ObjectVersion.objects.filter(window.rows, matches)
        return listed.prefetch_related("bucket").order_by(*rows.query.order_by)


@admin.register(ObjectVersion)
class ObjectVersionAdmin(KeyPrefixSearch):
    list_title = "Index of all versions"
    change_list_template = "storage/object_list.html"
    # The window bounds the count, and each of its rows must be on some page.
    paginator = Paginator  # type: ignore[assignment]
    list_display = [
        "short_key",
        "bucket",
        "status",
        "size",
        "content_type",
        "last_modified",
        "origin_node",
        "trace",
    ]
    list_filter = [
        titled_filter("is_latest", "Latest version"),
        "state",
        ("bucket", LimitedRelatedFilter),
    ]
    ordering = ["bucket_id", "key", "-hlc"]
    fields = [
        "bucket",
        "key",
        "trace",
        "status",
        "size",
        "content_type",
        "last_modified",
        "etag",
        "sha256",
        "version_id",
        "origin_node",
        "dot",
        "user_metadata",
        "object_tags",
        "other_headers",
        "checksums",
        "part_list",
        "seen_writes",
    ]

    def get_changelist(self, request: HttpRequest, **kwargs: Any) -> type[ChangeList]:
        return WindowChangeList

    @admin.display(description="State")
    def status(self, version: ObjectVersion) -> SafeString:
        if version.state == ObjectState.TOMBSTONE:
            return badge("Deleted", "off")
        if version.state == ObjectState.MARKER:
            return badge("Delete marker", "off")
        if not version.is_latest:
            return badge("Older version", "info")
        return badge("Current", "ok")

    @admin.display(description="Size", ordering="size_bytes")
    def size(self, version: ObjectVersion) -> str:
        return format_bytes(version.size_bytes) if version.state == ObjectState.LIVE else "–"

    @admin.display(description="Where it is")
    def trace(self, version: ObjectVersion) -> SafeString:
        return format_html('<a href="{}">Trace</a>', trace_url(version.bucket.name, version.key))

    def dot(self, version: ObjectVersion) -> str:
        return f"change {version.seq} of writer {version.actor}"

    def user_metadata(self, version: ObjectVersion) -> SafeString:
        return table(["Name", "Value"], version.metadata.items(), "none")

    @admin.display(description="Tags")
    def object_tags(self, version: ObjectVersion) -> SafeString:
        return table(["Name", "Value"], version.tags.items(), "none")

    def other_headers(self, version: ObjectVersion) -> SafeString:
        return table(["Name", "Value"], version.headers.items(), "none")

    @admin.display(description="Parts")
    def part_list(self, version: ObjectVersion) -> SafeString:
        parts = [PartInfo.from_json(part) for part in version.parts[:PARTS_SHOWN]]
        rows = [(part.number, format_bytes(part.size_bytes), part.etag) for part in parts]
        return table(["Number", "Size", "ETag"], rows, "in one piece")

    @admin.display(description="Earlier writes that its writer had seen")
    def seen_writes(self, version: ObjectVersion) -> SafeString:
        return format_html("<code>{}</code>", json.dumps(version.context))


@admin.register(MultipartUpload)
class MultipartUploadAdmin(KeyPrefixSearch):
    list_display = ["short_key", "bucket", "owner", "initiated_at"]
    list_filter = [("bucket", LimitedRelatedFilter)]
    list_select_related = ["bucket"]
    ordering = ["-pk"]
    fields = ["bucket", "key", "owner", "initiated_at", "upload_id", "part_list"]

    def get_queryset(self, request: HttpRequest) -> QuerySet[MultipartUpload]:
        return super().get_queryset(request).filter(ended_with__isnull=True)

    @admin.display(description="Parts so far")
    def part_list(self, upload: MultipartUpload) -> SafeString:
        parts = upload.parts.order_by("number")[:PARTS_SHOWN]
        rows = [(part.number, format_bytes(part.size_bytes), part.uploaded_at) for part in parts]
        return table(["Number", "Size", "Uploaded"], rows, "none yet")
