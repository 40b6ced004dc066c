"""The WSGI application of each port: handlers of one Django project, chosen by host and path.

The control plane runs through the full middleware chain. S3 and peer requests run through a
handler without any: they have their own authentication, and each middleware costs as much as a
whole small request.
"""

import json
import logging
import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import lru_cache, partial
from http import HTTPStatus
from types import SimpleNamespace
from typing import Any
from urllib.parse import unquote

from django.conf import settings
from django.core.handlers.wsgi import WSGIHandler, WSGIRequest
from django.db import OperationalError
from django.http import HttpRequest
from django.http.response import HttpResponseBase, HttpResponseNotFound
from django.urls import Resolver404, ResolverMatch, resolve, set_urlconf
from django.utils.module_loading import import_string

from replication.clocks.peer_clocks import CLOCK
from replication.log.visibility import change_notes, latest_changes
from rs3gw.bodies import backup_bodies, region_bodies
from rs3gw.bodies.body_endpoints import BLOB_PATH, READ_BODY, READ_PIECE
from rs3gw.common import clock, database, hangs
from rs3gw.common.background_tasks import clock_jumps
from rs3gw.common.database import release_connections
from rs3gw.common.logs import request_ids, request_log
from rs3gw.s3.core.errors import error_xml
from rs3gw.s3.virtual_hosts import bucket_from_host
from rs3gw.s3.websites.site_hosts import is_site
from rs3gw.server.http_limits import Request, WsgiApp
from rs3gw.server.request_admission import Admission, AdmissionConfig
from rs3gw.storage.errors import NotSynced

logger = logging.getLogger(__name__)
CONTROL_PREFIXES = ("/admin", "/api", "/metrics", "/healthz", "/static")
_MINIO_HEALTH = r"/minio/health/(live|ready|cluster|cluster/read)\Z"
_is_control = re.compile(rf"({'|'.join(CONTROL_PREFIXES)})(/|\Z)|{_MINIO_HEALTH}").match
_is_monitoring = re.compile(r"/(healthz|metrics|minio|static)").match
_is_health_check = re.compile(rf"/healthz/(live|processes|ready|quorum)/?\Z|{_MINIO_HEALTH}").match
_key_in_header = re.compile(r"Credential=([^/]{1,128})").search
_key_in_query = re.compile(r"(?:^|&)(?:X-Amz-Credential|AWSAccessKeyId)=([^/%&]{1,128})").search
HEALTH_URLS = "rs3gw.monitoring.health_urls"
PEER_PREFIX = "/_cluster/"
WAIT_SECONDS_MAX = 5.0
_STATUS_LINES = {status.value: f"{status.value} {status.phrase}" for status in HTTPStatus}
View = Callable[..., HttpResponseBase]


class ControlHandler(WSGIHandler):
    """Django's handler; health checks have their own URLs, so they do not load all the others."""

    def get_response(self, request: HttpRequest) -> HttpResponseBase:
        if _is_health_check(request.path_info):
            request.urlconf = HEALTH_URLS
        return super().get_response(request)


class LeanHandler:
    """A WSGI handler without middleware, signals or URL resolution: one view answers all.

    Args:
        view_path: The view.
        is_s3: The view reads only `META` and `method`; Django's request costs as much as a query.
    """

    def __init__(self, view_path: str, *, is_s3: bool = False) -> None:
        self._view: View = import_string(view_path)
        self._is_s3 = is_s3

    def __call__(self, environ: dict[str, Any], start_response: Any) -> Iterable[bytes]:
        """Answer one request."""
        if hangs.verdict[0] and hangs.current():
            is_client_read = self._is_s3 and environ["REQUEST_METHOD"] in ("GET", "HEAD", "OPTIONS")
            if not is_client_read:
                return _unavailable(hangs.NodeHangs(), start_response, is_s3=self._is_s3)
        database.begin_answer()
        hangs.under_way.add(began_at := clock.monotonic())
        try:
            response = self._view(
                SimpleNamespace(META=environ, method=environ["REQUEST_METHOD"])
                if self._is_s3
                else WSGIRequest(environ)
            )
            is_durable = response.status_code >= 500 or _wait_until_durable(environ)
        except BaseException:
            release_connections()
            raise
        finally:
            hangs.under_way.discard(began_at)
        body = _StreamedBody() if response.streaming else _BufferedBody([response.content])  # type: ignore[attr-defined]
        body.response, body.file_slice = response, getattr(response, "file_to_stream", None)
        if not is_durable:
            body.close()
            return _disk_failure_response(start_response)
        try:
            code = response.status_code
            start_response(
                _STATUS_LINES.get(code) or f"{code} {response.reason_phrase}",
                list(response.items()),
            )
        except BaseException:
            body.close()
            raise
        return body


