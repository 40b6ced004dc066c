"""Pages about many objects: emptying, restoring, moving, downloading, and a job's progress."""

from typing import Any
from urllib.parse import unquote

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.shortcuts import get_object_or_404

from replication.jobs import controls, member_jobs
from replication.log.status import selectors as replication
from replication.models import CopyJob
from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web.form_fields import MomentField
from rs3gw.common.web.pages import errors_as_messages, page, respond
from rs3gw.people import current_login, members
from rs3gw.s3 import member_access
from rs3gw.s3.admin.addresses import (
    admin_url,
    requested_bucket,
    require_of_staff,
    require_permission,
)
from rs3gw.s3.admin.copy_pages import refuse_read_only
from rs3gw.s3.admin.rows import breadcrumbs, encode_key, parent_folder
from rs3gw.s3.objects import bulk_jobs, emptying, moving, restoring
from rs3gw.s3.objects.selection import Selection, zip_response
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket

# More objects than this are moved by a job.
INLINE_MOVES_MAX = 100
ALREADY_DELETED = "What you selected is deleted already."
_CONTROLS = {"pause": controls.pause, "resume": controls.resume, "cancel": controls.cancel}


def requested_selection(request: HttpRequest) -> Selection:
    """Return the object that the URL names, or the rows that were selected in a folder."""
    bucket, prefix = requested_bucket(request), request.GET.get("prefix", "")
    # Percent-encoded, because browsers change line ends in form fields.
    keys = [unquote(code) for name in ("object", "folder") for code in request.POST.getlist(name)]
    if "key" in request.GET:
        keys = [request.GET["key"]]
        prefix = keys[0][: keys[0].rfind("/") + 1]
    names = [key[len(prefix) :] for key in keys if key.startswith(prefix) and "\0" not in key]
    return Selection(bucket, prefix, names)


def folder_context(bucket: Bucket, prefix: str) -> dict[str, Any]:
    back_url = admin_url("browse", bucket=bucket.name, prefix=prefix)
    crumbs = breadcrumbs(bucket, prefix)
    return {"bucket": bucket, "prefix": prefix, "crumbs": crumbs, "back_url": back_url}


def redirect_with_error(request: HttpRequest, chosen: Selection, problem: str = "") -> HttpResponse:
    messages.error(request, problem or "Select at least one object or folder.")
    return HttpResponseRedirect(
        admin_url("browse", bucket=chosen.bucket.name, prefix=chosen.prefix)
    )


def redirect_to_job(request: HttpRequest, job: CopyJob) -> HttpResponse:
    messages.success(request, "The job has started. It keeps running if you leave this page.")
    return HttpResponseRedirect(admin_url("bucket-job", name=job.name))


def regions_replicating_deletes(bucket: Bucket, *, of_versions: bool) -> list[str]:
    """Return the regions to which rules copy deletes of objects, or of single versions."""
    rules = [rule for rule in replication.bucket_rules(bucket.name) if rule.is_enabled]
    copying = [r for r in rules if (r.version_deletes if of_versions else r.delete_markers)]
    return sorted({rule.region for rule in copying})


@page("buckets/job/", "bucket-job", members=members.any_member)
def show_job(request: HttpRequest) -> HttpResponse:
    require_of_staff(request, "replication.view_copyjob")
    named = member_jobs.visible_jobs(request.user, name=request.GET.get("name", ""))
    job = get_object_or_404(named, kind__in=bulk_jobs.KINDS)
    is_own = member_jobs.may_control(request.user, job)
    if control := _CONTROLS.get(request.POST.get("control", "")):
        if not is_own:
            raise members.NotForMember
        with errors_as_messages(request):
            control(job, author=request.user.get_username())
        return HttpResponseRedirect(admin_url("bucket-job", name=job.name))
    member_jobs.hide_details(request.user, job)
    context = {
        "title": str(job),
        "job": job,
        "is_own": is_own,
    }
    if selectors.find_bucket(job.bucket):
        context["back_url"] = admin_url("browse", bucket=job.bucket, prefix=parent_folder(job.key))
    return respond(request, "s3/job.html", context, live=["job"])


