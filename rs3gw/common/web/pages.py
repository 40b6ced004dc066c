"""Admin pages without a model; `@page` registers them with the admin site.

`live.js` refreshes the `live` parts of a page by fetching its address with `?live`.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

from django.contrib import admin, messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect, JsonResponse
from django.template.loader import render_to_string
from django.template.response import TemplateResponse
from django.urls import reverse
from django.utils.http import url_has_allowed_host_and_scheme

from rs3gw.common.errors import Rs3gwError
from rs3gw.common.rest.api_access import MemberRule

View = Callable[..., HttpResponse]
# The path and the view of each page, by its name.
registered: dict[str, tuple[str, View]] = {}
# By the name of a page. Members of teams are refused at all others.
member_rules: dict[str, MemberRule] = {}
# The paths of the pages and lists that belong to one node.
node_owned_routes: set[str] = set()


def page(
    path: str, name: str, *, members: MemberRule | None = None, of_node: bool = False
) -> Callable[[View], View]:
    """Serve a view at a path below the admin, as `admin:<name>`.

    Args:
        of_node: The page shows or changes what only one node has; see `cluster.relay`.
    """

    def register(view: View) -> View:
        registered[name] = path, view
        if members is not None:
            member_rules[name] = members
        if of_node:
            node_owned_routes.add(path)
        return view

    return register


def is_of_node(url_name: str) -> bool:
    """Return whether a page, such as `admin:link`, was registered as belonging to one node."""
    path, _ = registered.get(url_name.removeprefix("admin:"), ("", None))
    return path in node_owned_routes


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
        live: Names of parts: `lag` is the template `_lag.html` beside the page's own, and appears
            in the page in an element with `data-fragment="lag"`.
    """
    if live and "live" in request.GET:
        folder = template.rpartition("/")[0]
        parts = {
            name: render_to_string(f"{folder}/_{name}.html", dict(context), request=request)
            for name in live
        }
        return JsonResponse({"fragments": parts}, headers={"Cache-Control": "no-store"})
    full_context = {**admin.site.each_context(request), "is_live": bool(live), **context}
    return TemplateResponse(request, template, full_context)


@contextmanager
def errors_as_messages(request: HttpRequest) -> Iterator[None]:
    """Leave the block at an `Rs3gwError`, and show its message on the next page."""
    try:
        yield
    except Rs3gwError as error:
        messages.error(request, error.message)


def redirect_back(request: HttpRequest, otherwise: str = "admin:index") -> HttpResponseRedirect:
    """Redirect to the referring page, or to `otherwise` if that is unknown or on another host."""
    came_from = request.headers.get("Referer", "")
    is_ours = url_has_allowed_host_and_scheme(
        came_from, allowed_hosts={request.get_host()}, require_https=request.is_secure()
    )
    return HttpResponseRedirect(came_from if came_from and is_ours else reverse(otherwise))
