"""The list of buckets, and the browser of their objects."""

from collections.abc import Sequence
from urllib.parse import unquote

from django.conf import settings
from django.contrib import messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.views.decorators.http import require_POST, require_safe

from replication.jobs import member_jobs
from replication.log.errors import WriteIndeterminate
from replication.log.status import rule_index
from replication.log.status import selectors as replication
from replication.log.visibility import latest_changes
from replication.models import OPEN_STATES, RefusedBucket
from replication.regions.agreed import mirror_terms
from replication.regions.failover import bucket_copies
from replication.regions.openings.selectors import taken_names
from replication.regions.sync_status import bucket_arrival
from replication.regions.sync_status.remote_copies import is_copied_in_part
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web.pages import errors_as_messages, page, respond
from rs3gw.people import members
from rs3gw.s3 import bucket_settings, imported_objects, member_access, quota_checks
from rs3gw.s3.admin import policy_warnings
from rs3gw.s3.admin.addresses import admin_url, requested_bucket, require_permission
from rs3gw.s3.admin.bucket_head import head_of
from rs3gw.s3.admin.copy_pages import replica_page_context
from rs3gw.s3.admin.finding_pages import first_folder_sizes
from rs3gw.s3.admin.rows import DELIMITER, breadcrumbs, encode_key, folder_row, object_rows
from rs3gw.s3.member_access import current_actor
from rs3gw.s3.objects import admin_actions
from rs3gw.s3.objects.bulk_jobs import KINDS
from rs3gw.s3.objects.presigned_links import can_sign
from rs3gw.s3.setting_handlers.public_access_block_setting import is_bucket_public
from rs3gw.storage import selectors
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket

ITEMS_PER_PAGE = 100
BUCKETS_SHOWN = 500


@page("buckets/", "buckets", members=member_access.across_teams)
@require_safe
def show_buckets(request: HttpRequest) -> HttpResponse:
    require_permission(request, "storage.view_bucket")
    find = request.GET.get("find", "")
    accounts = members.visible_accounts(request.user)
    found, match_count = selectors.find_buckets_with_usage(
        find, limit=BUCKETS_SHOWN, owners=accounts
    )
    regions = (
        _destinations_by_bucket(found) if accounts is None else bucket_arrival.by_bucket(found)
    )
    shown = [(one, selectors.usage_of(one), regions.get(one.name)) for one in found]
    marks = policy_warnings.badges_by_bucket(bucket for bucket, *_ in shown)
    copies = bucket_copies.statuses_by_name(bucket for bucket, *_ in shown)
    context = {
        "title": "Buckets",
        **selectors.bucket_totals(accounts),
        "main_region": _region_that_creates_buckets(),
        "find": find,
        "public": {one.name for one in bucket_settings.preloading(found) if is_bucket_public(one)},
        "taken_names": {one.bucket for one in taken_names() if accounts is None},
        "teams": accounts,
        "owned": members.owned_accounts(request.user),
        "quotas": quota_checks.usage_of_accounts(accounts or ()),
        "new_url": admin_url("storage_bucket_add" if accounts is None else "new-bucket"),
        "buckets": [(*row, marks.get(row[0].name, ""), copies.get(row[0].name)) for row in shown],
        "hidden_count": match_count - len(shown),
    }
    return respond(request, "s3/buckets.html", context)


def _destinations_by_bucket(buckets: Sequence[Bucket]) -> dict[str, list[tuple[str, bool, bool]]]:
    """Return each bucket's regions, whether each refuses it, and whether it gets only a part."""
    refused = set(RefusedBucket.objects.values_list("region", "bucket"))
    destinations: dict[str, list[tuple[str, bool, bool]]] = {}
    for region, index in sorted(rule_index.enabled_rules().items()):
        for bucket in buckets:
            named = index.by_bucket.get(bucket.name, ())
            if rules := [rule for rule in named if rule.owner in ("", bucket.owner)]:
                state = region, (region, bucket.name) in refused, is_copied_in_part(bucket, rules)
                destinations.setdefault(bucket.name, []).append(state)
    return destinations


def _region_that_creates_buckets() -> str:
    """Return the main region if this one is its read-only standby, else ""."""
    for mirror in mirror_terms.active_mirrors():
        is_standby = mirror_terms.main_region(mirror) == mirror.region
        if is_standby and mirror.writes == mirror_terms.WRITES_MAIN:
            return mirror.region
    return ""


