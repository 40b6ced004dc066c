"""Base classes of viewsets."""

from typing import Any

from rest_framework import viewsets
from rest_framework.pagination import CursorPagination

from replication.log.errors import ControlError

ModelViewSet = viewsets.ModelViewSet[Any]
ReadOnlyViewSet = viewsets.ReadOnlyModelViewSet[Any]


class NewestFirst(CursorPagination):
    """Cursor pagination for a large log: no count, and no repeated rows while it grows."""

    ordering = "-id"
    page_size = 100
    page_size_query_param = "limit"
    max_page_size = 1000


class NamedViewSet(ModelViewSet):
    """Rows whose URL contains their name, which cannot change."""

    lookup_field = "name"
    lookup_value_regex = "[^/]+"

    def author(self) -> str:
        return str(self.request.user.get_username())

    def reject_rename(self, name: str, wanted: str) -> None:
        """Raise ControlError when a change would rename a row."""
        if name != wanted:
            raise ControlError(f"{name} cannot be renamed. Delete it and create {wanted}.")
