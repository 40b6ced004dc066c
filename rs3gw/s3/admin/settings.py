"""The page of a bucket, with a tab for each group of settings, and the form of one setting."""

import hashlib
from contextlib import suppress
from typing import Any

from django.contrib import messages
from django.core.paginator import Paginator
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect, QueryDict
from django.shortcuts import render
from django.views.decorators.http import require_POST, require_safe

from replication.log.errors import WriteIndeterminate
from replication.models import BucketReplicationConfig
from replication.regions.conflicts import resolving
from replication.regions.openings.admin import incoming_context
from replication.regions.rules import rule_summaries
from replication.regions.sync_status import bucket_arrival
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.units import parse_count
from rs3gw.common.web.pages import page, respond
from rs3gw.common.web.results import show_result
from rs3gw.s3 import member_access, quota_checks
from rs3gw.s3.admin.addresses import admin_url, requested_bucket, require_permission
from rs3gw.s3.admin.bucket_head import head_of
from rs3gw.s3.admin.copy_pages import replica_page_context
from rs3gw.s3.admin.rows import breadcrumbs
from rs3gw.s3.core.policies.templates import BUCKET_TEMPLATES, bucket_policy_text
from rs3gw.s3.lifecycle.expiry_run import run_now
from rs3gw.s3.lifecycle.preview import preview
from rs3gw.s3.lifecycle.version_groups import lifecycle_rules
from rs3gw.s3.setting_handlers import handlers
from rs3gw.s3.setting_handlers.consistency_setting import is_degraded
from rs3gw.s3.setting_handlers.form_base import DocumentForm, RuleForm, SettingForm
from rs3gw.s3.setting_handlers.handler_base import SettingHandler, Tab
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket


def _tab_url(bucket: Bucket, tab: Tab) -> str:
    return f"{admin_url('bucket-settings', bucket=bucket.name)}#tab-{tab.lower()}"


def _setting_row(handler: SettingHandler, bucket: Bucket) -> dict[str, Any]:
    return {
        "name": handler.name,
        "title": handler.title,
        "is_reserved": handler.is_reserved(),
        "unset": handler.unset,
        "unset_label": handler.unset_label,
        "permission": handler.permission,
        "links": handler.links(bucket),
        "lines": handler.summary(bucket),
        "warnings": handler.warnings(bucket),
        "has_rules": handler.form is not None and issubclass(handler.form, RuleForm),
        "url": admin_url("bucket-setting", bucket=bucket.name, name=handler.name),
    }


def _rules_context(bucket: Bucket, page_number: str | None) -> dict[str, Any]:
    rules = BucketReplicationConfig.in_effect.filter(bucket=bucket.name).select_related("region")
    shown = Paginator(rules, rule_summaries.RULES_PER_PAGE).get_page(page_number)
    return {"rules": rule_summaries.summarize(shown), "rules_page": shown}


@page("buckets/settings/", "bucket-settings", members=member_access.OWNER_PAGE)
@require_safe
def show_settings(request: HttpRequest) -> HttpResponse:
    require_permission(request, "storage.view_bucket")
    bucket = requested_bucket(request)
    is_staff = request.user.is_staff
    rows: dict[str, list[dict[str, Any]]] = {tab.lower(): [] for tab in Tab}
    for handler in handlers.EDITABLE.values():
        if handler.may_read(bucket):
            rows[handler.tab.lower()].append(_setting_row(handler, bucket))
    context = {
        "title": bucket.name,
        "bucket": bucket,
        "crumbs": breadcrumbs(bucket, ""),
        **replica_page_context(request, bucket),
        "rows": rows,
        "quotas": quota_checks.usage_of(bucket),
        "head": head_of(request, bucket),
        "is_degraded": is_staff and is_degraded(bucket),
        # These two are slow, so they are computed on request only.
        "due": preview(bucket, lifecycle_rules(bucket)) if "due" in request.GET else None,
        "rollout": resolving.fetch_strategy_rollout(bucket)
        if is_staff and "rollout" in request.GET
        else None,
        **_rules_context(bucket, request.GET.get("rules")),
        "incoming": is_staff and incoming_context(bucket=bucket.name),
        "arrivals": () if is_staff else bucket_arrival.by_bucket([bucket]).get(bucket.name),
    }
    return respond(request, "s3/settings.html", context)


def _handler_and_form(
    request: HttpRequest, data: QueryDict | None
) -> tuple[SettingHandler, SettingForm]:
    require_permission(request, "storage.view_bucket")
    handler = handlers.EDITABLE.get(request.GET.get("name", ""))
    if handler is None or handler.form is None:
        raise Http404("A bucket has no such setting.")
    bucket, kind = requested_bucket(request), handler.form
    handler.require_access(bucket, is_change=True)
    if "text" in request.GET and _has_raw_editor(handler, kind):
        kind = DocumentForm
    index = parse_count(request.GET.get("rule", ""))
    return handler, kind(data, bucket, handler.read(bucket), index)


