"""The point-in-time browser of a bucket, with the settings that protect its history."""

from dataclasses import replace
from datetime import datetime
from typing import Any

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponseRedirect

from replication.models import DeleteHold, HoldState
from replication.regions.delete_guard import delete_counts
from rs3gw.backup_status import node_backups
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web import row_ids
from rs3gw.common.web.form_fields import MomentField
from rs3gw.common.web.pages import page, respond
from rs3gw.people.core.roles import ADMIN_ONLY
from rs3gw.s3 import imported_objects, member_access
from rs3gw.s3.admin.addresses import admin_url, require_of_staff, require_permission
from rs3gw.s3.admin.browser import ITEMS_PER_PAGE, requested_prefix
from rs3gw.s3.admin.bucket_jobs import folder_context, redirect_to_job, requested_selection
from rs3gw.s3.admin.copy_pages import refuse_read_only, replica_page_context
from rs3gw.s3.admin.rows import (
    DELIMITER,
    ancestor_prefixes,
    breadcrumbs,
    encode_key,
    folder_row,
    object_rows,
)
from rs3gw.s3.member_access import current_actor
from rs3gw.s3.objects import restoring
from rs3gw.s3.objects.selection import Selection, zip_response
from rs3gw.s3.setting_handlers import handlers
from rs3gw.storage import listing, past_versions, selectors
from rs3gw.storage.core.bucket_name_rules import point_in_time_name
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket, ObjectVersion


class MomentForm(forms.Form):
    at = MomentField(
        label="Show as it was at", help_text="Such as 2026-12-22 10:00, or 3 days ago."
    )


@page("buckets/history/", "bucket-history", members=member_access.READER_PAGE)
def show_history(request: HttpRequest) -> Any:
    require_permission(request, "storage.view_objectversion")
    chosen = requested_selection(request)
    bucket, prefix = chosen.bucket, requested_prefix(request)
    form = MomentForm(request.GET if "at" in request.GET else None)
    context = {
        **folder_context(bucket, prefix),
        **replica_page_context(request, bucket),
        "title": f"History of {bucket.name}",
        "form": form,
        "prefix_code": encode_key(prefix),
        "lines": {
            name: handlers.get_handler(name).summary(bucket) for name in ("history", "object_lock")
        },
        "backup_url": request.user.has_perm(ADMIN_ONLY)
        and node_backups.has_sources()
        and admin_url("restore-from-backup", bucket=bucket.name, prefix=prefix),
        "guard": delete_counts.bucket_limits(bucket),
        "holds": DeleteHold.objects.filter(bucket=bucket.name, state=HoldState.HELD)
        if request.user.is_staff
        else (),
    }
    if form.is_valid():
        moment = form.cleaned_data["at"].replace(microsecond=0)
        try:
            past_versions.validate_point_in_time(bucket, moment)
        except Rs3gwError as error:
            form.add_error("at", error.message)
        else:
            if request.method == "POST":
                return _download_or_restore(request, replace(chosen, as_of=moment))
            context |= _folder_as_of(request, bucket, prefix, moment)
    return respond(request, "s3/history.html", context)


def _folder_as_of(
    request: HttpRequest, bucket: Bucket, prefix: str, moment: datetime
) -> dict[str, Any]:
    imported_objects.require_arrived(bucket)
    # The link names a row, because a policy may hide its key.
    rows = ObjectVersion.objects.filter(bucket=bucket).order_by("key", "version_id")
    resumed = row_ids.find(rows, request.GET.get("row", ""), is_change=False)
    keys, resume_at = listing.search_past_folder(
        bucket=bucket,
        prefix=prefix,
        start_after=request.GET.get("after", ""),
        resume_at=resumed.key if resumed else "",
        max_keys=ITEMS_PER_PAGE,
        as_of=moment,
        is_visible=current_actor().listing_filter(bucket, prefix, DELIMITER, has_versions=True),
    )
    next_row = rows.filter(key__gte=resume_at).first() if resume_at else None
    now = selectors.newest_entries(bucket, [entry.key for entry in keys.entries])
    since = past_versions.history_complete_since(bucket)

    def url(prefix: str, after: str = "") -> str:
        at = f"{moment:%F %T}"
        return admin_url("bucket-history", bucket=bucket.name, prefix=prefix, at=at, after=after)

    crumbs = zip(breadcrumbs(bucket, prefix), ancestor_prefixes(prefix), strict=True)
    return {
        "moment": moment,
        "s3_name": point_in_time_name(bucket.name, moment),
        "is_complete": since is not None and since <= moment,
        "crumbs": [replace(crumb, url=url(path)) for crumb, path in crumbs],
        "folders": [
            replace(folder_row(bucket, prefix, one), url=url(one)) for one in keys.common_prefixes
        ],
        "items": [
            (row, *_change_badge(row.entry, now.get(row.entry.key)))
            for row in object_rows(bucket, keys.entries, prefix=prefix, are_versions=True)
        ],
        "here_url": url(prefix),
        "resume_url": next_row
        and f"{url(prefix, keys.next_start_after)}&row={row_ids.id_of(next_row)}",
        "next_url": keys.is_truncated and url(prefix, keys.next_start_after),
    }


def _change_badge(then: Entry, now: Entry | None) -> tuple[str, str]:
    """Return how an object has changed since, and the tone of its badge."""
    if now is None or now.is_delete():
        return "Deleted", "bad"
    return ("Unchanged", "off") if restoring.has_same_content(then, now) else ("Changed", "warn")


def _download_or_restore(request: HttpRequest, chosen: Selection) -> Any:
    """Download the selection, or restore it after a confirmation."""
    require_of_staff(request, "storage.change_objectversion")
    try:
        if "zip" in request.POST:
            return zip_response(chosen)
        require_permission(request, "storage.change_objectversion")
        require_of_staff(request, "storage.change_bucket")
        if chosen.bucket.writes_held_for:
            return refuse_read_only(request, chosen.bucket)
        if "confirmed" in request.POST:
            author, deletes = request.user.get_username(), "delete_newer" in request.POST
            job = restoring.start(chosen, delete_newer=deletes, author=author)
            return redirect_to_job(request, job)
    except Rs3gwError as error:
        messages.error(request, error.message)
        return HttpResponseRedirect(request.get_full_path())
    context = {
        **folder_context(chosen.bucket, chosen.prefix),
        **restoring.count_restorable(chosen),
        "title": "Restore these objects?",
        "chosen": chosen,
        "codes": [encode_key(chosen.prefix + name) for name in chosen.names],
    }
    return respond(request, "s3/history_restore.html", context)
