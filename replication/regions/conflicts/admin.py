"""Serves the admin's list of conflicts, and the page on which a person decides a conflict.

A conflict is two or more writes of one key, none of which knew of the others. All are kept, and the
bucket's strategy chooses the one that readers see. A conflict is standing until a later write or a
decision replaces its writes. A person can decide for one write, keep both under different keys,
undo a decision, or dismiss the record. A write is named `actor.seq`, by its writer and its sequence
number.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from django import forms
from django.contrib import admin, messages
from django.core.exceptions import PermissionDenied
from django.db.models import Q, QuerySet
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import URLPattern, path, reverse
from django.utils.safestring import SafeString
from django.views.decorators.http import require_POST

from replication.log.errors import ControlError
from replication.log.visibility import latest_changes
from replication.log.writes.quorum_reads import local_versions
from replication.regions.conflicts import dismissals, resolving
from replication.regions.tracing.core.trace_summary import summarise
from replication.regions.tracing.key_trace import TraceQuery, trace
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.units import format_bytes, format_duration
from rs3gw.common.web import row_ids
from rs3gw.common.web.admin import (
    ReadOnlyModelAdmin,
    badge,
    state_badge,
    titled_filter,
    truncated_cell,
)
from rs3gw.common.web.limited_filters import LimitedRelatedFilter
from rs3gw.common.web.pages import respond
from rs3gw.common.web.results import passed_over, show_result
from rs3gw.storage.models import ConflictRecord, ConflictState

TONES = {ConflictState.OPEN: "warn", ConflictState.AUTO: "off", ConflictState.RESOLVED: "ok"}
# The value of the form field `write` that keeps both writes, one of them under another key.
BOTH = "both"
# For each strategy, a description of the version that it lets readers see.
STRATEGIES = {
    "last_write_wins": "the latest write",
    "first_write_wins": "the earliest write",
    "vector_clock_merge": "the latest write, with the metadata and tags of all",
    "custom": "what the bucket's own rule prefers",
}


def _format_pairs(values: Mapping[str, str]) -> str:
    return ", ".join(f"{name}={value}" for name, value in sorted(values.items()))


# The compared properties: label, name in `describe_value`, and formatter.
COMPARED_FIELDS: tuple[tuple[str, str, Callable[[Any], str]], ...] = (
    ("Size", "size_bytes", format_bytes),
    ("ETag", "etag", str),
    ("Type", "content_type", str),
    ("Metadata", "metadata", _format_pairs),
    ("Tags", "tags", _format_pairs),
)


def writes_side_by_side(record: ConflictRecord) -> list[dict[str, Any]]:
    """Return a conflict's writes for the template, the earliest first.

    Each write gets a `label` (its region or node), `is_kept` and `facts`: its properties, with a
    flag for those in which the writes differ.
    """
    writes = [resolving.describe_value(record, value) for value in record.values.all()]
    kept = resolving.kept_write(record)
    regions = {write["region"] for write in writes}
    origin = "region" if len(regions) == len(writes) else "node"
    arrived = [write for write in writes if write["is_here"]]
    for number, write in enumerate(writes, 1):
        write["label"] = write[origin] or f"write {number}"
        write["is_kept"] = write["write"] == kept
        write["facts"] = [
            {
                "label": label,
                "text": show(write[name]) or "none",
                "differs": any(other[name] != write[name] for other in arrived),
            }
            for label, name, show in COMPARED_FIELDS
            if any(other[name] for other in arrived)
        ]
    return writes


def heading(writes: Sequence[Mapping[str, Any]]) -> str:
    """Return the page's title, which says who wrote the object and how far apart."""
    if len(writes) < 2:
        return "Concurrent writes of one object"
    first, last = writes[0], writes[-1]
    seconds = (last["written_at"] - first["written_at"]).total_seconds()
    who = f"{first['label']} and {last['label']}" if len(writes) == 2 else f"{len(writes)} writers"
    when = f"{format_duration(seconds)} apart" if seconds > 0 else "at the same time"
    return f"{who} wrote this object {when}"


def undo_write_name(record: ConflictRecord) -> str:
    """Return the name of the write that has undone a conflict's decision, or "" if none has."""
    if (
        record.state != ConflictState.RESOLVED
        or not record.settled_order
        or resolving.can_undo(record)
    ):
        return ""
    now = next((e for e in local_versions(record.bucket, record.key) if e.is_latest), None)
    is_back = resolving.kept_write(record) == resolving.winning_write(record)
    return f"{now.actor}.{now.seq}" if now is not None and is_back else ""


