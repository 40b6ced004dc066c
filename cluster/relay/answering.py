"""Runs the view for an admin or REST request that another node has relayed to this node.

Some data, such as the list of disks, belong to one node, but a request for them may reach any node
of the cluster. The node that gets the request (the sender) checks the login, packs the request into
a `RequestEnvelope`, and sends the envelope to the node that owns the data. On that node, `answer`
rebuilds a Django request, runs the view as the same person, and packs the response. If the sender
owns the data itself, it calls `answer` directly. The sender's side is `cluster.relay.sending`.

A relayed request does not pass through Django's configured middleware. This module applies only
three parts: the audit log, Django's messages, and `current_login`, which lets other code ask who
has made the request.

The address of an admin page that shows one node's data names that node: `/admin/node/NAME/...`.
"""

import io
from collections.abc import Callable
from functools import lru_cache
from http import HTTPStatus
from importlib import import_module
from typing import Any, cast

from django.conf import settings
from django.contrib import admin, messages
from django.contrib.auth.models import User
from django.contrib.messages.middleware import MessageMiddleware
from django.core.handlers.exception import convert_exception_to_response
from django.http import Http404, HttpRequest, HttpResponse
from django.template.response import SimpleTemplateResponse
from django.urls import get_urlconf, include, path, resolve, set_urlconf

from cluster.relay.envelopes import Notice, RelayedRequest, RequestEnvelope, ResponseEnvelope
from rs3gw.audit.middleware import AuditMiddleware
from rs3gw.common import identity
from rs3gw.common.web import node_urls, pages
from rs3gw.people import current_login, relayed_logins


def answer(envelope: RequestEnvelope) -> ResponseEnvelope:
    """Run the view that a relayed request names, and return the response in an envelope.

    If the view changes something, that is recorded in this node's audit log. Django messages that
    the response has not displayed are returned as `notices`, for the person's next page.

    The view does not run if the request was meant for another node, or if this node does not know
    the person with the same rights. The envelope's `refusal` then says why.
    """
    node_id = identity.load().node_id
    if envelope.node_id != node_id:
        # The sender puts the name of the node that it wanted to reach before this text.
        refusal = f"is not at its address, where {node_id} answers"
        return ResponseEnvelope(status=HTTPStatus.SERVICE_UNAVAILABLE, refusal=refusal)
    try:
        request = _build_request(envelope)
    except relayed_logins.LoginUnknown as error:
        return ResponseEnvelope(status=HTTPStatus.FORBIDDEN, refusal=error.message)
    former_urlconf = get_urlconf()
    is_admin_page = request.path.startswith(node_urls.ADMIN)
    # The links on an admin page must name this node; see `_UrlConf`. For a REST request, None
    # selects Django's default URL configuration.
    set_urlconf(_urlconf_at_node(settings.ROOT_URLCONF, node_id) if is_admin_page else None)
    try:
        # Both are `_call_view` wrapped in middleware. A "command" is an `rs3gw` shell command.
        respond = _respond_to_command if envelope.login.is_command else _respond_to_person
        response = respond(request)
    finally:
        set_urlconf(former_urlconf)
    # Django sets `used` on the request's messages when a template has displayed them.
    storage: Any = messages.get_messages(request)
    undisplayed = [] if storage.used else [Notice.from_message(message) for message in storage]
    return ResponseEnvelope(
        status=response.status_code,
        headers=dict(response.items()),
        body=response.getvalue(),
        notices=undisplayed,
    )


