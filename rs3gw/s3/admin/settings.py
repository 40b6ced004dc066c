"""The page of a bucket's settings, and the pages that change one of them."""

import hashlib
from contextlib import suppress
from typing import Any, NamedTuple

from django.contrib import messages
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect, QueryDict
from django.shortcuts import render
from django.views.decorators.http import require_POST, require_safe

from replication.log import consistency
from replication.log.errors import WriteIndeterminate
from replication.models import BucketReplicationConfig
from replication.regions.admin.openings import incoming
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.units import parse_count
from rs3gw.common.web.pages import page, respond
from rs3gw.s3 import quotas, setting_documents
from rs3gw.s3.admin import setting_forms as forms
from rs3gw.s3.admin import setting_summaries
from rs3gw.s3.admin.addresses import address, asked_bucket, require_permission
from rs3gw.s3.admin.rows import crumbs_of
from rs3gw.s3.core.policies.templates import BUCKET_TEMPLATES, bucket_policy_text
from rs3gw.s3.lifecycle.preview import preview
from rs3gw.s3.lifecycle.run import run_now
from rs3gw.s3.lifecycle.versions import rules_of


class Setting(NamedTuple):
    title: str
    form: type[forms.SettingForm]
    meaning: str
    unset: str = "None."


DATA = {
    "versioning": Setting(
        "Versioning",
        forms.VersioningForm,
        "Older versions can be restored, and take space until a lifecycle rule deletes them.",
    ),
    "history": Setting(
        "History",
        forms.HistoryForm,
        "You can see and restore the bucket as it was at any time within these days. No access key "
        "can delete the versions that this needs. Versioning is turned on.",
        "Off: clients can delete older versions permanently.",
    ),
    "lifecycle": Setting(
        "Lifecycle rules",
        forms.LifecycleForm,
        "A rule moves or deletes old data, including existing data.",
        "None: nothing is deleted automatically.",
    ),
    "object_lock": Setting(
        "Object Lock",
        forms.LockForm,
        "A locked version cannot be deleted until its retention period ends. Existing versions "
        "stay unlocked.",
        "Off.",
    ),
    "quota": Setting(
        "Quota",
        forms.QuotaForm,
        "Writes over the quota are refused. Alerts fire at 80 and 95 %.",
        "No limit.",
    ),
    "encryption": Setting(
        "Default encryption",
        forms.EncryptionForm,
        "The nodes encrypt and decrypt; clients need no key. Existing objects stay as they are.",
        "Off.",
    ),
    "tagging": Setting("Tags", forms.TagsForm, "Labels of the bucket, not of its objects."),
    "notification": Setting(
        "Notifications",
        forms.NotificationForm,
        "A webhook or broker gets a message for each event that a rule selects.",
    ),
}
ACCESS = {
    "public_access_block": Setting(
        "Public access",
        forms.PublicAccessForm,
        "Tick all four to keep everything private. To make objects public, change the policy.",
    ),
    "policy": Setting("Policy", forms.DocumentForm, "Who else may do what in this bucket."),
    "cors": Setting(
        "CORS rules", forms.CorsForm, "Which web sites may use this bucket from a browser."
    ),
    "acl": Setting(
        "Access control list", forms.DocumentForm, "S3's older way to give access. Prefer a policy."
    ),
    "ownership": Setting(
        "Owner of objects", forms.OwnershipForm, "This matters when other accounts write here."
    ),
    "logging": Setting(
        "Access logs", forms.LoggingForm, "A line for each request, stored once a minute.", "Off."
    ),
}
SETTINGS = DATA | ACCESS


@page("buckets/settings/", "bucket-settings")
@require_safe
def show(request: HttpRequest) -> HttpResponse:
    require_permission(request, "storage.view_bucket")
    bucket = asked_bucket(request)
    lines = setting_summaries.of(bucket)

    def row(name: str) -> dict[str, Any]:
        return SETTINGS[name]._asdict() | {
            "name": name,
            "lines": lines.get(name),
            "has_rules": issubclass(SETTINGS[name].form, forms.RuleForm),
            "url": address("bucket-setting", bucket=bucket.name, name=name),
        }

    context = {
        "title": f"Settings of {bucket.name}",
        "bucket": bucket,
        "crumbs": crumbs_of(bucket, ""),
        "groups": {"Data": list(map(row, DATA)), "Access": list(map(row, ACCESS))},
        "quotas": quotas.usage_of(bucket),
        "is_public": setting_summaries.is_open_to_all(bucket),
        "due": preview(bucket, rules_of(bucket)) if "due" in request.GET else None,
        "rules": BucketReplicationConfig.in_effect.filter(bucket=bucket.name),
        "incoming": incoming(bucket=bucket.name),
        "write_mode": str(consistency.write_mode(bucket)),
    }
    return respond(request, "s3/settings.html", context)


