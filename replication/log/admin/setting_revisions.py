"""The history of settings in the admin: who set what, and which value won."""

import json
from typing import Any

from django.contrib import admin
from django.db.models import Q, QuerySet
from django.http import HttpRequest
from django.utils.html import format_html
from django.utils.safestring import SafeString

from replication.log import registers
from replication.models.register import Register, RegisterRevision
from rs3gw.common.crypto.secretbox import PREFIX
from rs3gw.common.web.admin import ReadOnlyModelAdmin, badge, titled_filter, truncated_cell

SCOPES_MAX = 1000


def _as_json(value: Any, indent: int | None = None) -> str:
    """Return a register's value without its sealed secrets."""
    if isinstance(value, dict):
        value = {
            name: "(sealed)" if isinstance(part, str) and part.startswith(PREFIX) else part
            for name, part in value.items()
        }
    return json.dumps(value, indent=indent, ensure_ascii=False)


class _ValueDisplayAdmin(ReadOnlyModelAdmin):
    @admin.display(description="Value")
    def whole(self, row: Register | RegisterRevision) -> SafeString:
        return format_html('<pre class="json">{}</pre>', _as_json(row.value, indent=2))


class ScopeFilter(admin.SimpleListFilter):
    """What was changed; the registers of single buckets count as one kind."""

    title = "what"
    parameter_name = "scope"

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, str]]:
        scopes = Register.objects.values_list("scope", flat=True).distinct()[:SCOPES_MAX]
        kinds = sorted({one.partition(":")[0] for one in scopes} - {*registers.unlisted_scopes()})
        return [(kind, kind.replace("_", " ").capitalize()) for kind in kinds]

    def queryset(
        self, request: HttpRequest, queryset: QuerySet[RegisterRevision]
    ) -> QuerySet[RegisterRevision]:
        kind = self.value()
        if not kind:
            return queryset
        is_kind = Q(register__scope=kind) | Q(register__scope__startswith=f"{kind}:")
        return queryset.filter(is_kind)


@admin.register(RegisterRevision)
class RegisterRevisionAdmin(_ValueDisplayAdmin):
    list_title = "Changes of settings"
    nouns = ("change", "changes")
    list_display = ["created_at", "scope", "name", "status", "author", "summary"]
    list_filter = [
        ScopeFilter,
        titled_filter("is_winner", "In effect"),
        titled_filter("is_deleted", "Deleted"),
    ]
    list_select_related = ["register"]
    search_fields = ["register__name", "author"]
    search_help_text = "Search by name or author"
    ordering = ["-pk"]
    fields = ["scope", "name", "status", "author", "created_at", "whole"]

    def get_queryset(self, request: HttpRequest) -> QuerySet[RegisterRevision]:
        rows = super().get_queryset(request)
        return rows.exclude(register__scope__in=registers.unlisted_scopes())

    @admin.display(description="What", ordering="register__scope")
    def scope(self, revision: RegisterRevision) -> str:
        return revision.register.scope.partition(":")[0].replace("_", " ")

    @admin.display(description="Name", ordering="register__name")
    def name(self, revision: RegisterRevision) -> str:
        return revision.register.name

    @admin.display(description="Outcome")
    def status(self, revision: RegisterRevision) -> SafeString:
        if not revision.is_winner:
            return badge("Lost to a concurrent change", "warn")
        return badge("Deleted", "off") if revision.is_deleted else badge("Set", "ok")

    @admin.display(description="Value")
    def summary(self, revision: RegisterRevision) -> SafeString | str:
        return "–" if revision.is_deleted else truncated_cell(_as_json(revision.value))


@admin.register(Register)
class RegisterAdmin(_ValueDisplayAdmin):
    list_display = ["scope", "name", "status", "author", "updated_at"]
    list_filter = [titled_filter("is_deleted", "Deleted")]
    search_fields = ["scope", "name", "author"]
    fields = ["scope", "name", "status", "author", "updated_at", "whole"]

    def get_queryset(self, request: HttpRequest) -> QuerySet[Register]:
        return super().get_queryset(request).exclude(scope__in=registers.unlisted_scopes())

    @admin.display(description="State")
    def status(self, register: Register) -> SafeString:
        return badge("Deleted", "off") if register.is_deleted else badge("Set", "ok")