class _ResponseBody:
    """A response's chunks; closing it releases the database connection."""

    response: Any
    # A part of a file that the kernel sends instead, if the view has one.
    file_slice: object

    def close(self) -> None:
        """End the response."""
        try:
            for closer in self.response._resource_closers:
                closer()
        finally:
            release_connections()
            request_ids.end()


class _BufferedBody(_ResponseBody, list[bytes]):
    """A body in one piece, whose length the server can compute."""


class _StreamedBody(_ResponseBody):
    def __iter__(self) -> Iterator[bytes]:
        chunks: Iterator[bytes] = iter(self.response)
        return chunks


def _wait_until_durable(environ: dict[str, Any]) -> bool:
    """Wait until the data behind a response is durable; return False if it must not be sent."""
    is_read = environ["REQUEST_METHOD"] in ("GET", "HEAD")
    try:
        database.wait_before_answer(
            is_read_of_client=is_read and not environ["PATH_INFO"].startswith(PEER_PREFIX)
        )
    except OperationalError:
        return False
    return True


def _disk_failure_response(start_response: Any, *, is_s3: bool = True) -> Iterable[bytes]:
    error = NotSynced("The disk of this node is failing. Retry on another node.")
    logger.error("the disk fails to sync the database")
    return _unavailable(error, start_response, is_s3=is_s3)


def _unavailable(
    error: NotSynced | hangs.NodeHangs, start_response: Any, *, is_s3: bool
) -> Iterable[bytes]:
    kind = "application/xml" if is_s3 else "application/json"
    headers = [("Content-Type", kind), ("Retry-After", "1"), *error.headers.items()]
    start_response("503 Service Unavailable", headers, (type(error), error, None))
    if is_s3:
        return [error_xml(error, resource="", request_id="", host_id="")]
    return [json.dumps({"code": error.code, "message": error.message}).encode()]


def _is_signed(environ: dict[str, Any]) -> bool:
    """Return whether an S3 client signed it; that gets an S3 error for a reserved bucket name."""
    authorization: str = environ.get("HTTP_AUTHORIZATION", "")
    return authorization.startswith("AWS4-HMAC-SHA256")


def s3_port_app() -> WsgiApp:
    """Return the WSGI application of the S3 port."""
    control = ControlHandler()
    endpoint = LeanHandler("rs3gw.s3.views.endpoint", is_s3=True)
    website = LeanHandler("rs3gw.s3.website_view.endpoint", is_s3=True)

    def app(environ: dict[str, Any], start_response: Any) -> Iterable[bytes]:
        host = environ.get("HTTP_HOST", "")
        is_website = is_site(host)
        if (
            _is_control(environ["PATH_INFO"])
            and not is_website
            and not _is_signed(environ)
            and not bucket_from_host(host)
        ):
            set_urlconf(None)
            is_monitoring = _is_monitoring(environ["PATH_INFO"])
            if not is_monitoring:
                database.begin_answer()
                clock_jumps.check()
                # If the database is down, the view says so. An open page must not cost renewals.
                with suppress(OperationalError):
                    latest_changes.fetch_settings(is_read=False, renews=False)
            chunks: Iterable[bytes] = control(environ, start_response)
            if is_monitoring or _wait_until_durable(environ):
                return chunks
            chunks.close()  # type: ignore[attr-defined]
            return _disk_failure_response(start_response, is_s3=False)
        clock_jumps.check()
        return (website if is_website else endpoint)(environ, start_response)

    return change_notes.for_clients(app) if settings.RS3GW_CLUSTER_ENABLED else app


