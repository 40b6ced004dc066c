"""Shared parts of admin pages: badges, tables, read-only lists, and saving through services.

No page opens a transaction around a request: a service commits by itself and may then wait for
other nodes, which must see its change.
"""

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any

from django import forms
from django.contrib import admin, messages
from django.contrib.admin.helpers import ACTION_CHECKBOX_NAME
from django.contrib.admin.views.main import ChangeList
from django.contrib.admin.widgets import RelatedFieldWidgetWrapper
from django.core.paginator import Paginator
from django.db.models import BLANK_CHOICE_DASH, BigIntegerField, IntegerField, Model
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.template.response import TemplateResponse
from django.urls import reverse
from django.utils.functional import cached_property
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web import row_ids
from rs3gw.common.web.form_fields import CountField
from rs3gw.common.web.results import show_result
from rs3gw.common.web.row_choices import RowChoiceField

COUNT_MAX = 10_000
# The class of a fieldset that is closed until it needs attention.
FOLDED = "folded"
TONES = frozenset({"ok", "warn", "bad", "info", "off"})

if TYPE_CHECKING:
    from django.contrib.admin.models import LogEntry

    _ModelAdmin = admin.ModelAdmin[Any]
    AdminMixin = admin.ModelAdmin[Any]
    _Paginator = Paginator[Any]
else:
    _ModelAdmin = admin.ModelAdmin
    AdminMixin = object
    _Paginator = Paginator


def badge(text: object, tone: str) -> SafeString:
    """Return a state as a coloured chip with text; `tone` is one of `TONES`."""
    if tone not in TONES:
        raise ValueError(f"no such tone: {tone}")
    return format_html('<span class="chip chip-{}">{}</span>', tone, text)


def state_badge(row: Model, field: str, tones: Mapping[Any, str]) -> SafeString:
    """Return the badge of a choice field, `off` for values that `tones` does not name."""
    label = getattr(row, f"get_{field}_display")()
    return badge(label, tones.get(getattr(row, field), "off"))


def truncated_cell(text: str, chars_max: int = 160) -> SafeString | str:
    """Return text for a list's cell, which may break into lines; a dash when there is none."""
    if not text:
        return "–"
    shown = text if len(text) <= chars_max else f"{text[: chars_max - 1]}…"
    return format_html('<span class="why">{}</span>', shown)


def table(head: Iterable[str], rows: Iterable[Iterable[object]], empty: str) -> SafeString:
    """Return a small table for a read-only field, or `empty` when it has no rows."""
    lines = [
        [_cells("<td>{}</td>", ["–" if cell in (None, "") else cell for cell in row])]
        for row in rows
    ]
    if not lines:
        return format_html('<span class="quiet">{}</span>', empty)
    return format_html(
        '<div class="scroll"><table class="plain"><thead><tr>{}</tr></thead>'
        "<tbody>{}</tbody></table></div>",
        _cells('<th scope="col">{}</th>', head),
        format_html_join("", "<tr>{}</tr>", lines),
    )


def _cells(template: str, values: Iterable[object]) -> SafeString:
    return format_html_join("", template, ([value] for value in values))


def secret_page(
    request: HttpRequest, site: admin.AdminSite, context: Mapping[str, object]
) -> HttpResponse:
    """Return the page that shows a new secret the one time it can be seen.

    Args:
        context: `title`, `intro`, `values` (pairs of label and text) and `continue_url`.
    """
    context = {**site.each_context(request), **context}
    headers = {"Cache-Control": "no-store"}
    return TemplateResponse(request, "admin/secret_once.html", context, headers=headers)


def secret_before_saving(
    request: HttpRequest, secrets: Mapping[str, str], context: Mapping[str, object]
) -> HttpResponse:
    """Show a secret that the node itself is to use, instead of saving the form that needs it.

    The page's button sends the form again with the secret. So nothing is ever encrypted or signed
    with a secret whose page has not reached the browser.

    Args:
        secrets: By the names of their fields in the form.
        context: `title`, `intro`, `values`, and `then`, which ends the button's label.
    """
    fields = dict(request.POST.lists()) | {name: [text] for name, text in secrets.items()}
    fields.pop("csrfmiddlewaretoken", None)
    return secret_page(request, admin.site, {**context, "fields": list(fields.items())})


