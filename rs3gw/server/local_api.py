"""The REST API of this node, called inside the process of a command.

Whoever can read the node's secret key and database controls the node, so no login is asked for.
Nothing listens for these requests, and they also work while the node is stopped.
"""

import io
import json
from collections.abc import Mapping
from typing import Any
from urllib.parse import unquote, urlencode

from django.conf import settings
from django.contrib.auth.models import User
from django.core.handlers.wsgi import WSGIRequest
from django.db import DatabaseError
from django.urls import Resolver404, resolve

from rs3gw.audit.command_recording import audit_command, record_command
from rs3gw.audit.middleware import QUERY_PATHS, READS, is_left_to_owner
from rs3gw.command_line.client import ACCEPT, RemoteError, encode_body, error_from_response
from rs3gw.common import database
from rs3gw.common.logs import audit_trail
from rs3gw.common.management_command import AUTHOR
from rs3gw.server.local_work import WORK
from rs3gw.shared_people.middleware import share_people


class _CommandRequest(WSGIRequest):
    # No browser has sent it.
    csrf_processing_done = True
    is_command = True

    def get_host(self) -> str:
        return str(settings.RS3GW_BIND_ADDR)


class LocalApi:
    """Sends requests as `rs3gw.command_line.client.Client` does, and audits them as `command`."""

    url = "this node"

    def __init__(self, command: str) -> None:
        self._command = command

    def send(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, Any] | None = None,
        body: Any = None,
        allows_bytes: bool = False,
    ) -> Any:
        request = _build_request(method, path, query or {}, body)
        if request.path.startswith(("/api/token", "/admin")):
            raise RemoteError(
                "This needs a person's login, which a command on a node does not have. "
                "Run `rs3gw login`, and add --url."
            )
        try:
            response = self._respond_audited(request)
            if method not in READS:
                database.wait_for_sync()
        except DatabaseError as error:
            raise RemoteError(
                f"The node's database cannot be used: {error}. `rs3gw check --upgrade` says more."
            ) from None
        text = response.getvalue()
        if response.status_code >= 300:
            raise error_from_response(response.status_code, text)
        if not text or (allows_bytes and "json" not in response.get("Content-Type", "")):
            return text or None
        return json.loads(text)

    def work(self, name: str, *job_id: int) -> None:
        with audit_command([self._command]):
            WORK[name](*job_id)
        database.wait_for_sync()

    def _respond_audited(self, request: WSGIRequest) -> Any:
        is_query = request.method in READS or request.path.rstrip("/").endswith(QUERY_PATHS)
        is_done = False
        with audit_trail.collect_changes() as changes:
            try:
                response = share_people(_call_view)(request)
                is_done = response.status_code < 300
            finally:
                if changes or (is_done and not is_query and not is_left_to_owner(request)):
                    record_command(self._command, changes)
        return response


def _build_request(method: str, target: str, query: Mapping[str, Any], body: Any) -> WSGIRequest:
    path, _, own_query = target.partition("?")
    data, content_type = (b"", "") if body is None else encode_body(body)
    request = _CommandRequest(
        {
            "REQUEST_METHOD": method,
            "PATH_INFO": unquote(path, "latin-1"),
            "QUERY_STRING": "&".join(filter(None, [own_query, urlencode(query)])),
            "CONTENT_TYPE": content_type,
            "CONTENT_LENGTH": str(len(data)),
            "HTTP_ACCEPT": ACCEPT,
            "REMOTE_ADDR": "127.0.0.1",
            "wsgi.input": io.BytesIO(data),
            "wsgi.url_scheme": "https" if settings.RS3GW_TLS_CERT else "http",
        }
    )
    request.user = User(username=AUTHOR, is_staff=True, is_superuser=True)
    return request


def _call_view(request: Any) -> Any:
    try:
        match = request.resolver_match = resolve(request.path_info)
    except Resolver404:
        raise RemoteError(f"There is no {request.path}. Check the names.") from None
    response = match.func(request, *match.args, **match.kwargs)
    return response.render() if hasattr(response, "render") else response