def _build_request(envelope: RequestEnvelope) -> RelayedRequest:
    """Build a Django request from an envelope, with its user and its pending messages.

    Raises:
        LoginUnknown: This node does not know the person, or knows them with other rights.
    """
    headers = {name.upper().replace("-", "_"): value for name, value in envelope.headers.items()}
    request = RelayedRequest(
        {
            **{f"HTTP_{name}": value for name, value in headers.items()},
            # The entries below take precedence, so `HTTP_COOKIE` has only the CSRF cookie.
            "REQUEST_METHOD": envelope.method,
            # WSGI wants the path's UTF-8 bytes as a Latin-1 string.
            "PATH_INFO": envelope.path.encode().decode("latin-1"),
            "QUERY_STRING": envelope.query,
            "CONTENT_TYPE": headers.get("CONTENT_TYPE", ""),
            "CONTENT_LENGTH": str(len(envelope.body)),
            # The sender has done the CSRF check. The token is for the forms on the returned page.
            "HTTP_COOKIE": f"{settings.CSRF_COOKIE_NAME}={envelope.csrf_token}",
            "REMOTE_ADDR": envelope.client_address,
            "wsgi.input": io.BytesIO(envelope.body),
        }
    )
    request.envelope = envelope
    # `path` keeps the part `node/NAME/`, because links on the page are made from `path`. The view
    # is looked up by `path_info`, which must not have that part.
    request.path_info = node_urls.without_node(request.path)
    if envelope.login.is_command:
        # An `rs3gw` command that was run on a node's machine has no login, and may do everything.
        request.user = User(username=envelope.login.name, is_staff=True, is_superuser=True)
    else:
        # `admit` finds the person's user on this node, and the API token that limits the request.
        # The token is None if the person has used none.
        request.user, request.relayed_token = relayed_logins.admit(envelope.login)
    # Django's messages need a session. A plain dictionary holds them until the response is made.
    request.session = {}  # type: ignore[assignment]
    # This only attaches the store for messages to the request. It does not call the view.
    MessageMiddleware(_call_view).process_request(request)
    for notice in envelope.notices:
        messages.add_message(request, notice.level, notice.content)
    return request


def _call_view(request: HttpRequest) -> HttpResponse:
    """Resolve a request's path, call the view, and return the rendered response.

    Raises:
        Http404: There is no such view, or the view cannot be used through the relay.
    """
    match = request.resolver_match = resolve(request.path_info, settings.ROOT_URLCONF)
    # Only the pages of the admin site are restricted here. Any other view, such as a REST view, is
    # called as it is.
    is_admin_page = match.namespace == admin.site.name
    if is_admin_page and not _may_be_relayed(match.route):
        raise Http404
    response: HttpResponse = match.func(request, *match.args, **match.kwargs)
    if response.streaming:
        # A download may be larger than memory, and every node serves it by itself.
        raise Http404
    return response.render() if isinstance(response, SimpleTemplateResponse) else response


_View = Callable[[HttpRequest], HttpResponse]
# `_call_view` in its layers of middleware. The innermost layer turns exceptions into error
# responses. An `rs3gw` command has no login, so its requests skip `current_login`.
_call_view_safely = cast("_View", convert_exception_to_response(_call_view))
_respond_to_command: _View = AuditMiddleware(_call_view_safely)
_respond_to_person: _View = AuditMiddleware(current_login.middleware(_call_view_safely))


def _may_be_relayed(route: str) -> bool:
    """Return whether the admin page with the given route may be reached through the relay.

    Two kinds of page may be reached: rs3gw's own admin pages (`pages.registered`), and the pages of
    a model whose rows each node stores for itself (`pages.node_owned_routes`). The other pages, of
    Django and allauth, need a session, which a relayed request does not have.
    """
    route = route.removeprefix("admin/")
    is_rs3gw_page = any(route == page_route for page_route, _view in pages.registered.values())
    # One of rs3gw's own pages is excluded: the page at `node/...`, which itself relays requests.
    # `_build_request` has removed one `node/NAME/` already, so only an address that names two nodes
    # leads to that page. Such a request would be relayed for ever.
    if is_rs3gw_page and not route.startswith("node/"):
        return True
    # A model is listed as `APP/MODEL/`, which is the prefix of the routes of all its pages.
    return route.startswith(tuple(pages.node_owned_routes))


class _UrlConf:
    """A URL configuration in which the pages that belong to a node lie under `node/<node_id>/`.

    This configuration is active while a relayed admin request runs. `reverse()` then makes links
    that name this node, so the person's next click comes back here. `root` is the normal URL
    module, which supplies all other patterns.
    """

    def __init__(self, root: Any, node_id: str) -> None:
        patterns = admin.site.get_urls()
        node_owned = [url for url in patterns if str(url.pattern) in pages.node_owned_routes]
        others = [url for url in patterns if url not in node_owned]
        admin_patterns = [path(f"node/{node_id}/", include(node_owned)), *others]
        # This has the form of `admin.site.urls`: the patterns, the app's name and the namespace.
        admin_urls = (admin_patterns, "admin", admin.site.name)
        self.urlpatterns = [path("admin/", admin_urls), *root.urlpatterns]
        self.handler403 = getattr(root, "handler403", None)
        self.handler404 = getattr(root, "handler404", None)


@lru_cache(maxsize=1)
def _urlconf_at_node(root_name: str, node_id: str) -> Any:
    """Return the cached `_UrlConf` for a node, built on the root URL module `root_name`."""
    return _UrlConf(import_module(root_name), node_id)