def webhook_secret_page(request: HttpRequest, name: str, secret: str) -> HttpResponse:
    """Show the generated secret of a webhook whose form has the field `secret`."""
    context = {
        "title": f"Secret of {name}",
        "intro": "If the receiver checks the signature of messages, give it this secret now.",
        "values": [("Secret", secret)],
        "then": "save the webhook",
    }
    return secret_before_saving(request, {"secret": secret}, context)


def trace_url(bucket: str, key: str, version_id: str = "") -> str:
    """Return the URL of the page that shows which nodes and regions have a key."""
    query = {"bucket": bucket, "key": key, "version_id": version_id}
    return reverse("admin:trace", query={name: value for name, value in query.items() if value})


def key_trace_links(sample: Iterable[Mapping[str, str]]) -> SafeString | str:
    """Return some keys that differ, each with its `cause`, and a link that traces it."""
    rows = [(trace_url(s["bucket"], s["key"]), s["bucket"], s["key"], s["cause"]) for s in sample]
    return format_html_join("", '<div><a href="{}">{}/{}</a>: {}</div>', rows) or "–"


def titled_filter(field: str, title: str) -> tuple[str, Any]:
    """Return an entry of `list_filter` with another title than the field's name."""

    # Django's system checks demand a subclass, although any callable works.
    class TitledFilter(admin.FieldListFilter):
        def __new__(cls, *args: Any, **kwargs: Any) -> Any:
            list_filter = admin.FieldListFilter.create(*args, **kwargs)
            list_filter.title = title
            return list_filter

    return field, TitledFilter


class CappedPaginator(_Paginator):
    """Pages of a table that may be huge: rows are counted up to `COUNT_MAX` and no further."""

    @cached_property
    def count(self) -> int:
        return min(self._counted, COUNT_MAX)

    @cached_property
    def is_capped(self) -> bool:
        """Return whether there are more rows than `count` says."""
        return self._counted > COUNT_MAX

    @cached_property
    def _counted(self) -> int:
        rows: Any = self.object_list[: COUNT_MAX + 1]
        return int(rows.count())


class RowList(ChangeList):
    """A list in the admin whose links name its rows by `row_ids`, which all nodes understand."""

    def url_for_result(self, result: Model) -> str:
        if not row_ids.is_shared(self.model):
            return super().url_for_result(result)
        name = f"admin:{self.opts.app_label}_{self.opts.model_name}_change"
        return reverse(name, args=[row_ids.id_of(result)])


