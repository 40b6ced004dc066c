"""Bandwidth limits in the admin."""

from functools import partial
from typing import Any

from django import forms
from django.contrib import admin
from django.db.models import Exists, OuterRef, QuerySet
from django.http import HttpRequest
from django.utils.safestring import SafeString

from replication.core.bandwidth_schedule_text import format_window
from replication.log.admin.schedule_field import ScheduleField
from replication.log.bucket_owners import is_limit_for_former_owner
from replication.log.writes import bandwidth_limits
from replication.models import BandwidthLimit, BucketReplicationConfig, LimitScope
from rs3gw.common import clock
from rs3gw.common.units import format_rate
from rs3gw.common.web.admin import ServiceModelAdmin, badge, titled_filter
from rs3gw.common.web.form_fields import RateField
from rs3gw.common.web.results import apply_to_selected
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES


class LimitForm(forms.ModelForm):  # type: ignore[type-arg]
    bytes_per_second = RateField(
        label="Limit",
        required=False,
        help_text="Such as 10 MB/s or 100 Mbit/s. It applies outside the hours below.",
    )
    schedule = ScheduleField()

    class Meta:
        model = BandwidthLimit
        fields = ["scope", "name", "bytes_per_second", "schedule"]
        labels = {"scope": "Applies to", "name": "Region or bucket"}
        help_texts = {"name": "Leave it empty for a limit to all regions."}

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        if "scope" in self.fields:
            # A rule's own limit is set in the rule.
            choices = [choice for choice in LimitScope.choices if choice[0] != LimitScope.RULE]
            self.fields["scope"].choices = choices  # type: ignore[attr-defined]

    def clean_bytes_per_second(self) -> int:
        return self.cleaned_data["bytes_per_second"] or 0


@admin.register(BandwidthLimit)
class BandwidthLimitAdmin(ServiceModelAdmin):
    list_title = "Bandwidth"
    form = LimitForm
    list_display = ["title", "now", "rate", "hours", "lifted", "changed_by"]
    list_filter = [titled_filter("scope", "Applies to")]
    search_fields = ["name"]
    search_help_text = "Search by region, bucket or rule"
    actions = ["lift", "bring_back"]

    def has_operate_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("replication.change_bandwidthlimit")

    def get_readonly_fields(self, request: HttpRequest, obj: Any = None) -> list[str]:
        return ["applies_to"] if obj else []

    def get_fields(self, request: HttpRequest, obj: Any = None) -> Any:
        return [*(["applies_to"] if obj else ["scope", "name"]), "bytes_per_second", "schedule"]

    @admin.display(description="Applies to")
    def applies_to(self, limit: BandwidthLimit) -> str:
        return self.title(limit)

    @admin.display(description="Limit", ordering="scope")
    def title(self, limit: BandwidthLimit) -> str:
        return f"{limit.get_scope_display()}: {limit.name}" if limit.name else "Each node"

    @admin.display(description="Now")
    def now(self, limit: BandwidthLimit) -> SafeString:
        if is_limit_for_former_owner(limit):
            return badge("Bucket has another owner", "off")
        if clock.now() < limit.to_limit().lifted_until:
            return badge("Lifted", "warn")
        if limit.scope == LimitScope.RULE:
            return badge("Set by the rule", "ok")
        rate = limit.to_limit().rate_at(clock.now())
        return badge(format_rate(rate) if rate else "No limit", "ok" if rate else "off")

    @admin.display(description="Otherwise", ordering="bytes_per_second")
    def rate(self, limit: BandwidthLimit) -> str:
        return format_rate(limit.bytes_per_second) if limit.bytes_per_second else "–"

    @admin.display(description="At certain hours")
    def hours(self, limit: BandwidthLimit) -> str:
        return "; ".join(map(format_window, limit.to_limit().schedule)) or "–"

    @admin.display(description="Lifted until", ordering="lifted_until")
    def lifted(self, limit: BandwidthLimit) -> str:
        is_lifted = clock.now() < limit.to_limit().lifted_until
        return f"{limit.lifted_until:%Y-%m-%d %H:%M} UTC" if is_lifted else "–"

    @admin.action(description="Lift for an hour", permissions=["operate"])
    def lift(self, request: HttpRequest, queryset: QuerySet[BandwidthLimit]) -> None:
        lift = partial(_lift, seconds=bandwidth_limits.LIFT_SECONDS_DEFAULT)
        apply_to_selected(request, queryset, lift, "lifted for an hour")

    @admin.action(description="Apply the limit again now", permissions=["operate"])
    def bring_back(self, request: HttpRequest, queryset: QuerySet[BandwidthLimit]) -> None:
        apply_to_selected(request, queryset, partial(_lift, seconds=0), "applied again")

    def warnings_about(self, row: BandwidthLimit) -> list[str]:
        if reason := _why_no_traffic(row):
            return [reason]
        if not row.bytes_per_second and not any(
            w.bytes_per_second for w in row.to_limit().schedule
        ):
            return ["It limits nothing: it has no rate at any hour."]
        if clock.now() < row.to_limit().lifted_until:
            return [f"It is lifted until {self.lifted(row)}."]
        return []

    def save_model(self, request: HttpRequest, obj: Any, form: Any, change: bool) -> None:  # noqa: FBT001
        saved = bandwidth_limits.save_limit(
            scope=obj.scope,
            name=obj.name,
            bytes_per_second=obj.bytes_per_second,
            schedule=obj.schedule or [],
            author=request.user.get_username(),
        )
        self.adopt(obj, saved)

    def delete_model(self, request: HttpRequest, obj: Any) -> None:
        bandwidth_limits.delete_limit(limit=obj, author=request.user.get_username())
        self.log_deleted(request, obj)


def _why_no_traffic(limit: BandwidthLimit) -> str:
    """Return why this region sends no objects that a limit applies to; "" if it may."""
    rules = BucketReplicationConfig.in_effect.filter(is_enabled=True)
    if limit.scope == LimitScope.BUCKET:
        rules = rules.filter(bucket=limit.name)
        if not rules.exists():
            return f"No rule copies {limit.name} to another region, and clients are not limited."
    elif limit.scope == LimitScope.REGION:
        rules = rules.filter(region__name=limit.name)
        if not rules.exists():
            return f"No rule copies to {limit.name}, and what comes from there is not limited."
    standby_copies = Bucket.objects.filter(
        name=OuterRef("bucket"), state__in=SERVED_STATES, writes_held_for=OuterRef("region__name")
    )
    main = rules.values_list("region__name", flat=True).first()
    if main and not rules.filter(~Exists(standby_copies)).exists():
        return f"This standby only receives, and that is not limited. Set the limit in {main} too."
    return ""


def _lift(limit: BandwidthLimit, *, seconds: float, author: str) -> None:
    bandwidth_limits.lift_limit(scope=limit.scope, name=limit.name, seconds=seconds, author=author)
