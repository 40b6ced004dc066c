"""What a rule would do, shown beside its form while it is written."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse
from django.template.loader import render_to_string
from django.urls import URLPattern, path
from django.views.decorators.http import require_POST

from replication.core.rules import OPTION_NAMES, Left, Rule
from replication.log.errors import ControlError
from replication.models import BucketReplicationConfig, ReplicationRegion
from replication.regions import region_writes
from replication.regions.admin.filter_field import (
    JSON_TEMPLATE,
    LINES_TEMPLATE,
    FilterWidget,
    shown,
)
from replication.regions.core.rule_wording import SINCE
from replication.regions.insight.draft import look_at, parse_tags
from rs3gw.common import clock, hlc
from rs3gw.common.admin import AdminMixin
from rs3gw.common.pages import respond

# The form asks at every pause in typing, so the limit is lower than for REST.
SECONDS_MAX = 0.7
KEY_CHARS_MAX = 1024
NEW_NAME = "new-rule"


class PreviewedRules(AdminMixin):
    """Adds the preview to the admin of rules."""

    def get_urls(self) -> list[URLPattern]:
        view: Callable[..., HttpResponse] = require_POST(self.preview_view)
        name = "replication_bucketreplicationconfig_preview"
        return [path("preview/", self.admin_site.admin_view(view), name=name), *super().get_urls()]

    def preview_view(self, request: HttpRequest) -> HttpResponse:
        """Return what the form's rule would do; nothing is saved."""
        stored = self.get_object(request, request.GET.get("rule") or "0")
        if not self.has_view_permission(request, stored):
            raise PermissionDenied
        context = {"title": "What the rule would do", **self._look(request, stored)}
        if "HX-Request" not in request.headers:
            return respond(request, "replication/rule_preview.html", context)
        parts = [
            render_to_string("replication/_rule_preview.html", context),
            render_to_string("replication/_rule_details.html", {**context, "is_apart": True}),
            _other_form(request),
        ]
        return HttpResponse("".join(parts))

    def get_changeform_initial_data(self, request: HttpRequest) -> dict[str, Any]:
        """Choose the region of a new rule where there is only one."""
        regions = list(ReplicationRegion.objects.values_list("pk", flat=True)[:2])
        only: dict[str, Any] = {"region": regions[0]} if len(regions) == 1 else {}
        return {**only, **super().get_changeform_initial_data(request)}

    def _look(self, request: HttpRequest, stored: BucketReplicationConfig | None) -> dict[str, Any]:
        try:
            if stored is not None and not self.has_change_permission(request, stored):
                # A read-only user has no form.
                rule = stored.to_rule()
            else:
                rule = self._asked(request, stored)
            draft = look_at(
                rule,
                key=request.POST.get("try-key", "").replace("\0", "")[:KEY_CHARS_MAX],
                tags=parse_tags(request.POST.get("try-tags", "")),
                seconds_max=SECONDS_MAX,
            )
        except _Unfinished as error:
            return {"missing": error.fields}
        except ControlError as error:
            return {"missing": [("", [error.message])]}
        unsaid = () if draft.calls.s3 is None else draft.calls.s3.unsaid
        return {"draft": draft, "unsaid": [label_of(name) for name in unsaid]}

    def _asked(self, request: HttpRequest, stored: BucketReplicationConfig | None) -> Rule:
        """Return the rule that the form asks for.

        Raises:
            _Unfinished: A field is missing or invalid.
            ControlError: The rule cannot work.
        """
        data = request.POST.copy()
        data["name"] = data.get("name") or NEW_NAME
        # The preview lists the copies that would no longer match; it needs no decision.
        data["left"] = data.get("left") or Left.KEEP.value
        form = self.get_form(request, stored, change=stored is not None)(data, instance=stored)
        # The name is validated when the rule is saved.
        errors = {name: found for name, found in form.errors.items() if name != "name"}
        if errors:
            raise _Unfinished([(_label(form, name), found) for name, found in errors.items()])
        return _rule_of(form)


class _Unfinished(Exception):
    """A form is not filled yet; `fields` are labels, each with what is wrong."""

    def __init__(self, fields: list[tuple[str, Any]]) -> None:
        super().__init__()
        self.fields = fields


def _label(form: Any, name: str) -> str:
    field = form.fields.get(name)
    return "" if field is None else str(field.label or name.replace("_", " ")).capitalize()


def label_of(name: str) -> str:
    """Return what the form calls an option of a rule."""
    if name == SINCE:
        return "only new objects since"
    field: Any = BucketReplicationConfig._meta.get_field(name)
    return str(field.verbose_name)


def _rule_of(form: Any) -> Rule:
    """Return the rule that a form asks for.

    Raises:
        ControlError: It cannot work.
    """
    row = form.instance
    known = row.to_rule()
    options: Any = {name: getattr(known, name) for name in OPTION_NAMES}
    rule = region_writes.rule_of(
        name=row.name or NEW_NAME, bucket=row.bucket, region=row.region, **options
    )
    if form.cleaned_data.get("copies_existing"):
        return rule
    return replace(rule, since_hlc=row.since_hlc or hlc.pack(clock.now_ms()))


def _other_form(request: HttpRequest) -> str:
    """Render the filter's inactive editor with the value of the active one."""
    widget = FilterWidget()
    if widget.value_omitted_from_data(request.POST, request.FILES, "filter"):
        return ""
    value = widget.value_from_datadict(request.POST, request.FILES, "filter")
    context = {"name": "filter", "id": "id_filter", "is_apart": True, **shown(value)}
    is_by_lines = isinstance(value, dict)
    if not is_by_lines and not context["is_readable"]:
        return ""
    return render_to_string(JSON_TEMPLATE if is_by_lines else LINES_TEMPLATE, context)