@page("buckets/browse/", "browse", members=member_access.READER_PAGE)
@require_safe
def browse(request: HttpRequest) -> HttpResponse:
    """Show one folder of a bucket."""
    require_permission(request, "storage.view_objectversion")
    bucket = requested_bucket(request)
    prefix, find = requested_prefix(request), request.GET.get("find", "")
    has_deleted = bool(bucket.versioning) and "deleted" in request.GET
    after = request.GET.get("after", "")
    with errors_as_messages(request):
        latest_changes.fetch_prefix(bucket.name, prefix + find)
    entries, groups, next_marker = _read_page(bucket, prefix + find, after, has_deleted=has_deleted)
    gone = _deleted_folders(bucket, prefix + find, after, groups) if has_deleted else set()
    folder = {"bucket": bucket.name, "prefix": prefix}
    deleted = "1" if has_deleted else None
    crumbs = breadcrumbs(bucket, prefix)
    sizes, sizes_url = first_folder_sizes(bucket, prefix, groups)
    context = {
        "title": crumbs[-1].name or "Folder without a name",
        "bucket": bucket,
        **replica_page_context(request, bucket),
        "head": head_of(request, bucket),
        "prefix_code": encode_key(prefix),
        "keeps_versions": bucket.versioning == "Enabled",
        "can_sign": can_sign(bucket),
        "owner_url": admin_url("access-user", user=bucket.owner),
        "find": find,
        "here_url": admin_url("browse", **folder),
        "crumbs": crumbs,
        "folders": [(folder_row(bucket, prefix, group), sizes.get(group)) for group in groups],
        "deleted_codes": gone,
        "sizes_url": sizes_url,
        "items": object_rows(bucket, entries, prefix=prefix),
        "has_deleted": has_deleted,
        "has_marks": bucket.name in replication.regions_by_bucket([bucket.name]),
        "is_later_page": bool(after),
        "first_url": admin_url("browse", **folder, find=find, deleted=deleted),
        "next_url": admin_url("browse", **folder, find=find, deleted=deleted, after=next_marker),
        "has_more": bool(next_marker),
        "deleted_url": admin_url(
            "browse", **folder, find=find, deleted=None if has_deleted else "1"
        ),
        "folder_url": admin_url("new-folder", **folder),
        "restore_url": admin_url("restore-bucket", **folder),
        "history_url": admin_url("bucket-history", **folder),
        "empty_url": admin_url("empty-bucket", **folder),
        "delete_url": admin_url("delete-objects", **folder),
        "move_url": admin_url("move-objects", **folder),
        "zip_url": admin_url("download-objects", **folder),
        "jobs": member_jobs.visible_jobs(
            request.user, bucket=bucket.name, kind__in=KINDS, state__in=OPEN_STATES
        ),
        "quotas": [one for one in quota_checks.usage_of(bucket) if one.tone != "ok"],
        "size_max_bytes": settings.RS3GW_OBJECT_SIZE_MAX_BYTES,
    }
    return respond(request, "s3/browse.html", context)


def requested_prefix(request: HttpRequest) -> str:
    """Return the folder that a request names; the search form sends it percent-encoded."""
    code = request.GET.get("in")
    return request.GET.get("prefix", "") if code is None else unquote(code)


def _read_page(
    bucket: Bucket, prefix: str, after: str, *, has_deleted: bool
) -> tuple[list[Entry], list[str], str]:
    """Return one page of objects and folders, and where the next one starts; "" after the last."""
    is_visible = current_actor().listing_filter(bucket, prefix, DELIMITER, has_versions=has_deleted)
    if has_deleted:
        # Of a deleted object, only the newest version is shown here: its delete marker.
        versions = imported_objects.lister(bucket).list_versions(
            bucket=bucket,
            prefix=prefix,
            delimiter=DELIMITER,
            key_marker=after,
            max_keys=ITEMS_PER_PAGE,
            is_visible=is_visible,
        )
        newest = [entry for entry in versions.entries if entry.is_latest]
        next_marker = versions.next_key_marker if versions.is_truncated else ""
        return newest, versions.common_prefixes, next_marker
    keys = imported_objects.lister(bucket).list_keys(
        bucket=bucket,
        prefix=prefix,
        delimiter=DELIMITER,
        start_after=after,
        max_keys=ITEMS_PER_PAGE,
        is_visible=is_visible,
    )
    return keys.entries, keys.common_prefixes, keys.next_start_after if keys.is_truncated else ""


def _deleted_folders(bucket: Bucket, prefix: str, after: str, groups: Sequence[str]) -> set[str]:
    """Return the codes of those folders on a page of versions that have no current object."""
    # A page of keys reaches at least as far as a page of versions.
    current = imported_objects.lister(bucket).list_keys(
        bucket=bucket,
        prefix=prefix,
        delimiter=DELIMITER,
        start_after=after,
        max_keys=ITEMS_PER_PAGE,
        is_visible=current_actor().listing_filter(bucket, prefix, DELIMITER, has_versions=True),
    )
    return {encode_key(group) for group in groups if group not in current.common_prefixes}


@page("buckets/new-folder/", "new-folder", members=member_access.WRITER_PAGE)
@require_POST
def new_folder(request: HttpRequest) -> HttpResponse:
    require_permission(request, "storage.change_objectversion")
    bucket, prefix = requested_bucket(request), request.GET.get("prefix", "")
    name = request.POST.get("name", "").strip(DELIMITER)
    if not name:
        messages.error(request, "Enter a name for the folder.")
        return HttpResponseRedirect(admin_url("browse", bucket=bucket.name, prefix=prefix))
    key = prefix + name + DELIMITER
    try:
        admin_actions.make_folder(bucket=bucket, key=key)
    except WriteIndeterminate as error:
        messages.warning(request, error.message)
    except Rs3gwError as error:
        is_there = error.code == "PreconditionFailed"
        messages.error(request, "This folder already exists." if is_there else error.message)
    return HttpResponseRedirect(admin_url("browse", bucket=bucket.name, prefix=key))
