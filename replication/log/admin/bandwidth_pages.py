"""Serves the admin pages that list, add, change and delete bandwidth limits.

A limit caps the bytes per second that replication sends to other regions. Limits are replicated to
all nodes, so changes go through `bandwidth_limits` and never save the model directly. The list also
shows the limits that are set in replication rules, and the current rates of all nodes.
"""

from typing import Any

from django import forms
from django.contrib import admin
from django.core.exceptions import PermissionDenied
from django.core.paginator import Paginator
from django.db.models import Exists, OuterRef
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.urls import URLPattern, path
from django.views.decorators.http import require_POST

from replication.log.admin import bandwidth_rows
from replication.log.admin.per_node_field import PerNodeField
from replication.log.admin.schedule_field import ScheduleField
from replication.log.sending import limit_overview
from replication.log.writes import bandwidth_limits
from replication.models import BandwidthLimit, BucketReplicationConfig, LimitScope
from rs3gw.common import clock
from rs3gw.common.web.admin import ServiceModelAdmin
from rs3gw.common.web.form_fields import RateField
from rs3gw.common.web.pages import errors_as_messages, respond
from rs3gw.common.web.results import show_result
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES


class LimitForm(forms.ModelForm):  # type: ignore[type-arg]
    """The form that adds or changes a limit."""

    bytes_per_second = RateField(
        label="Limit",
        required=False,
        help_text="Such as 10 MB/s or 100 Mbit/s. It applies outside the hours below.",
    )
    per_node = PerNodeField()
    schedule = ScheduleField()

    class Meta:
        model = BandwidthLimit
        fields = ["scope", "name", "bytes_per_second", "per_node", "schedule"]
        labels = {"scope": "Applies to", "name": "Region or bucket"}
        help_texts = {"name": "Leave it empty for a limit to all regions."}

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        if "scope" in self.fields:
            # A rule's own limit is set in the rule.
            choices = [choice for choice in LimitScope.choices if choice[0] != LimitScope.RULE]
            self.fields["scope"].choices = choices  # type: ignore[attr-defined]

    def clean_bytes_per_second(self) -> int:
        """Return the rate, or 0 (no limit) if the field was left empty."""
        return self.cleaned_data["bytes_per_second"] or 0

    def clean_per_node(self) -> bool:
        """Return whether the limit is for each node. A missing field keeps the stored choice."""
        chosen = self.cleaned_data["per_node"]
        return bool(self.instance.per_node if chosen is None else chosen)


@admin.register(BandwidthLimit)
class BandwidthLimitAdmin(ServiceModelAdmin):
    list_title = "Bandwidth"
    form = LimitForm

    def get_urls(self) -> list[URLPattern]:
        view = self.admin_site.admin_view(require_POST(self.share_view))
        return [path("share/", view, name="replication_bandwidthlimit_share"), *super().get_urls()]

    def changelist_view(
        self, request: HttpRequest, extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """List every limit, those of rules too, with the rates of the whole region."""
        if not self.has_view_or_change_permission(request):
            raise PermissionDenied
        overview = limit_overview.read()
        rows: Any = Paginator(overview.limits, self.list_per_page).get_page(request.GET.get("page"))
        rows.object_list = [bandwidth_rows.describe(request, one) for one in rows.object_list]
        context = {"title": "Bandwidth", "rows": rows, "warnings": overview.warnings}
        return respond(request, "replication/bandwidth.html", context, live=["bandwidth_limits"])

    def share_view(self, request: HttpRequest) -> HttpResponse:
        """Handle the button that turns a limit for each node into a limit that the nodes share."""
        scope, _, name = request.POST.get("limit", "").partition("/")
        if not request.user.has_perm(bandwidth_rows.permission_to_convert(scope)):
            raise PermissionDenied
        with errors_as_messages(request):
            bandwidth_limits.share_limit(scope=scope, name=name, author=request.user.get_username())
            show_result(request, "The nodes now share the limit.", [])
        return redirect("admin:replication_bandwidthlimit_changelist")

    def get_readonly_fields(self, request: HttpRequest, obj: Any = None) -> list[str]:
        return ["applies_to"] if obj else []

    def get_fields(self, request: HttpRequest, obj: Any = None) -> Any:
        subject = ["applies_to"] if obj else ["scope", "name"]
        return [*subject, "bytes_per_second", "per_node", "schedule"]

    @admin.display(description="Applies to")
    def applies_to(self, limit: BandwidthLimit) -> str:
        return limit.title

    def warnings_about(self, row: BandwidthLimit) -> list[str]:
        """Return warnings for a saved limit that has no effect."""
        if reason := _why_no_traffic(row):
            return [reason]
        if not row.bytes_per_second and not any(
            w.bytes_per_second for w in row.to_limit().schedule
        ):
            return ["It limits nothing: it has no rate at any hour."]
        if clock.now() < row.to_limit().lifted_until:
            return [f"It is lifted until {row.lifted_until:%Y-%m-%d %H:%M} UTC."]
        return []

    def save_model(self, request: HttpRequest, obj: Any, form: Any, change: bool) -> None:  # noqa: FBT001
        saved = bandwidth_limits.save_limit(
            scope=obj.scope,
            name=obj.name,
            bytes_per_second=obj.bytes_per_second,
            schedule=obj.schedule or [],
            per_node=obj.per_node,
            author=request.user.get_username(),
        )
        self.adopt(obj, saved)

    def delete_model(self, request: HttpRequest, obj: Any) -> None:
        bandwidth_limits.delete_limit(limit=obj, author=request.user.get_username())
        self.log_deleted(request, obj)


def _why_no_traffic(limit: BandwidthLimit) -> str:
    """Return a warning if this region sends nothing that the limit applies to; otherwise "".

    That is also the case on a standby, the region of a mirror that only receives.
    """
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
