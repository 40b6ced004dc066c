"""The preview of a rule, shown beside its form while it is edited."""

from dataclasses import replace
from functools import partial
from typing import Any

from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse
from django.template.loader import render_to_string
from django.urls import URLPattern, path
from django.utils.text import capfirst
from django.views.decorators.http import require_POST

from replication.core.rules import OnDeselect, Rule
from replication.log.errors import ControlError
from replication.models import BucketReplicationConfig, ReplicationRegion
from replication.regions.rules import effect_lookup, mirror_exit
from replication.regions.rules.admin import mirror_offer
from replication.regions.rules.admin.copy_choices import CopyChoices
from replication.regions.rules.admin.filter_field import FilterWidget, editors_context
from replication.regions.rules.core.filter_conditions import Conditions
from replication.regions.rules.core.rule_effects import Cause
from replication.regions.rules.core.rule_wording import SINCE
from replication.regions.rules.rule_draft import parse_tags, preview_draft
from rs3gw.common import clock, hlc
from rs3gw.common.web.admin import AdminMixin
from rs3gw.common.web.pages import respond

# The form sends a request at every pause in typing, so the limit is lower than for REST.
# A changed rule takes it twice.
SECONDS_MAX = 0.35
KEY_CHARS_MAX = 1024
NEW_NAME = "new-rule"


class RulePreviewMixin(AdminMixin):
    """Adds the preview to the admin of rules."""

    def get_urls(self) -> list[URLPattern]:
        view = self.admin_site.admin_view(require_POST(self.preview_view))
        name = "replication_bucketreplicationconfig_preview"
        return [path("preview/", view, name=name), *super().get_urls()]

    def preview_view(self, request: HttpRequest) -> HttpResponse:
        """Return the preview of the form's rule; nothing is saved."""
        stored = self.get_object(request, request.GET.get("rule") or "0")
        if not self.has_view_permission(request, stored):
            raise PermissionDenied
        if "offer" in request.GET:
            chosen = request.POST.get("bucket"), request.POST.get("region")
            offer = mirror_offer.offer_context(request, *chosen)
            return HttpResponse(render_to_string("replication/_mirror_offer.html", offer))
        context: dict[str, Any] = {"title": "What the rule would do"}
        try:
            context |= self._preview(request, stored)
        except ControlError as error:
            context["missing"] = [("", [error.message])]
        if "HX-Request" not in request.headers:
            return respond(request, "replication/rule_preview.html", context)
        context["may_choose"] = "draft" in context and self.has_change_permission(request, stored)
        parts = [
            render_to_string("replication/_rule_preview.html", context),
            render_to_string("replication/_rule_details.html", {**context, "is_apart": True}),
            _render_inactive_editor(request),
        ]
        if context["may_choose"]:
            shown = CopyChoices.from_form(request.POST)
            parts.append(shown.render_update(context["draft"].preview))
        return HttpResponse("".join(parts))

    def render_change_form(
        self, request: HttpRequest, context: dict[str, Any], *args: Any, **kwargs: Any
    ) -> HttpResponse:
        """Add what keeps the saved rule from working, and the offer to leave a mirror."""
        saved = self.get_object(request, context.get("object_id") or "0")
        if saved is not None:
            effect = effect_lookup.effect(saved.to_rule())
            # The offer explains a mirror.
            context["shortfalls"] = [] if effect.has(Cause.MIRROR) else effect.warnings()
        form = context["adminform"].form
        values = form.data if form.is_bound else form.initial
        chosen = values.get("bucket"), values.get("region")
        if saved is not None and not form.is_bound:
            chosen = saved.bucket, saved.region_id
        context.update(mirror_offer.offer_context(request, *chosen))
        context["choices"] = CopyChoices.from_form(request.POST)
        return super().render_change_form(request, context, *args, **kwargs)

    def get_changeform_initial_data(self, request: HttpRequest) -> dict[str, Any]:
        """Choose the region that `?region=` names for a new rule, or else the only region."""
        initial: dict[str, Any] = super().get_changeform_initial_data(request)
        regions = ReplicationRegion.objects.all()
        if name := initial.pop("region", ""):
            regions = regions.filter(name=name)
        if len(found := regions[:2]) == 1:
            initial["region"] = found[0].pk
        return initial

    def _preview(
        self, request: HttpRequest, stored: BucketReplicationConfig | None
    ) -> dict[str, Any]:
        """Return the preview of the posted rule, or the errors of its form."""
        if stored is not None and not self.has_change_permission(request, stored):
            # A read-only user has no form.
            rule, leave_mirror = stored.to_rule(), False
        else:
            data = request.POST.copy()
            if not data.get("bucket") or not data.get("region"):
                return {"is_blank": True}
            # The preview lists the copies that would no longer match; it needs no decision.
            data["left"] = data.get("left") or OnDeselect.KEEP.value
            form = self.get_form(request, stored, change=stored is not None)(data, instance=stored)
            # The name is validated when the rule is saved.
            if invalid := [name for name in form.errors if name != "name"]:
                return {
                    "missing": [(_field_label(form, name), form.errors[name]) for name in invalid]
                }
            leave_mirror = mirror_offer.is_accepted(request, form.instance)
            rule = _rule_from_form(form, leave_mirror=leave_mirror)
        shown, started_at = CopyChoices.from_form(request.POST), clock.monotonic()
        make_draft = partial(
            preview_draft,
            rule,
            key=request.POST.get("try-key", "").replace("\0", "")[:KEY_CHARS_MAX],
            tags=parse_tags(request.POST.get("try-tags", "")),
            leave_mirror=leave_mirror,
            choices=shown.fields(),
        )
        draft = make_draft(seconds_max=SECONDS_MAX)
        if draft.preview.earlier_deletes and clock.monotonic() - started_at > SECONDS_MAX:
            # The count may be cut short, and saving refuses a number that is too low.
            draft = make_draft()
        not_in_s3 = draft.calls.s3.unsaid
        return {
            "draft": draft,
            "choices": shown.after(draft.preview),
            "is_new": stored is None,
            "not_in_s3": [option_label(name) for name in not_in_s3],
        }


def _field_label(form: Any, name: str) -> str:
    field = form.fields.get(name)
    return "" if field is None else capfirst(str(field.label or name.replace("_", " ")))


def option_label(name: str) -> str:
    """Return the form's label for an option of a rule."""
    if name == SINCE:
        return "only new objects since"
    field: Any = BucketReplicationConfig._meta.get_field(name)
    return str(field.verbose_name)


def _rule_from_form(form: Any, *, leave_mirror: bool) -> Rule:
    """Return the rule that a form describes, or raise `ControlError`."""
    row = form.instance
    rule = mirror_exit.validate_rule(
        leave_mirror=leave_mirror,
        name=row.name or NEW_NAME,
        bucket=row.bucket,
        region=row.region,
        **row.to_rule().options(),
    )
    if form.cleaned_data.get("copies_existing"):
        return rule
    return replace(rule, since_hlc=row.since_hlc or hlc.pack(clock.now_ms()))


def _render_inactive_editor(request: HttpRequest) -> str:
    """Render the filter's inactive editor with the value of the active one."""
    widget = FilterWidget()
    if widget.value_omitted_from_data(request.POST, request.FILES, "filter"):
        return ""
    value = widget.value_from_datadict(request.POST, request.FILES, "filter")
    context = {"name": "filter", "id": "id_filter", "is_apart": True, **editors_context(value)}
    if isinstance(value, Conditions):
        return render_to_string("replication/_filter_json.html", context)
    if context["is_readable"]:
        return render_to_string("replication/_filter_lines.html", context)
    return ""
