"""Paths of the REST API, which answer with and without a slash at the end."""

from collections.abc import Callable
from typing import Any

from django.http.response import HttpResponseBase
from django.urls import URLPattern
from django.urls.resolvers import RoutePattern

Match = tuple[str, tuple[Any, ...], dict[str, Any]]


class _OptionalSlashPattern(RoutePattern):
    def match(self, path: str) -> Match | None:
        other = path.removesuffix("/") if path.endswith("/") else f"{path}/"
        return super().match(path) or super().match(other)


def api_path(route: str, view: Callable[..., HttpResponseBase], name: str = "") -> URLPattern:
    """Return a path as `django.urls.path` does; the API's description has it as written here."""
    return URLPattern(
        _OptionalSlashPattern(route, name=name, is_endpoint=True), view, None, name or None
    )