def _has_raw_editor(handler: SettingHandler, kind: type[SettingForm]) -> bool:
    """Return whether the S3 document of a setting can be edited instead of a form's fields."""
    return handler.setting.s3 is not None and not issubclass(kind, DocumentForm)


@page("buckets/setting/", "bucket-setting", members=member_access.OWNER_PAGE)
def change_setting(request: HttpRequest) -> HttpResponse:
    handler, form = _handler_and_form(request, request.POST if request.method == "POST" else None)
    bucket = form.bucket
    back_url = _tab_url(bucket, handler.tab)
    seen = hashlib.sha256(handler.stored_text(bucket).encode()).hexdigest()
    is_stale = request.POST.get("seen", seen) != seen
    if form.is_bound and _save_form(request, handler, form, is_stale=is_stale):
        return HttpResponseRedirect(back_url)
    templates = BUCKET_TEMPLATES if handler.name == "policy" else {}
    if (template := request.GET.get("template", "")) in templates:
        # A policy that cannot be read is shown as it is.
        with suppress(ValueError, LookupError, TypeError):
            form.initial["text"] = bucket_policy_text(template, bucket.name, form.initial["text"])
    context = {
        "title": handler.title,
        "meaning": handler.meaning,
        "may": request.user.has_perm(handler.permission),
        "main_region": bucket.writes_held_for,
        "has_preview": handler.has_preview,
        "form": form,
        "crumbs": breadcrumbs(bucket, ""),
        # The URL names a rule by its position, which another rule may have taken by now.
        "seen": seen if form.index is None else request.POST.get("seen", seen),
        "templates": list(templates),
        "has_text": _has_raw_editor(handler, type(form)),
        "back_url": back_url,
    }
    return respond(request, "s3/setting.html", context)


def _save_form(
    request: HttpRequest, handler: SettingHandler, form: SettingForm, *, is_stale: bool
) -> bool:
    require_permission(request, "storage.change_bucket")
    is_valid = form.is_valid()
    if is_stale:
        now = " ".join(handler.summary(form.bucket))
        step = "Save again to go ahead." if form.index is None else "Open the rule again."
        form.add_error(None, f"Not saved: somebody changed this setting meanwhile. {step} {now}")
        return False
    if "remove" in request.POST and isinstance(form, RuleForm):
        form.document = form.with_rule().decode()
    elif not is_valid:
        return False
    before = _all_warnings(form.bucket)
    try:
        handler.save_form(form, request.user.get_username())
    except WriteIndeterminate as error:
        messages.warning(request, error.message)
    except Rs3gwError as error:
        form.add_error(None, error.message)
        return False
    else:
        bucket = selectors.get_bucket(form.bucket.name)
        # One setting can take the effect from another.
        warnings = [
            text if one is handler else f"{one.title}: {text}"
            for one, text in _all_warnings(bucket)
            if one is handler or (one, text) not in before
        ]
        show_result(request, f"Saved: {handler.title}.", warnings)
        for level, text in handler.try_out(bucket):
            messages.add_message(request, level, text)
    return True


def _all_warnings(bucket: Bucket) -> list[tuple[SettingHandler, str]]:
    readable = (one for one in handlers.EDITABLE.values() if one.may_read(bucket))
    return [(one, text) for one in readable for text in one.warnings(bucket)]


@page("buckets/lifecycle/run/", "bucket-lifecycle-run", members=member_access.OWNER_PAGE)
@require_POST
def run_lifecycle(request: HttpRequest) -> HttpResponse:
    require_permission(request, "storage.change_bucket")
    bucket, after = requested_bucket(request), request.POST.get("after", "")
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
        if done.waiting_for_copy:
            text += f" Kept until a replication rule has delivered them: {done.waiting_for_copy:,}."
        if not done.is_complete:
            text += " More is left: run the rules again to continue."
        is_done = done.is_complete and not done.waiting_for_copy
        messages.add_message(request, messages.SUCCESS if is_done else messages.WARNING, text)
    back_url = admin_url("bucket-settings", bucket=bucket.name, due="1", after=after)
    return HttpResponseRedirect(back_url)


@page("buckets/setting/preview/", "bucket-setting-preview", members=member_access.OWNER_PAGE)
@require_POST
def show_effects(request: HttpRequest) -> HttpResponse:
    handler, form = _handler_and_form(request, request.POST)
    return render(
        request, "s3/_effects.html", {"bucket": form.bucket, **_preview_context(handler, form)}
    )


def _preview_context(handler: SettingHandler, form: SettingForm) -> dict[str, Any]:
    """Return what saving a form would do, or why it would fail."""
    if not form.is_valid():
        return {"problems": [text for texts in form.errors.values() for text in texts]}
    try:
        document = handler.as_s3_document(form.document)
        return handler.preview(form.bucket, document) if document else {}
    except Rs3gwError as error:
        return {"problems": [error.message]}