def served_versions(record: ConflictRecord) -> list[dict[str, str]]:
    """Return the version that each node and region serves now, labelled by write."""
    try:
        summary = summarise(trace(TraceQuery(bucket=record.bucket.name, key=record.key)))
    except Rs3gwError as error:
        return [{"name": record.bucket.name, "text": error.message, "tone": "bad"}]
    labels = {
        side["write"]: f"The version of {side['label']}" for side in writes_side_by_side(record)
    }
    if record.settled_order:
        _, actor, seq = record.settled_order
        labels[f"{actor}.{seq}"] = "What was decided" if record.settled_by else "The later write"
    if undoing := undo_write_name(record):
        labels[undoing] = f"{labels[resolving.winning_write(record)]} (decision undone)"
    rows = []
    for place in (*summary.nodes, *summary.regions):
        text, tone = place.state, place.tone
        if place.served is not None:
            name = "{}.{}".format(*place.served.dot)
            text = labels.get(name, "Another write")
            tone = "ok" if place.has_newest else "warn"
        rows.append({"name": place.name, "text": text, "tone": tone})
    return rows


class KeepForm(forms.Form):
    """The form with which a person decides a conflict.

    Attributes:
        standing: Whether the conflict was standing when the page was shown, to detect a race.
        write: The name of the write to keep, or `BOTH`.
        others_to: With `BOTH`, the key under which the other write is kept.
        similar: Whether to decide the other conflicts under the prefix `scope` in the same way.
    """

    standing = forms.CharField(max_length=5, required=False)
    write = forms.CharField(max_length=64)
    others_to = forms.CharField(max_length=1024, strip=False, required=False)
    similar = forms.BooleanField(required=False)
    scope = forms.CharField(max_length=1024, strip=False, required=False)


