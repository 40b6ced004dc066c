"""The pages that show what a backup has, and bring objects back from it."""

from functools import partial
from typing import Any

from django import forms
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect

from rs3gw.backup.region import object_restore
from rs3gw.backup.region.contents import backed_up_index, content_listing, path_search
from rs3gw.backup.scheduling import MAY_CHANGE
from rs3gw.backup_status import kept_backups
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web.pages import page, respond
from rs3gw.s3.admin.addresses import admin_url, require_permission
from rs3gw.s3.admin.browser import ITEMS_PER_PAGE
from rs3gw.s3.admin.bucket_jobs import folder_context, redirect_to_job
from rs3gw.s3.admin.copy_pages import refuse_read_only
from rs3gw.s3.admin.rows import Crumb, ancestor_prefixes
from rs3gw.storage import selectors

_TONES = {"deleted": "bad", "changed": "warn", "unchanged": "off"}


def _backups() -> list[tuple[str, str]]:
    names = backed_up_index.backups()
    notes = dict.fromkeys(backed_up_index.rivals_among(names), ", by another instance")
    return [(str(name), f"{name.made_at:%F %T} UTC{notes.get(name, '')}") for name in names]


@page("backups/contents/", "backup-contents")
def show_contents(request: HttpRequest) -> HttpResponse:
    require_permission(request, MAY_CHANGE)
    backups = _backups()
    backup = request.GET.get("backup", "").rpartition("/")[2] or next(iter(dict(backups)), "")
    bucket, prefix = request.GET.get("bucket", ""), request.GET.get("prefix", "")
    context: dict[str, Any] = {"title": "Contents of a backup", "backups": backups}
    context |= {"backup": backup, "bucket": bucket, "prefix": prefix}
    context["import_notice"] = kept_backups.import_notice(backup, bucket)
    context["trail"] = _trail(backup, bucket, prefix)
    try:
        context |= _listing(backup, bucket, prefix, request.GET.get("after", ""))
    except Rs3gwError as error:
        context["problem"] = error.message
    response = respond(request, "backup/contents.html", context)
    if "contents" in context and context["contents"].percent < 100:
        response["Refresh"] = "0"
    return response


def _trail(backup: str, bucket: str, prefix: str) -> list[Crumb]:
    url = partial(admin_url, "backup-contents", backup=backup)
    folders = zip([bucket, *prefix.split("/")[:-1]], ancestor_prefixes(prefix), strict=True)
    below = [Crumb(name, url(bucket=bucket, prefix=path)) for name, path in folders if bucket]
    return [Crumb("All buckets", url()), *below]


def _listing(backup: str, bucket: str, prefix: str, after: str) -> dict[str, Any]:
    list_here = partial(content_listing.list_contents, backup, bucket, prefix)
    url = partial(admin_url, "backup-contents", backup=backup, bucket=bucket)
    restore_url = partial(admin_url, "restore-from-backup", backup=backup, bucket=bucket)
    found = list_here(start_after=after, limit=ITEMS_PER_PAGE)
    below = list_here(recursive=True) if found.folders or found.objects else found
    unrestorable = [one for one in below.objects if one.problem]
    may_restore = below.next_start_after or unrestorable != below.objects
    return {
        "contents": found,
        "buckets": [(one, url(bucket=one.name)) for one in found.buckets],
        "folders": [(one[len(prefix) :], url(prefix=one)) for one in found.folders],
        "objects": [
            (one, one.key[len(prefix) :], _TONES[one.now], restore_url(prefix=one.key))
            for one in found.objects
        ],
        "below": below,
        "unrestorable": unrestorable,
        "restore_url": may_restore and restore_url(prefix=prefix),
        "next_url": found.next_start_after and url(prefix=prefix, after=found.next_start_after),
    }


class RestoreForm(forms.Form):
    path = forms.CharField(
        label="Object or folder",
        required=False,
        strip=False,
        max_length=object_restore.PATH_CHARS_MAX,
        help_text="Such as 2026/may, or 2026/may/cat.jpg. Empty for the whole bucket.",
    )
    backup = forms.ChoiceField(
        choices=lambda: [("", "The newest that has it"), *_backups()], required=False
    )
    overwrite = forms.BooleanField(label="Also replace objects that have changed", required=False)

    def clean_path(self) -> str:
        """Browsers remove the line ends of a key from a text field."""
        given, typed = str(self.initial["path"]), str(self.cleaned_data["path"])
        return given if typed == given.replace("\r", "").replace("\n", "") else typed


@page("buckets/restore-from-backup/", "restore-from-backup")
def restore_from_backup(request: HttpRequest) -> HttpResponse:
    require_permission(request, MAY_CHANGE)
    name, path = request.GET.get("bucket", ""), request.GET.get("prefix", "")
    if not name:
        raise Http404("There is no such bucket.")
    bucket = selectors.find_bucket(name)
    if bucket and bucket.writes_held_for:
        return refuse_read_only(request, bucket)
    initial = {"path": path} | {one: request.GET.get(one, "") for one in ("backup", "overwrite")}
    form = RestoreForm(request.POST or None, initial=initial)
    if form.is_valid():
        path, author = form.cleaned_data["path"], request.user.get_username()
        if "find" in request.POST:
            kept = {one: request.POST.get(one) for one in ("backup", "overwrite")}
            url = admin_url("restore-from-backup", bucket=name, prefix=path, **kept)
            return HttpResponseRedirect(url)
        try:
            job = object_restore.start(name, **form.cleaned_data, author=author)
        except Rs3gwError as error:
            form.add_error(None, error.message)
        else:
            return redirect_to_job(request, job)
    context = {"title": "Restore from a backup", "form": form, **_search(name, path)}
    context |= folder_context(bucket, _folder_of(path)) if bucket else {}
    if initial["backup"] or bucket is None:
        context["back_url"] = _contents_url(initial["backup"], name, path)
    is_searching = "search" in context and context["search"].percent < 100 and not form.is_bound
    live = ["having"] if is_searching or "live" in request.GET else []
    return respond(request, "backup/restore_objects.html", context, live=live)


def _search(bucket: str, path: str) -> dict[str, Any]:
    context = {"bucket_name": bucket, "path": path}
    try:
        found = path_search.search(bucket, path)
    except Rs3gwError as error:
        return {**context, "problem": error.message}
    having = [
        (one, _contents_url(one.backup, bucket, one.path))
        for one in found.backups
        if one.object_count or one.problem
    ]
    return {
        **context,
        "search": found,
        "having": having,
        "others": len(found.backups) - len(having),
    }


def _contents_url(backup: str, bucket: str, path: str) -> str:
    return admin_url("backup-contents", backup=backup, bucket=bucket, prefix=_folder_of(path))


def _folder_of(path: str) -> str:
    return ancestor_prefixes(path)[-1]
