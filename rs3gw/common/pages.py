"""Admin pages without a model; `@page` registers them with the admin site.

`live.js` refreshes the `live` parts of a page by fetching its address with `?live`.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from django.contrib import admin
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect, JsonResponse
from django.template.loader import render_to_string
from django.template.response import TemplateResponse
from django.urls import reverse
from django.utils.http import url_has_allowed_host_and_scheme

View = Callable[..., HttpResponse]


@dataclass(frozen=True, slots=True)
class Page:
    """A view of the admin site: its path below it, and the name it is reversed by."""

    path: str
    name: str
    view: View


_pages: dict[str, Page] = {}


def page(path: str, name: str) -> Callable[[View], View]:
    """Serve a view at a path below the admin, as `admin:<name>`."""

    def keep(view: View) -> View:
        _pages[name] = Page(path, name, view)
        return view

    return keep


def pages() -> tuple[Page, ...]:
    return tuple(_pages.values())


def respond(
    request: HttpRequest,
    template: str,
    context: Mapping[str, Any],
    *,
    live: Sequence[str] = (),
) -> HttpResponse:
    """Render a page, or only its `live` parts if its script asks for them.

    Args:
        template: It extends `console/page.html`.
        live: Names of parts: `lag` is the template `_lag.html` beside the page's own, and stands
            in the page in an element with `data-fragment="lag"`.
    """
    if live and "live" in request.GET:
        return live_parts(request, template, context, live)
    whole = {**admin.site.each_context(request), "is_live": bool(live), **context}
    return TemplateResponse(request, template, whole)


def live_parts(
    request: HttpRequest, template: str, context: Mapping[str, Any], live: Sequence[str]
) -> JsonResponse:
    """Return the parts of a page that change, as they are now."""
    folder = template.rpartition("/")[0]
    parts = {
        name: render_to_string(f"{folder}/_{name}.html", dict(context), request=request)
        for name in live
    }
    answer = JsonResponse({"fragments": parts})
    answer["Cache-Control"] = "no-store"
    return answer


def back(request: HttpRequest, otherwise: str = "admin:index") -> HttpResponseRedirect:
    """Redirect to the referring page, or to `otherwise` if that is unknown or on another host."""
    came_from = request.headers.get("Referer", "")
    is_ours = url_has_allowed_host_and_scheme(
        came_from, allowed_hosts={request.get_host()}, require_https=request.is_secure()
    )
    return HttpResponseRedirect(came_from if came_from and is_ours else reverse(otherwise))