def is_s3_request(request: Request) -> bool:
    """Return whether a request on the S3 port is S3's; the control plane is never rejected."""
    path = request.target.decode("latin-1").partition("?")[0]
    if not _is_control(unquote(path, "latin-1") if "%" in path else path):
        return True
    is_signed = request.headers.get("authorization", "").startswith("AWS4-HMAC-SHA256")
    host = request.headers.get("host", "")
    return is_signed or bool(bucket_from_host(host)) or is_site(host, may_query=False)


def access_key_of(request: Request) -> str:
    """Return the access key that a request names, unchecked; "" for an anonymous one."""
    found = _key_in_header(request.headers.get("authorization", "")) or _key_in_query(
        request.target.partition(b"?")[2].decode("latin-1")
    )
    return found[1] if found else ""


def s3_admission(*, running_max: int, waiting_max: int, reserve: int = 0) -> Admission:
    """Return the admission control for this process's S3 requests, with its metrics."""
    from rs3gw.s3 import request_counters

    admission = Admission(
        AdmissionConfig(
            running_max=running_max,
            waiting_max=waiting_max,
            wait_seconds=WAIT_SECONDS_MAX,
            is_limited=is_s3_request,
            shed_app=LeanHandler("rs3gw.s3.views.slow_down", is_s3=True),
            on_shed=lambda reason: request_counters.SHED.labels(reason).inc(),
            client_of=access_key_of,
            reserve=reserve,
        )
    )
    request_counters.IN_FLIGHT.set_function(lambda: admission.running_count)
    request_counters.WAITING.set_function(lambda: admission.waiting_count)
    request_counters.TRANSFERS.set_function(lambda: admission.aside_count)
    return admission


def cluster_admission(*, threads: int, waiting_max: int) -> Admission:
    """Limit the reads of bodies, so that clients of other nodes leave room for replication."""
    paths = (BLOB_PATH.encode(), region_bodies.PATH.encode(), backup_bodies.PATH.encode())
    return Admission(
        AdmissionConfig(
            running_max=threads // 2,
            waiting_max=waiting_max,
            wait_seconds=WAIT_SECONDS_MAX,
            is_limited=lambda request: (
                (request.method == b"GET" and request.target.startswith(paths))
                or request.target in (READ_BODY.path.encode(), READ_PIECE.path.encode())
            ),
            shed_app=_refuse_peer,
            on_shed=lambda _: None,
        )
    )


def _refuse_peer(_: dict[str, Any], start_response: Any) -> Iterable[bytes]:
    start_response(_STATUS_LINES[429], [("Content-Type", "application/json"), ("Retry-After", "1")])
    message = "This node is sending too many bodies. Ask another one, or retry."
    return [json.dumps({"code": "Busy", "message": message}).encode()]


def cluster_port_app() -> WsgiApp:
    """Return the WSGI application of the cluster port."""
    return LeanHandler("rs3gw.server.app.peer_view")


# Nodes request the same few paths; only the paths of bodies vary.
@lru_cache(maxsize=64)
def _resolve_peer_path(path: str) -> ResolverMatch:
    return resolve(path, urlconf="rs3gw.peer_urls")


def peer_view(request: WSGIRequest) -> HttpResponseBase:
    """Answer a request of another node; anything else is not found."""
    try:
        match = _resolve_peer_path(request.path_info)
    except Resolver404:
        return HttpResponseNotFound(b"")
    # Nodes whose clocks jump together ask each other while they handle that.
    if request.path_info != CLOCK.path:
        clock_jumps.check()
    started = clock.monotonic()
    request_ids.begin(request.META.get(request_ids.ENVIRON_KEY, ""))
    response: HttpResponseBase = match.func(request, *match.args, **match.kwargs)
    # Peer requests are too many to log; the view that applies events logs those.
    if request_log.should_log(response.status_code, is_change=False):
        line = partial(
            request_log.write,
            "peer request",
            method=request.method or "",
            status=response.status_code,
            started=started,
            path=request.path_info,
            peer=getattr(getattr(request, "peer", None), "node_id", ""),
            remote=request.META.get("REMOTE_ADDR"),
        )
        response._resource_closers.append(line)  # type: ignore[attr-defined]
    return response
