"""Filters of lists, whose booleans accept the same values as everywhere else."""

from typing import Any

from django_filters import rest_framework as filters  # type: ignore[import-untyped]
from rest_framework.exceptions import ValidationError

from rs3gw.common import typed_values


class FilterBackend(filters.DjangoFilterBackend):  # type: ignore[misc]
    """By itself, django-filter ignores `?is_enabled=no` and returns all rows."""

    def get_filterset_kwargs(self, request: Any, queryset: Any, view: Any) -> dict[str, Any]:
        query = request.query_params.copy()
        for name, each in self.get_filterset_class(view, queryset).base_filters.items():
            if isinstance(each, filters.BooleanFilter) and query.get(name):
                try:
                    query[name] = str(typed_values.boolean(query[name]))
                except typed_values.Unreadable as error:
                    raise ValidationError({name: [str(error)]}) from None
        return {**super().get_filterset_kwargs(request, queryset, view), "data": query}