@page("buckets/empty/", "empty-bucket", members=member_access.OWNER_PAGE)
def empty_bucket(request: HttpRequest) -> HttpResponse:
    require_permission(request, "storage.change_bucket")
    bucket, prefix = requested_bucket(request), request.GET.get("prefix", "")
    if bucket.writes_held_for:
        return refuse_read_only(request, bucket)
    deletes = "delete" in request.GET and not prefix
    if request.method == "POST" and not prefix and request.POST.get("name") != bucket.name:
        messages.error(request, f"Nothing was deleted. Type {bucket.name} to confirm.")
    elif request.method == "POST":
        author = request.user.get_username()
        with errors_as_messages(request):
            job = emptying.start(bucket=bucket, prefix=prefix, delete_bucket=deletes, author=author)
            return redirect_to_job(request, job)
    action = "Empty and delete" if deletes else "Empty"
    context = {
        "title": f"{action} this {'folder' if prefix else 'bucket'}?",
        **Selection(bucket, prefix).count_for_page(all_versions=True),
        "noun": "version" if bucket.versioning else "object",
        "deletes": deletes,
        "regions": regions_replicating_deletes(bucket, of_versions=bool(bucket.versioning)),
    }
    return respond(request, "s3/empty.html", context | folder_context(bucket, prefix))


class RestoreForm(forms.Form):
    """The point in time to restore."""

    what = forms.ChoiceField(
        label="Bring back",
        choices=[("since", "what was deleted since"), ("as_of", "every object as it was at")],
    )
    moment = MomentField(label="Date and time")


@page("buckets/restore/", "restore-bucket", members=member_access.WRITER_PAGE)
def restore_bucket(request: HttpRequest) -> HttpResponse:
    require_of_staff(request, "storage.change_bucket")
    bucket, prefix = requested_bucket(request), request.GET.get("prefix", "")
    if bucket.writes_held_for:
        return refuse_read_only(request, bucket)
    if "selected" in request.GET:
        return _restore_selection(request, requested_selection(request))
    form = RestoreForm(request.POST or None)
    context = {"title": "Restore objects", "form": form, **folder_context(bucket, prefix)}
    if form.is_valid():
        moment = {form.cleaned_data["what"]: form.cleaned_data["moment"]}
        chosen, since = Selection(bucket, prefix, as_of=moment.get("as_of")), moment.get("since")
        author = request.user.get_username()
        try:
            if "count" not in request.POST:
                return redirect_to_job(request, restoring.start(chosen, since=since, author=author))
            context |= restoring.count_restorable(chosen, since)
        except Rs3gwError as error:
            form.add_error("moment", error.message)
    return respond(request, "s3/restore.html", context)


class UndeleteForm(forms.Form):
    since = MomentField(
        label="Only what was deleted since", required=False, help_text="Empty: at any time."
    )


def _restore_selection(request: HttpRequest, chosen: Selection) -> HttpResponse:
    """Count the deleted objects among the selected rows, and restore them once confirmed."""
    if not chosen.names:
        return redirect_with_error(request, chosen)
    form = UndeleteForm(request.POST)
    context = {
        "title": "Restore deleted objects",
        "form": form,
        "names": chosen.names,
        "codes": [encode_key(chosen.prefix + name) for name in chosen.names],
        **folder_context(chosen.bucket, chosen.prefix),
    }
    if form.is_valid():
        since = form.cleaned_data["since"] or restoring.ANY_TIME
        try:
            found = restoring.count_restorable(chosen, since)
            if "confirmed" in request.POST and (found["count"] or not found["is_complete"]):
                job = restoring.start(chosen, since=since, author=request.user.get_username())
                return redirect_to_job(request, job)
            context |= found
        except Rs3gwError as error:
            form.add_error("since", error.message)
    return respond(request, "s3/restore.html", context)


def _writable_buckets() -> list[tuple[str, str]]:
    user = current_login.person()
    owners = None if user.is_staff else member_access.writable_accounts(user)
    buckets = selectors.served_buckets(owners).filter(writes_held_for="").order_by("name")
    return [(name, name) for name in buckets.values_list("name", flat=True)]


