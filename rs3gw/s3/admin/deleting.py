"""Deleting objects and folders in the admin: a page shows the effects first."""

from collections import Counter
from itertools import islice

from django.contrib import messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect

from replication.log.errors import WriteIndeterminate
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web.pages import errors_as_messages, page, respond
from rs3gw.s3 import member_access
from rs3gw.s3.admin import bucket_jobs
from rs3gw.s3.admin.addresses import admin_url, require_permission
from rs3gw.s3.admin.copy_pages import refuse_read_only
from rs3gw.s3.admin.rows import encode_key
from rs3gw.s3.lifecycle.version_groups import days_versions_are_kept
from rs3gw.s3.objects import admin_actions, moving
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket

# More objects than this are deleted by a job.
INLINE_DELETES_MAX = 100
KEYS_SHOWN_MAX = 8


@page("buckets/delete-objects/", "delete-objects", members=member_access.WRITER_PAGE)
def delete_objects(request: HttpRequest) -> HttpResponse:
    """Ask for confirmation, then delete objects and folders, or one version."""
    require_permission(request, "storage.change_objectversion")
    chosen, key = bucket_jobs.requested_selection(request), request.GET.get("key", "")
    bucket, version_id = chosen.bucket, (key and request.GET.get("version_id")) or None
    if bucket.writes_held_for:
        return refuse_read_only(request, bucket)
    keys = (
        [key] if key else [entry.key for entry in islice(chosen.entries(), INLINE_DELETES_MAX + 1)]
    )
    if not chosen.names:
        return bucket_jobs.redirect_with_error(request, chosen)
    if not keys:
        return bucket_jobs.redirect_with_error(request, chosen, bucket_jobs.ALREADY_DELETED)
    context = bucket_jobs.folder_context(bucket, chosen.prefix)
    if version_id:
        context["back_url"] = admin_url("object", bucket=bucket.name, key=key)
    if "confirmed" in request.POST and len(keys) <= INLINE_DELETES_MAX:
        _delete_keys(request, bucket, keys, version_id)
        return HttpResponseRedirect(context["back_url"])
    if "confirmed" in request.POST:
        with errors_as_messages(request):
            job = moving.start_delete(chosen, author=request.user.get_username())
            return bucket_jobs.redirect_to_job(request, job)
    counted = {"count": 1, "is_complete": True} if key else chosen.count_for_page()
    version = version_id and selectors.find_version(bucket, key, version_id)
    context |= {
        "title": "Delete this version?" if version_id else "Delete?",
        "version_id": version_id,
        **counted,
        "named": keys[:KEYS_SHOWN_MAX],
        "unnamed_count": max(0, counted["count"] - KEYS_SHOWN_MAX),
        "codes": [encode_key(chosen.prefix + name) for name in chosen.names],
        "keeps_versions": bucket.versioning == "Enabled" and not version_id,
        "kept_days": days_versions_are_kept(bucket),
        "is_marker": version and version.is_delete_marker,
        "regions": bucket_jobs.regions_replicating_deletes(bucket, of_versions=bool(version_id)),
    }
    return respond(request, "s3/delete.html", context)


def _delete_keys(
    request: HttpRequest, bucket: Bucket, keys: list[str], version_id: str | None
) -> None:
    problems: Counter[str] = Counter()
    for key in keys:
        try:
            admin_actions.remove_object(bucket=bucket, key=key, version_id=version_id)
        except WriteIndeterminate:
            # It is deleted here; other nodes follow.
            continue
        except Rs3gwError as error:
            problems[error.message] += 1
    if done := len(keys) - problems.total():
        what = "version" if version_id else "object"
        messages.success(request, f"Deleted {done} {what}{'' if done == 1 else 's'}.")
    for problem, count in problems.items():
        messages.error(request, problem if count == 1 else f"{count} objects: {problem}")
