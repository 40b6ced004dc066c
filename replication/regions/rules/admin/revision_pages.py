"""The revisions of a rule in the admin, and conflicts between concurrent edits."""

from collections.abc import Mapping
from typing import Any

from django.contrib import messages
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.urls import URLPattern, path
from django.views.decorators.http import require_POST

from replication.core.rules import OnDeselect
from replication.log.errors import ObjectsLeave
from replication.log.sending import stopped_lanes
from replication.models import BucketReplicationConfig
from replication.regions.rules import effect_lookup, rule_revisions
from replication.regions.rules.admin.preview_panel import option_label
from replication.regions.rules.core.rule_wording import SINCE, Change, format_option, option_changes
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web.admin import AdminMixin
from rs3gw.common.web.pages import respond
from rs3gw.common.web.results import show_result

_NAME = "replication_bucketreplicationconfig"


class RuleHistoryMixin(AdminMixin):
    """Adds the history of a rule, and the comparison of both sides when two people edit it."""

    def get_urls(self) -> list[URLPattern]:
        view = self.admin_site.admin_view(require_POST(self.restore_view))
        return [path("<str:rule_id>/restore/", view, name=f"{_NAME}_restore"), *super().get_urls()]

    def history_view(
        self, request: HttpRequest, object_id: str, extra_context: Any = None
    ) -> HttpResponse:
        """Show what each change of the rule was, the newest first."""
        rule = self.get_object(request, object_id)
        if rule is None:
            return redirect(f"admin:{_NAME}_changelist")
        if not self.has_view_permission(request, rule):
            raise PermissionDenied
        revisions = [
            (revision, [_change_row(change) for change in revision.changes])
            for revision in rule_revisions.rule_revisions(rule)
        ]
        context = {
            "title": f"History of {rule.name}",
            "rule": rule,
            "revisions": revisions,
            "can_restore": self.has_change_permission(request, rule),
        }
        return respond(request, "replication/rule_history.html", context)

    def restore_view(self, request: HttpRequest, rule_id: str) -> HttpResponse:
        rule = self.get_object(request, rule_id)
        if rule is None or not self.has_change_permission(request, rule):
            raise PermissionDenied
        revision, left = request.POST.get("revision", ""), request.POST.get("left", "")
        try:
            restored = rule_revisions.restore_rule(
                rule,
                revision,
                left=OnDeselect(left) if left in set(OnDeselect) else None,
                author=request.user.get_username(),
            )
            warnings = effect_lookup.effect(restored.to_rule()).warnings()
            warnings += stopped_lanes.reasons_for_rules(restored.region.name)
            show_result(request, f"Restored an earlier revision of {rule.name}.", warnings)
        except ObjectsLeave:
            context = {"title": "What happens to the copies?", "rule": rule, "revision": revision}
            return respond(request, "replication/rule_restore.html", context)
        except Rs3gwError as error:
            messages.error(request, error.message)
        return redirect(f"admin:{_NAME}_history", rule_id)

    def refuse_stale(self, request: HttpRequest, row: BucketReplicationConfig) -> None:
        """Raise `StaleRule` if somebody else saved the rule; the form then shows both sides."""
        try:
            rule_revisions.require_current_etag(row.name, request.POST.get("seen", ""))
        except rule_revisions.StaleRule as error:
            request.both_sides = _edit_conflict_context(error, rule_revisions.options_from_row(row))  # type: ignore[attr-defined]
            raise

    def render_change_form(
        self, request: HttpRequest, context: dict[str, Any], *args: Any, **kwargs: Any
    ) -> HttpResponse:
        """Put the ETag of the revision that the user sees into the form."""
        both_sides = getattr(request, "both_sides", None)
        row = context.get("original")
        seen = "" if both_sides else request.POST.get("seen", "")
        if row is not None and not seen:
            stored = BucketReplicationConfig.objects.select_related("region").get(pk=row.pk)
            seen = rule_revisions.etag_of_rule(stored)
        context.update(seen=seen, both_sides=both_sides)
        return super().render_change_form(request, context, *args, **kwargs)


def _change_row(change: Change) -> dict[str, str]:
    return {
        "label": option_label(change.name),
        "before": format_option(change.name, change.before),
        "after": format_option(change.name, change.after),
    }


def _edit_conflict_context(
    error: rule_revisions.StaleRule, yours: Mapping[str, Any]
) -> dict[str, Any]:
    seen = error.seen or {}
    rows = [
        {
            "label": option_label(change.name),
            "seen": format_option(change.name, seen[change.name]) if seen else "not known",
            "stored": format_option(change.name, change.before),
            "yours": format_option(change.name, change.after),
        }
        for change in option_changes(error.stored, yours)
        # The moment itself is set when the rule is saved.
        if change.name != SINCE or bool(change.before) != bool(change.after)
    ]
    return {"last": error.last, "rows": rows}