class MoveForm(forms.Form):
    """Where to move a selection; a single object or folder can get a new name."""

    name = forms.CharField(strip=False, widget=forms.TextInput({"autofocus": True}))
    to_folder = forms.CharField(
        label="Folder", required=False, strip=False, help_text="Such as 2026/may. Empty for none."
    )
    to_bucket = forms.ChoiceField(label="Bucket", choices=_writable_buckets)

    def clean_name(self) -> str:
        if name := str(self.cleaned_data["name"]).strip("/"):
            return name
        raise forms.ValidationError("Enter a name with more than slashes.")


@page("buckets/move/", "move-objects", members=member_access.WRITER_PAGE)
def move_objects(request: HttpRequest) -> HttpResponse:
    require_permission(request, "storage.change_objectversion")
    chosen = requested_selection(request)
    if chosen.bucket.writes_held_for:
        return refuse_read_only(request, chosen.bucket)
    if not chosen.names:
        return redirect_with_error(request, chosen)
    name = chosen.names[0].rstrip("/")
    initial = {"name": name, "to_folder": chosen.prefix, "to_bucket": chosen.bucket.name}
    form = MoveForm(request.POST if "to_bucket" in request.POST else None, initial=initial)
    if len(chosen.names) > 1:
        del form.fields["name"]
    counted = chosen.count_for_page()
    if not counted["count"]:
        return redirect_with_error(request, chosen, ALREADY_DELETED)
    if form.is_valid():
        try:
            return _move_selection(request, chosen, form.cleaned_data, counted["count"])
        except Rs3gwError as error:
            form.add_error(None, error.message)
    context = {
        "title": "Rename or move" if "name" in form.fields else "Move",
        "form": form,
        **counted,
        "codes": [encode_key(chosen.prefix + name) for name in chosen.names],
        "regions": replication.regions_by_bucket([chosen.bucket.name]).get(chosen.bucket.name),
    }
    return respond(request, "s3/move.html", context | folder_context(chosen.bucket, chosen.prefix))


def _move_selection(
    request: HttpRequest, chosen: Selection, to: dict[str, str], count: int
) -> HttpResponse:
    bucket, target = chosen.bucket, selectors.get_bucket(to["to_bucket"])
    to_prefix = folder = to["to_folder"]
    if folder != chosen.prefix:
        to_prefix = folder = f"{folder.strip('/')}/".lstrip("/")
    if "name" in to:
        is_folder = chosen.names[0].endswith("/")
        chosen = Selection(bucket, chosen.prefix + chosen.names[0], [] if is_folder else [""])
        to_prefix += f"{to['name']}/" if is_folder else to["name"]
    # In another bucket, the bytes may have to be encrypted.
    if count > INLINE_MOVES_MAX or target.pk != bucket.pk:
        author = request.user.get_username()
        return redirect_to_job(request, moving.start_move(chosen, target, to_prefix, author=author))
    moving.check_move(chosen, target, to_prefix)
    moves = [(entry, to_prefix + entry.key[len(chosen.prefix) :]) for entry in chosen.entries()]
    if not moves:
        raise Rs3gwError("Nothing was moved: these objects no longer exist.")
    for entry, key in moves:
        moving.headers_after_move(bucket, entry, target, key)
        if selectors.find_entry(target, key):
            raise Rs3gwError(f"Nothing was moved: {key} already exists. Choose another name.")
    for entry, key in moves:
        moving.move_object(bucket, entry, target, key, started_at=clock.utcnow())
    messages.success(request, f"Moved {len(moves)} object{'' if len(moves) == 1 else 's'}.")
    return HttpResponseRedirect(admin_url("browse", bucket=target.name, prefix=folder))


@page("buckets/download/", "download-objects", members=member_access.READER_PAGE)
def download_objects(request: HttpRequest) -> Any:
    require_of_staff(request, "storage.change_objectversion")
    chosen = requested_selection(request)
    try:
        return zip_response(chosen)
    except Rs3gwError as error:
        return redirect_with_error(request, chosen, error.message)
