"""The forms with which members create a bucket, and copy one to a granted region."""

from typing import Any

from django import forms
from django.conf import settings
from django.contrib import messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.shortcuts import get_object_or_404

from replication.core.filters import ReplicationFilter
from replication.core.rules import Rule
from replication.log.errors import WriteIndeterminate
from replication.models import BucketReplicationConfig
from replication.regions.grants.services import usable_regions
from replication.regions.rules import effect_lookup, mirror_exit, rules_of_teams
from replication.regions.rules.destination_checks import key_warnings
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web.form_fields import PrefixField
from rs3gw.common.web.pages import errors_as_messages, page, respond
from rs3gw.s3 import member_access, team_buckets
from rs3gw.s3.admin.addresses import admin_url, requested_bucket, require_permission
from rs3gw.s3.admin.rows import breadcrumbs
from rs3gw.s3.replication_rules import owner_changes
from rs3gw.storage.core.bucket_name_rules import check_bucket_name
from rs3gw.storage.models import Bucket


class NewBucketForm(forms.Form):
    name = forms.CharField(
        max_length=63,
        help_text="3 to 63 lower-case letters, digits, hyphens and dots. It cannot be changed.",
    )

    def __init__(self, data: Any, teams: list[str]) -> None:
        super().__init__(data)
        self.fields["team"] = forms.ChoiceField(choices=[(name, name) for name in teams])

    def clean_name(self) -> str:
        name = str(self.cleaned_data["name"])
        if problem := check_bucket_name(name):
            raise forms.ValidationError(problem)
        return name


@page("buckets/new/", "new-bucket", members=member_access.across_teams)
def new_bucket(request: HttpRequest) -> HttpResponse:
    require_permission(request, "storage.add_bucket")
    if request.user.is_staff:
        return HttpResponseRedirect(admin_url("storage_bucket_add"))
    form = NewBucketForm(request.POST or None, member_access.writable_accounts(request.user))
    if form.is_valid():
        name, team = form.cleaned_data["name"], form.cleaned_data["team"]
        try:
            owner = member_access.owner_of_new_bucket(request.user, name, team)
            team_buckets.create(name, owner, request.user.get_username())
        except WriteIndeterminate as error:
            messages.warning(request, error.message)
        except Rs3gwError as error:
            form.add_error("name", error.message)
        if not form.errors:
            return HttpResponseRedirect(admin_url("browse", bucket=name))
    context = {
        "title": "New bucket",
        "form": form,
        "kept_days": settings.RS3GW_TEAM_KEEP_DAYS,
        "button": "Create bucket",
        "back_url": admin_url("buckets"),
    }
    return respond(request, "s3/member_form.html", context)


class TeamRuleForm(forms.Form):
    name = forms.SlugField(max_length=40, initial="copy")
    region = forms.ChoiceField(
        label="To the region", help_text="An admin can grant your team more regions."
    )
    destination_bucket = forms.CharField(
        label="Into the bucket", max_length=63, required=False, help_text="Empty for the same name."
    )
    start = PrefixField(label="Only keys that start with", max_length=1024)
    delete_markers = forms.BooleanField(label="Copy deletes too", required=False, initial=True)
    is_enabled = forms.BooleanField(label="The rule is on", required=False, initial=True)

    def __init__(self, data: Any, bucket: Bucket, stored: BucketReplicationConfig | None) -> None:
        super().__init__(data)
        regions = set(usable_regions(bucket.owner))
        if stored:
            rule = stored.to_rule()
            start = rule.filter.fixed_prefix()
            self.initial = {**rule.options(), "region": rule.region, "start": start}
            regions.add(rule.region)
            del self.fields["name"]
            if rule.filter != ReplicationFilter.prefix(start):
                del self.fields["start"]
        choices = [(name, name) for name in sorted(regions)] or [("", "None is granted yet")]
        self.fields["region"].choices = choices  # type: ignore[attr-defined]
        if mirrored := [one for one in sorted(regions) if mirror_exit.find_offer(bucket.name, one)]:
            self.fields["region"].help_text = (
                f"A mirror copies all of {bucket.name} to {' and '.join(mirrored)}, so a rule to "
                f"there has no effect. {mirror_exit.ADMINS_ONLY}"
            )

    def rule_fields(self) -> dict[str, Any]:
        fields = dict(self.cleaned_data)
        if "start" in fields:
            fields["filter"] = ReplicationFilter.prefix(fields.pop("start"))
        return fields


def _report_saved(request: HttpRequest, rule: Rule) -> None:
    effect = effect_lookup.effect(rule)
    if effect.is_none and rule.is_enabled:
        messages.warning(request, "Saved the rule, but it has no effect.")
    else:
        messages.success(request, "Saved the rule.")
    reasons = [one.reason for one in effect.shortfalls if rule.is_enabled]
    for warning in (*reasons, *key_warnings(rule)):
        messages.warning(request, warning)


@page("buckets/rule/", "team-rule", members=member_access.OWNER_PAGE)
def change_rule(request: HttpRequest) -> HttpResponse:
    if request.user.is_staff:
        return HttpResponseRedirect(admin_url("replication_bucketreplicationconfig_changelist"))
    bucket, name = requested_bucket(request), request.GET.get("rule")
    rules = rules_of_teams.visible_rules(request.user).filter(bucket=bucket.name, is_mirror=False)
    stored = get_object_or_404(rules, name=name) if name else None
    form = TeamRuleForm(request.POST or None, bucket, stored)
    back_url = f"{admin_url('bucket-settings', bucket=bucket.name)}#tab-replication"
    with errors_as_messages(request):
        if stored and "remove" in request.POST:
            owner_changes.delete(request.user, stored)
            messages.success(request, "Removed the rule. Its copies stay.")
            return HttpResponseRedirect(back_url)
        if form.is_valid():
            fields = {**form.rule_fields(), "bucket": bucket.name}
            saved = rules.filter(name=owner_changes.save(request.user, fields, stored))
            for row in saved:
                _report_saved(request, row.to_rule())
            return HttpResponseRedirect(back_url)
    context = {
        "title": name or "Copy to another region",
        "crumbs": breadcrumbs(bucket, ""),
        "bucket": bucket,
        "form": form,
        "button": "Save",
        "rule": stored,
        "back_url": back_url,
    }
    return respond(request, "s3/member_form.html", context)
