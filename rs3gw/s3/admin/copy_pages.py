"""The notices about a bucket's copies on its pages, and the list of writes that only a copy has."""

from typing import Any

from django.contrib import messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.views.decorators.http import require_safe

from replication.log.errors import WritesHeld
from replication.models import RefusedBucket
from replication.regions.failover import bucket_copies
from replication.regions.openings.selectors import taken_names
from replication.regions.standby import held_changes
from rs3gw.common.web.pages import page, respond
from rs3gw.s3 import member_access
from rs3gw.s3.admin.addresses import admin_url, requested_bucket, require_permission
from rs3gw.s3.admin.rows import breadcrumbs
from rs3gw.s3.member_access import current_actor
from rs3gw.storage import local_writes
from rs3gw.storage.models import Bucket

KEYS_PER_PAGE = 100


def replica_page_context(request: HttpRequest, bucket: Bucket) -> dict[str, Any]:
    """Return the values for `s3/_copy.html`, and whether to show buttons that write objects."""
    has_right = request.user.has_perm("storage.change_objectversion")
    is_staff = request.user.is_staff
    copy = bucket_copies.copy_status(bucket)
    return {
        "copy": copy,
        "is_original_deleted": copy is not None and held_changes.is_original_deleted(bucket),
        "refused_by": RefusedBucket.objects.filter(bucket=bucket.name),
        "taken_names": taken_names(bucket=bucket.name) if is_staff else (),
        "may_download": has_right or not is_staff,
        "may_write": has_right and not bucket.writes_held_for,
    }


def refuse_read_only(request: HttpRequest, bucket: Bucket) -> HttpResponse:
    """Leave a form that would write to a read-only copy, and say why."""
    messages.error(request, WritesHeld(bucket.writes_held_for).message)
    return HttpResponseRedirect(admin_url("browse", bucket=bucket.name))


@page("buckets/unreturned-writes/", "unreturned-writes", members=member_access.READER_PAGE)
@require_safe
def show_unreturned_writes(request: HttpRequest) -> HttpResponse:
    require_permission(request, "storage.view_objectversion")
    bucket, start = requested_bucket(request), request.GET.get("start", "").replace("\0", "")
    context = {
        "title": "Writes that exist only here",
        "bucket": bucket,
        "crumbs": breadcrumbs(bucket, ""),
        **replica_page_context(request, bucket),
    }
    if context["copy"] and context["copy"].unreturned_writes:
        found = local_writes.list_local_keys(bucket, start=start, limit=KEYS_PER_PAGE)
        shown = current_actor().listed_keys(bucket, [one.key for one in found.keys])
        context["rows"] = [
            (one, admin_url("object", bucket=bucket.name, key=one.key))
            for one in found.keys
            if one.key in shown
        ]
        context["next_url"] = found.next_start and admin_url(
            "unreturned-writes", bucket=bucket.name, start=found.next_start
        )
    return respond(request, "s3/unreturned_writes.html", context)
