"""`/api/backups`: what the backups have, and restoring objects from them."""

from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.views import APIView

from replication.models import CopyJob
from replication.regions.copying.api import CopyJobSerializer
from rs3gw.backup.region import object_restore
from rs3gw.backup.region.contents import content_listing, path_search
from rs3gw.backup.region.contents.content_listing import PAGE_ROWS_MAX
from rs3gw.backup.scheduling import MAY_CHANGE
from rs3gw.common.rest.api_access import Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation, serializer_of
from rs3gw.common.rest.api_paths import api_path

_PERCENT = "How much is read. Below 100, repeat the request."
serializer_of(content_listing.BackedUpBucket, problem="Why nothing of it can be restored now.")
serializer_of(
    content_listing.BackedUpObject,
    now="`deleted`, `changed` or `unchanged`, by the stored bytes in the bucket now.",
    problem="Why it cannot be restored; empty if it can.",
)
serializer_of(
    path_search.PathInBackup,
    owner="Of the bucket; empty if the backup lacks the bucket.",
    path="As the backup has it, such as `trip/` for `/trip/`.",
    marker_count="How many of the objects only mark a folder.",
    problem="Why the backup cannot be read.",
)
ContentsSerializer = serializer_of(
    content_listing.BackupContents, percent=_PERCENT, next_start_after="Empty on the last page."
)
PathSearchSerializer = serializer_of(path_search.PathSearch, percent=_PERCENT)


def _name(help_text: str) -> serializers.CharField:
    return serializers.CharField(default="", allow_blank=True, help_text=help_text)


def _key(help_text: str) -> serializers.CharField:
    return serializers.CharField(
        default="",
        allow_blank=True,
        trim_whitespace=False,
        max_length=object_restore.PATH_CHARS_MAX,
        help_text=help_text,
    )


class BackupContentsQuerySerializer(Serializer):
    """Which part of a backup to list."""

    backup = _name("A name from `backup list`; by default the newest.")
    bucket = _name("Without it, the buckets are listed.")
    prefix = _key("Only keys that begin with it, such as `2026/may/`.")
    recursive = serializers.BooleanField(default=False, help_text="Also list what folders hold.")
    start_after = _key("`next_start_after` of the page before.")
    limit = serializers.IntegerField(default=PAGE_ROWS_MAX, min_value=1, max_value=PAGE_ROWS_MAX)


class BackupPathSerializer(Serializer):
    """A bucket, a folder or an object in the backups of the region."""

    bucket = serializers.CharField(help_text="It may have been deleted.")
    path = _key("An object or a folder; by default the whole bucket.")


class BackupSearchSerializer(BackupPathSerializer):
    """What to find in the backups of the region."""

    backup = _name("Search only this one.")
    until_found = serializers.BooleanField(default=False, help_text="Stop at the first with it.")


class RestoreFromBackupSerializer(BackupPathSerializer):
    """Which objects to bring back from a backup of the region."""

    backup = _name("A name from `backup list`; by default the newest that has the path.")
    overwrite = serializers.BooleanField(default=False, help_text="Also replace changed objects.")


class ContentsView(APIView):
    access = Access(read=MAY_CHANGE)

    @operation("backups_contents", query=BackupContentsQuerySerializer, answer=ContentsSerializer)
    def get(self, request: Request, data: Data) -> content_listing.BackupContents:
        """List the buckets of a backup, or the folders and objects of one of them."""
        return content_listing.list_contents(**data)


class FindView(APIView):
    access = Access(read=MAY_CHANGE)

    @operation("backups_find", query=BackupSearchSerializer, answer=PathSearchSerializer)
    def get(self, request: Request, data: Data) -> path_search.PathSearch:
        """Show which backups have a bucket, a folder or an object."""
        return path_search.search(**data)


class RestoreObjectsView(APIView):
    access = Access(change=MAY_CHANGE)

    @operation(
        "backups_restore_objects",
        body=RestoreFromBackupSerializer,
        answer=CopyJobSerializer,
        status=201,
    )
    def post(self, request: Request, data: Data) -> CopyJob:
        """Start a job that brings objects back from a backup, as new versions."""
        return object_restore.start(**data, author=request.user.get_username())


urlpatterns = [
    api_path("backups/contents", ContentsView.as_view(), "backups-contents"),
    api_path("backups/find", FindView.as_view(), "backups-find"),
    api_path("backups/restore-objects", RestoreObjectsView.as_view(), "backups-restore-objects"),
]
