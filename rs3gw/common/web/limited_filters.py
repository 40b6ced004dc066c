"""Filters of admin lists for fields that may have thousands of values."""

from typing import Any

from django.contrib import admin
from django.db.models import Exists, OuterRef, QuerySet
from django.http import HttpRequest

from rs3gw.common.web import row_ids

CHOICES_MAX = 200


class LimitedRelatedFilter(admin.RelatedFieldListFilter):
    """Offers all related objects if they are few, and else the first ones that have rows."""

    def field_choices(self, field: Any, request: HttpRequest, model_admin: Any) -> Any:
        related = field.related_model.objects.all()
        if related[CHOICES_MAX:].exists():
            related = related.filter(
                Exists(field.model.objects.filter(**{field.name: OuterRef("pk")}))
            )
        return [(row_ids.id_of(one), str(one)) for one in related[:CHOICES_MAX]]

    def queryset(self, request: HttpRequest, queryset: QuerySet[Any]) -> QuerySet[Any] | None:
        """Filter by the related rows that the address names by `row_ids`."""
        if not self.lookup_val:
            return super().queryset(request, queryset)
        model: Any = self.field.related_model
        related = model.objects.all()
        chosen = [row_ids.find(related, row_id, is_change=False) for row_id in self.lookup_val]
        return queryset.filter(**{f"{self.field_path}__in": [row for row in chosen if row]})

    def has_output(self) -> bool:
        # Django does not apply a filter without output.
        return bool(self.used_parameters) or super().has_output()


class LimitedValuesFilter(admin.AllValuesFieldListFilter):
    """Offers the first values of a field; the list's search finds the others."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.lookup_choices: Any = self.lookup_choices[:CHOICES_MAX]