def _form(request: HttpRequest, data: QueryDict | None) -> forms.SettingForm:
    require_permission(request, "storage.view_bucket")
    name = request.GET.get("name", "")
    if name not in SETTINGS:
        raise Http404("A bucket has no such setting.")
    is_text = "text" in request.GET and name in setting_documents.PARAMETERS
    kind = forms.DocumentForm if is_text else SETTINGS[name].form
    return kind(data, asked_bucket(request), name, parse_count(request.GET.get("rule", "")))


@page("buckets/setting/", "bucket-setting")
def change(request: HttpRequest) -> HttpResponse:
    form = _form(request, request.POST if request.method == "POST" else None)
    bucket, name = form.bucket, form.name
    back_url = address("bucket-settings", bucket=bucket.name)
    seen = hashlib.sha256(form.settings.texts.get(name, "").encode()).hexdigest()
    if form.is_bound and _save(request, form, is_stale=request.POST.get("seen", seen) != seen):
        return HttpResponseRedirect(back_url)
    templates = BUCKET_TEMPLATES if name == "policy" else {}
    if (template := request.GET.get("template", "")) in templates:
        # A policy that cannot be read is shown as it is.
        with suppress(ValueError, LookupError, TypeError):
            form.initial["text"] = bucket_policy_text(template, bucket.name, form.initial["text"])
    context = {
        **SETTINGS[name]._asdict(),
        "form": form,
        "crumbs": crumbs_of(bucket, ""),
        # The URL names a rule by its position, where another rule may stand by now.
        "seen": seen if form.index is None else request.POST.get("seen", seen),
        "templates": list(templates),
        "has_text": name in setting_documents.PARAMETERS and "text" not in form.fields,
        "back_url": back_url,
    }
    return respond(request, "s3/setting.html", context)


def _save(request: HttpRequest, form: forms.SettingForm, *, is_stale: bool) -> bool:
    require_permission(request, "storage.change_bucket")
    is_valid = form.is_valid()
    if is_stale:
        now = " ".join(setting_summaries.of(form.bucket).get(form.name, []))
        step = "Save again to go ahead." if form.index is None else "Open the rule again."
        form.add_error(None, f"Not saved: somebody changed this setting meanwhile. {step} {now}")
        return False
    if "remove" in request.POST and isinstance(form, forms.RuleForm):
        form.document = form.with_rule().decode()
    elif not is_valid:
        return False
    try:
        form.save(request.user.get_username())
    except WriteIndeterminate as error:
        messages.warning(request, error.message)
    except Rs3gwError as error:
        form.add_error(None, error.message)
        return False
    else:
        messages.success(request, f"Saved: {SETTINGS[form.name].title}.")
    return True


@page("buckets/lifecycle/run/", "bucket-lifecycle-run")
@require_POST
def run_lifecycle(request: HttpRequest) -> HttpResponse:
    require_permission(request, "storage.change_bucket")
    bucket, after = asked_bucket(request), request.POST.get("after", "")
    try:
        done = run_now(bucket, after=after)
    except Rs3gwError as error:
        messages.error(request, error.message)
    else:
        after = done.last_key
        text = (
            f"Objects deleted: {done.objects:,}. Older versions deleted: {done.older_versions:,}. "
            f"Uploads aborted: {done.aborted_uploads:,}."
        )
        if done.is_complete:
            messages.success(request, text)
        else:
            messages.warning(request, f"{text} More is left: run the rules again to continue.")
    back_url = address("bucket-settings", bucket=bucket.name, due="1", after=after)
    return HttpResponseRedirect(back_url)


@page("buckets/setting/preview/", "bucket-setting-preview")
@require_POST
def show_effects(request: HttpRequest) -> HttpResponse:
    form = _form(request, request.POST)
    return render(request, "s3/_effects.html", {"bucket": form.bucket, **form.effects()})