@admin.register(ConflictRecord)
class ConflictRecordAdmin(ReadOnlyModelAdmin):
    list_display = ["short_key", "bucket", "status", "chosen", "detected_at", "settled_by"]
    list_display_links = ["short_key"]
    list_filter = [
        "state",
        titled_filter("is_standing", "Still current"),
        "strategy",
        ("bucket", LimitedRelatedFilter),
    ]
    list_select_related = ["bucket"]
    search_fields = ["key", "=bucket__name"]
    search_help_text = "Search by key or exact bucket name"
    ordering = ["-pk"]
    actions = ["keep_shown"]

    def get_queryset(self, request: HttpRequest) -> QuerySet[ConflictRecord]:
        return super().get_queryset(request).prefetch_related("values")

    def has_decide_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("storage.change_conflictrecord")

    def get_urls(self) -> list[URLPattern]:
        wrap = self.admin_site.admin_view
        return [
            path("<str:row_id>/keep/", wrap(require_POST(self.keep)), name="conflict-keep"),
            path("<str:row_id>/undo/", wrap(require_POST(self.undo)), name="conflict-undo"),
            path(
                "<str:row_id>/dismiss/", wrap(require_POST(self.dismiss)), name="conflict-dismiss"
            ),
            path("<str:row_id>/served/", wrap(self.served), name="conflict-served"),
            *super().get_urls(),
        ]

    @admin.display(description="Key", ordering="key")
    def short_key(self, record: ConflictRecord) -> SafeString | str:
        return truncated_cell(record.key, 120)

    @admin.display(description="State", ordering="state")
    def status(self, record: ConflictRecord) -> SafeString:
        if undo_write_name(record):
            return badge("Decision undone", "off")
        return state_badge(record, "state", TONES)

    @admin.display(description="Readers see", ordering="strategy")
    def chosen(self, record: ConflictRecord) -> str:
        if not record.is_standing:
            sides = writes_side_by_side(record) if record.settled_by else []
            if kept := next((side for side in sides if side["is_kept"]), None):
                return f"the {'delete' if kept['is_delete'] else 'version'} of {kept['label']}"
            return "what was decided" if resolving.can_undo(record) else "a later change"
        if resolving.has_expiry(record):
            return "a client's write, not the expiry"
        return STRATEGIES.get(record.strategy, record.strategy)

    def change_view(
        self,
        request: HttpRequest,
        object_id: str,
        form_url: str = "",
        extra_context: dict[str, Any] | None = None,
    ) -> HttpResponse:
        """Show the writes side by side, what differs, and the decision."""
        record = self._record(request, object_id)
        # Another node may just have taken the decision.
        latest_changes.fetch_key(record.bucket.name, record.key, is_read=False)
        record = self._record(request, object_id)
        writes = writes_side_by_side(record)
        context: dict[str, Any] = {
            "title": heading(writes),
            "record": record,
            "strategy": self.chosen(record),
            "tone": TONES[ConflictState(record.state)],
            "sides": writes,
            "kept": next((side for side in writes if side["is_kept"]), None),
            "may_decide": self.has_decide_permission(request),
            "can_undo": resolving.can_undo(record),
            "is_undone": bool(undo_write_name(record)),
            "both": BOTH,
        }
        if context["may_decide"] and record.is_standing:
            loser = next((side for side in writes if not side["is_shown"]), writes[0])
            context |= {
                "loser": loser,
                "free_key": resolving.unused_key(record.bucket, record.key, loser["label"]),
                "similar": list(resolving.count_conflicts_by_prefix(record).items()),
            }
        may_read = request.user.has_perm("storage.change_objectversion")
        context["may_read"] = may_read
        if may_read and "text" in request.GET and len(writes) == 2:
            values = list(record.values.select_related("record"))
            context["texts"] = resolving.compare_texts(values[0], values[1])
        return respond(request, "replication/conflict.html", context)

    def _record(self, request: HttpRequest, row_id: str) -> ConflictRecord:
        """Check the permission to view, and return the conflict with this ID or raise 404."""
        if not self.has_view_permission(request):
            raise PermissionDenied
        rows = ConflictRecord.objects.select_related("bucket").prefetch_related("values__record")
        record = row_ids.find(rows, row_id, is_change=request.method == "POST")
        if record is None:
            raise Http404
        return record

    def served(self, request: HttpRequest, row_id: str) -> HttpResponse:
        """Show what every node and region serves now; the page loads this part afterwards."""
        context = {"places": served_versions(self._record(request, row_id))}
        return respond(request, "replication/served.html", context)

    def keep(self, request: HttpRequest, row_id: str) -> HttpResponse:
        """Decide one conflict, and others like it if the form asks for that."""
        return self._act(request, row_id, self._keep)

    def undo(self, request: HttpRequest, row_id: str) -> HttpResponse:
        """Undo the decision of a conflict."""
        return self._act(request, row_id, self._undo)

    def dismiss(self, request: HttpRequest, row_id: str) -> HttpResponse:
        """Close a conflict's record without changing the key."""
        return self._act(request, row_id, self._dismiss)

    def _act(self, request: HttpRequest, row_id: str, action: Callable[..., None]) -> HttpResponse:
        """Check the permission to decide, run an action on a conflict, and return to its page."""
        if not self.has_decide_permission(request):
            raise PermissionDenied
        record = self._record(request, row_id)
        try:
            action(request, record)
        except Rs3gwError as error:
            messages.error(request, error.message)
        return HttpResponseRedirect(
            reverse("admin:storage_conflictrecord_change", args=[row_ids.id_of(record)])
        )

    def _dismiss(self, request: HttpRequest, record: ConflictRecord) -> None:
        dismissals.dismiss(record, author=request.user.get_username())
        messages.success(request, "Closed. The key stays as it is.")

    def _undo(self, request: HttpRequest, record: ConflictRecord) -> None:
        resolving.undo_decision(record=record, author=request.user.get_username())
        messages.success(request, "Readers now get the version that they got before the decision.")

    def _keep(self, request: HttpRequest, record: ConflictRecord) -> None:
        """Carry out the decision in a posted `KeepForm`, also for similar conflicts if asked."""
        form, author = KeepForm(request.POST), request.user.get_username()
        if not form.is_valid():
            raise ControlError("Choose one of the versions; a key has 1 to 1024 bytes.")
        data = form.cleaned_data
        if data["standing"] != str(record.is_standing):
            raise ControlError("Someone decided this conflict in the meantime. Check it again.")
        is_both = data["write"] == BOTH
        write = resolving.winning_write(record) if is_both else data["write"]
        others_to = data["others_to"] if is_both else ""
        if is_both and not others_to:
            raise ControlError("Enter the key under which to keep the other version.")
        rule = resolving.preference_for_choice(record, write) if data["similar"] else ""
        value = resolving.find_conflict_value(record, write)
        resolving.resolve_with_value(record=record, value=value, others_to=others_to, author=author)
        messages.success(request, "Decided. Every node will serve this version.")
        if not rule:
            return
        result = resolving.resolve_conflicts(
            bucket=record.bucket,
            prefix=data["scope"],
            rule=rule,
            limit=resolving.BULK_CONFLICTS_MAX,
            includes_decided=True,
            keeps_others=is_both,
            author=author,
        )
        more = (
            " More conflicts remain: decide another one in the same way." if result.has_more else ""
        )
        messages.success(request, f"{result.done:,} more decided by the rule “{rule}”.{more}")
        for key, reason in result.failed[:5]:
            messages.error(request, f"{key}: {reason}")

    @admin.action(description="Keep what readers see", permissions=["decide"])
    def keep_shown(self, request: HttpRequest, queryset: QuerySet[ConflictRecord]) -> None:
        """Settle each selected conflict in favour of the version that readers already see."""
        done, selected = 0, queryset.count()
        for record in queryset.filter(Q(is_standing=True) | Q(state=ConflictState.OPEN)):
            try:
                resolving.keep_shown(record, author=request.user.get_username())
                done += 1
            except Rs3gwError as error:
                messages.error(request, f"{record.key}: {error.message}")
        why = "They were settled before, or an error says why not."
        show_result(request, f"{done} settled.", passed_over(done, selected, why))
