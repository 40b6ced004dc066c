"""The list of buckets, and the browser of what is in one."""

from dataclasses import dataclass
from datetime import datetime
from urllib.parse import unquote

from django.conf import settings
from django.contrib import messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.views.decorators.http import require_POST, require_safe

from replication.log import selectors as replication
from replication.log.errors import WriteIndeterminate
from replication.models import OPEN_STATES, CopyJob
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.pages import page, respond
from rs3gw.s3 import quotas
from rs3gw.s3.admin.addresses import address, asked_bucket, demand
from rs3gw.s3.admin.rows import DELIMITER, code_of, crumbs_of, folder_of, item_of
from rs3gw.s3.objects import admin_actions
from rs3gw.s3.objects.jobs import KINDS
from rs3gw.s3.objects.links import can_sign
from rs3gw.storage import listing, selectors
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket, BucketUsage

ITEMS_A_PAGE = 100
BUCKETS_SHOWN = 500


@dataclass(frozen=True, slots=True)
class BucketRow:
    name: str
    url: str
    owner: str
    quota_bytes: int | None
    keeps_versions: bool
    created_at: datetime
    usage: BucketUsage | None
    regions: tuple[str, ...]


@page("buckets/", "buckets")
@require_safe
def buckets(request: HttpRequest) -> HttpResponse:
    demand(request, "storage.view_bucket")
    regions = replication.regions_by_bucket()
    everything = [_row(bucket, regions) for bucket in selectors.list_measured_buckets()]
    counted = [row.usage for row in everything if row.usage is not None]
    find = request.GET.get("find", "")
    found = [row for row in everything if find in row.name]
    context = {
        "title": "Buckets",
        "total": len(everything),
        "find": find,
        "buckets": found[:BUCKETS_SHOWN],
        "hidden_count": max(0, len(found) - BUCKETS_SHOWN),
        "object_count": sum(usage.object_count for usage in counted),
        "size_bytes": sum(usage.size_bytes for usage in counted),
        "counted_at": min((u.measured_at for u in counted if u.measured_at), default=None),
    }
    return respond(request, "s3/buckets.html", context)


def _row(bucket: Bucket, regions: dict[str, list[str]]) -> BucketRow:
    return BucketRow(
        name=bucket.name,
        url=address("browse", bucket=bucket.name),
        owner=bucket.owner,
        quota_bytes=bucket.quota_bytes,
        keeps_versions=bucket.versioning == "Enabled",
        created_at=bucket.created_at,
        usage=selectors.usage_of(bucket),
        regions=tuple(regions.get(bucket.name, ())),
    )


@page("buckets/browse/", "browse")
@require_safe
def browse(request: HttpRequest) -> HttpResponse:
    """Show one folder of a bucket."""
    demand(request, "storage.view_objectversion")
    bucket = asked_bucket(request)
    prefix, find = asked_prefix(request), request.GET.get("find", "")
    has_deleted = bool(bucket.versioning) and "deleted" in request.GET
    after = request.GET.get("after", "")
    entries, groups, following = _read(bucket, prefix + find, after, has_deleted=has_deleted)
    kept = {"bucket": bucket.name, "prefix": prefix, "find": find}
    deleted = "1" if has_deleted else None
    crumbs = crumbs_of(bucket, prefix)
    context = {
        "title": crumbs[-1].name or "Folder without a name",
        "bucket": bucket,
        "prefix_code": code_of(prefix),
        "keeps_versions": bucket.versioning == "Enabled",
        "can_sign": can_sign(bucket),
        "owner_url": address("access-user", user=bucket.owner),
        "find": find,
        "here_url": address("browse", bucket=bucket.name, prefix=prefix),
        "crumbs": crumbs,
        "folders": [folder_of(bucket, prefix, group) for group in groups],
        "items": [item_of(bucket, entry, prefix=prefix) for entry in entries],
        "has_deleted": has_deleted,
        "has_marks": bucket.name in replication.regions_by_bucket(),
        "is_later_page": bool(after),
        "first_url": address("browse", **kept, deleted=deleted),
        "next_url": address("browse", **kept, deleted=deleted, after=following),
        "has_more": bool(following),
        "deleted_url": address("browse", **kept, deleted=None if has_deleted else "1"),
        "folder_url": address("new-folder", bucket=bucket.name, prefix=prefix),
        "restore_url": address("restore-bucket", bucket=bucket.name, prefix=prefix),
        "history_url": address("bucket-history", bucket=bucket.name, prefix=prefix),
        "empty_url": address("empty-bucket", bucket=bucket.name, prefix=prefix),
        "delete_url": address("delete-objects", bucket=bucket.name, prefix=prefix),
        "move_url": address("move-objects", bucket=bucket.name, prefix=prefix),
        "zip_url": address("download-objects", bucket=bucket.name, prefix=prefix),
        "jobs": CopyJob.objects.filter(bucket=bucket.name, kind__in=KINDS, state__in=OPEN_STATES),
        "quotas": [one for one in quotas.usage_of(bucket) if one.tone != "ok"],
        "size_max_bytes": settings.RS3GW_OBJECT_SIZE_MAX_BYTES,
    }
    return respond(request, "s3/browse.html", context)


def asked_prefix(request: HttpRequest) -> str:
    """Return the folder that a request names; the search form sends it percent-encoded."""
    code = request.GET.get("in")
    return request.GET.get("prefix", "") if code is None else unquote(code)


def _read(
    bucket: Bucket, prefix: str, after: str, *, has_deleted: bool
) -> tuple[list[Entry], list[str], str]:
    """Return one page of objects and folders, and where the next one starts; "" after the last."""
    if has_deleted:
        # Of a deleted object, only the newest version is shown here: its delete marker.
        versions = listing.list_versions(
            bucket=bucket,
            prefix=prefix,
            delimiter=DELIMITER,
            key_marker=after,
            max_keys=ITEMS_A_PAGE,
        )
        newest = [entry for entry in versions.entries if entry.is_latest]
        following = versions.next_key_marker if versions.is_truncated else ""
        return newest, versions.common_prefixes, following
    found = listing.list_keys(
        bucket=bucket,
        prefix=prefix,
        delimiter=DELIMITER,
        start_after=after,
        max_keys=ITEMS_A_PAGE,
    )
    return (
        found.entries,
        found.common_prefixes,
        found.next_start_after if found.is_truncated else "",
    )


@page("buckets/new-folder/", "new-folder")
@require_POST
def new_folder(request: HttpRequest) -> HttpResponse:
    demand(request, "storage.change_objectversion")
    bucket, prefix = asked_bucket(request), request.GET.get("prefix", "")
    name = request.POST.get("name", "").strip(DELIMITER)
    if not name:
        messages.error(request, "Enter a name for the folder.")
        return HttpResponseRedirect(address("browse", bucket=bucket.name, prefix=prefix))
    key = prefix + name + DELIMITER
    try:
        admin_actions.make_folder(bucket=bucket, key=key)
    except WriteIndeterminate as error:
        messages.warning(request, error.message)
    except Rs3gwError as error:
        is_there = error.code == "PreconditionFailed"
        messages.error(request, "This folder exists already." if is_there else error.message)
    return HttpResponseRedirect(address("browse", bucket=bucket.name, prefix=key))