class Rs3gwModelAdmin(_ModelAdmin):
    """The base of our model pages, with plain titles and without counts of whole tables.

    Addresses and forms name a row that all nodes share by its id from `row_ids`, because its
    primary key differs from node to node.
    """

    show_full_result_count = False
    # Counts beside filters would cost a query each.
    show_facets = admin.ShowFacets.NEVER
    list_per_page = 50
    list_title = ""
    # What pages call one row and several, if not by the name of the model.
    nouns: tuple[str, str] | None = None
    empty_value_display = "–"
    # A browser's number input reads 1.000 as 1.
    formfield_overrides = {
        kind: {"form_class": CountField, "widget": CountField.widget}
        for kind in (IntegerField, BigIntegerField)
    }

    @property
    def noun(self) -> str:
        return self.nouns[0] if self.nouns else str(self.opts.verbose_name)

    @property
    def plural_noun(self) -> str:
        return self.nouns[1] if self.nouns else str(self.opts.verbose_name_plural)

    def get_object(self, request: HttpRequest, object_id: str, from_field: Any = None) -> Any:
        """Return the row that an address names by its row id or primary key, or None."""
        if not row_ids.is_shared(self.model):
            return super().get_object(request, object_id, from_field)
        is_change = request.method == "POST"
        return row_ids.find(self.get_queryset(request), str(object_id), is_change=is_change)

    def get_changelist(self, request: HttpRequest, **kwargs: Any) -> type[ChangeList]:
        return RowList

    def action_checkbox(self, obj: Any) -> SafeString:
        """Render a row's checkbox for bulk actions, with the row id as its value."""
        label = f"Select this object for an action - {obj}"
        checkbox = forms.CheckboxInput(
            {"class": "action-select", "aria-label": label}, lambda _: False
        )
        return checkbox.render(ACTION_CHECKBOX_NAME, row_ids.id_of(obj))

    def _number_ticked_rows(self, request: HttpRequest) -> None:
        """Replace the ids of ticked rows by this node's primary keys, which Django expects."""
        ticked, rows = request.POST.getlist(ACTION_CHECKBOX_NAME), self.get_queryset(request)
        found = [row for row_id in ticked if (row := row_ids.find(rows, row_id, is_change=True))]
        if len(found) < len(ticked):
            count = len(ticked) - len(found)
            messages.warning(request, f"Selected rows that no longer exist: {count:,}.")
        fields = request.POST.copy()
        fields.setlist(ACTION_CHECKBOX_NAME, [str(row.pk) for row in found])
        request.POST = fields  # type: ignore[assignment]

    def history_view(
        self, request: HttpRequest, object_id: str, extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """Show Django's history of a row, which it keeps under the primary key."""
        row = self.get_object(request, object_id) if row_ids.is_shared(self.model) else None
        return super().history_view(request, str(row.pk) if row else object_id, extra_context)

    def formfield_for_foreignkey(self, db_field: Any, request: Any, **kwargs: Any) -> Any:
        if row_ids.is_shared(db_field.related_model):
            kwargs.setdefault("form_class", RowChoiceField)
        return super().formfield_for_foreignkey(db_field, request, **kwargs)

    def formfield_for_dbfield(self, db_field: Any, request: HttpRequest, **kwargs: Any) -> Any:
        """Label the empty choice, and leave out Django's popups, which cannot show secrets."""
        field: Any = super().formfield_for_dbfield(db_field, request, **kwargs)
        if field is not None and isinstance(field.widget, RelatedFieldWidgetWrapper):
            field.widget = field.widget.widget
        if isinstance(field, forms.ModelChoiceField):
            if field.empty_label is not None:
                field.empty_label = "Choose …" if field.required else "None"
        elif isinstance(field, forms.ChoiceField):
            blank = ("", "Choose …" if field.required else "None")
            choices: Any = field.choices
            field.choices = [blank if each in BLANK_CHOICE_DASH else each for each in choices]
        return field

    def warnings_about(self, row: Any) -> list[str]:
        """Return why a row that was just saved does not work."""
        return []

    def response_add(
        self, request: HttpRequest, obj: Any, post_url_continue: str | None = None
    ) -> HttpResponse:
        show_result(request, f"Created the {self.noun} {obj}.", self.warnings_about(obj))
        return self.response_post_save_add(request, obj)

    def response_change(self, request: HttpRequest, obj: Any) -> HttpResponse:
        show_result(request, f"Saved the {self.noun} {obj}.", self.warnings_about(obj))
        return self.response_post_save_change(request, obj)

    def response_delete(self, request: HttpRequest, obj_display: str, obj_id: Any) -> HttpResponse:
        messages.success(request, f"Deleted the {self.noun} {obj_display}.")
        # Subclasses would return to the row, which is gone.
        return super().response_post_save_change(request, None)

    # The type stubs describe Django 6.1, where this method has a further argument.
    def get_action_choices(  # type: ignore[override]
        self, request: HttpRequest, default_choices: Any = None
    ) -> list[tuple[str, str]]:
        """Give the empty choice of actions a label."""
        return super().get_action_choices(request, [("", "Choose an action …")])

    def changelist_view(
        self, request: HttpRequest, extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """Show the list under the model's plural name; for a bulk action, resolve the row ids."""
        is_action = request.method == "POST" and row_ids.is_shared(self.model)
        if is_action and self.has_view_or_change_permission(request):
            self._number_ticked_rows(request)
        title = self.list_title or self.plural_noun
        extra = {"title": title[:1].upper() + title[1:], **(extra_context or {})}
        return super().changelist_view(request, extra)

    def _changeform_view(
        self,
        request: HttpRequest,
        object_id: str | None,
        form_url: str,
        extra_context: dict[str, Any] | None,
    ) -> HttpResponse:
        row = self.get_object(request, object_id) if object_id else None
        title = str(row) if row is not None else f"New {self.noun}"
        extra = {"title": title, "subtitle": None, **(extra_context or {})}
        if row is not None and row_ids.is_shared(self.model) and str(object_id).isdigit():
            # The page was opened at a former address, and another node may get its form.
            name = f"admin:{self.opts.app_label}_{self.opts.model_name}_change"
            form_url = form_url or reverse(name, args=[row_ids.id_of(row)])
        # Django's own transaction around this view is left out on purpose; see the module.
        return super()._changeform_view(  # type: ignore[misc,no-any-return]
            request, object_id, form_url, extra
        )


class ReadOnlyModelAdmin(Rs3gwModelAdmin):
    """Rows that cannot be added, changed or deleted in the admin."""

    paginator = CappedPaginator

    def _changeform_view(
        self,
        request: HttpRequest,
        object_id: str | None,
        form_url: str,
        extra_context: dict[str, Any] | None,
    ) -> HttpResponse:
        extra = {"has_no_history": True, **(extra_context or {})}
        return super()._changeform_view(request, object_id, form_url, extra)

    def has_add_permission(self, request: HttpRequest) -> bool:
        return False

    def has_change_permission(self, request: HttpRequest, obj: Model | None = None) -> bool:
        return False

    def has_delete_permission(self, request: HttpRequest, obj: Model | None = None) -> bool:
        return False


class ServiceModelAdmin(Rs3gwModelAdmin):
    """Rows that are created, changed and deleted by services.

    A subclass calls its service in `save_model` and `delete_model`. The service's errors appear on
    the form, or as a message.
    """

    def changeform_view(
        self,
        request: HttpRequest,
        object_id: str | None = None,
        form_url: str = "",
        extra_context: dict[str, Any] | None = None,
    ) -> HttpResponse:
        """Show or save a form; on a refusal show it again with the reason."""
        try:
            return self._changeform_view(request, object_id, form_url, extra_context)
        except Rs3gwError as error:
            request.service_error = error.message  # type: ignore[attr-defined]
            return self._changeform_view(request, object_id, form_url, extra_context)

    def get_form(
        self,
        request: HttpRequest,
        obj: Any = None,
        change: bool = False,  # noqa: FBT001, FBT002
        **kwargs: Any,
    ) -> Any:
        """Return the form class; after a service has refused, one that shows its error."""
        form = super().get_form(request, obj, change=change, **kwargs)
        reason = getattr(request, "service_error", "")
        return _form_class_with_error(form, reason) if reason else form

    def delete_view(
        self, request: HttpRequest, object_id: str, extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """Confirm and delete; on a refusal go back to the row and say why."""
        try:
            return self._delete_view(  # type: ignore[attr-defined,no-any-return]
                request, object_id, extra_context
            )
        except Rs3gwError as error:
            messages.error(request, error.message)
            name = f"{self.admin_site.name}:{self.opts.app_label}_{self.opts.model_name}_change"
            return HttpResponseRedirect(reverse(name, args=[object_id]))

    def get_deleted_objects(
        self, objs: Any, request: HttpRequest
    ) -> tuple[list[str], dict[str, int], set[str], list[str]]:
        """List no related rows: services decide what else is deleted, and tables may be huge."""
        return [str(row) for row in objs], {}, set(), []

    def log_deletions(self, request: HttpRequest, queryset: Any) -> list[LogEntry]:
        """Log nothing: Django calls this before the service can refuse the delete."""
        return []

    def log_deleted(self, request: HttpRequest, row: Model) -> None:
        super().log_deletions(request, [row])  # type: ignore[arg-type]

    # The type stubs describe Django 6.1, where this method has a further argument.
    def get_actions(self, request: HttpRequest) -> dict[str, Any]:  # type: ignore[override]
        """Leave out Django's bulk delete, which would bypass the services."""
        actions = super().get_actions(request)
        actions.pop("delete_selected", None)
        return actions

    def adopt(self, form_row: Model, saved: Model) -> None:
        """Copy the saved row into the form's instance, which Django logs and links to."""
        for field in saved._meta.concrete_fields:
            setattr(form_row, field.attname, getattr(saved, field.attname))
        form_row._state.adding = False


def _form_class_with_error(form: Any, reason: str) -> Any:
    def clean(self: Any) -> Any:
        cleaned = form.clean(self)
        self.add_error(None, reason)
        return cleaned

    return type(form.__name__, (form,), {"clean": clean})
