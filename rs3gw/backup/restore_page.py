"""The page that brings objects back from a backup. A bucket's history leads to it."""

from django import forms
from django.http import HttpRequest, HttpResponse

from rs3gw.backup.region import object_restore
from rs3gw.backup.scheduling import MAY_CHANGE
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web.pages import page, respond
from rs3gw.s3.admin.addresses import requested_bucket, require_permission
from rs3gw.s3.admin.bucket_jobs import folder_context, redirect_to_job
from rs3gw.s3.admin.copy_pages import refuse_read_only


def _backups() -> list[tuple[str, str]]:
    return [(str(name), f"{name.made_at:%F %T} UTC") for name in object_restore.backups()]


class RestoreForm(forms.Form):
    backup = forms.ChoiceField(choices=_backups)
    path = forms.CharField(
        label="Object or folder",
        required=False,
        strip=False,
        max_length=object_restore.PATH_CHARS_MAX,
        help_text="Such as 2026/may, or 2026/may/cat.jpg. Empty for the whole bucket.",
    )
    overwrite = forms.BooleanField(label="Also replace objects that have changed", required=False)


@page("buckets/restore-from-backup/", "restore-from-backup")
def restore_from_backup(request: HttpRequest) -> HttpResponse:
    require_permission(request, MAY_CHANGE)
    bucket, prefix = requested_bucket(request), request.GET.get("prefix", "")
    if bucket.writes_held_for:
        return refuse_read_only(request, bucket)
    form = RestoreForm(request.POST or None, initial={"path": prefix})
    if form.is_valid():
        author = request.user.get_username()
        try:
            job = object_restore.start(bucket, **form.cleaned_data, author=author)
        except Rs3gwError as error:
            form.add_error(None, error.message)
        else:
            return redirect_to_job(request, job)
    context = {"title": "Restore from a backup", "form": form, **folder_context(bucket, prefix)}
    return respond(request, "backup/restore_objects.html", context)
