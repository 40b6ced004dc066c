"""Middleware that records changes by the admin and the API, and refused requests."""

import logging
from collections.abc import Callable

from django.db import Error as DatabaseError
from django.http import HttpRequest, HttpResponse

from rs3gw.audit import command_recording, services
from rs3gw.common import clock
from rs3gw.common.logs import audit_trail

log = logging.getLogger(__name__)

READS = frozenset({"GET", "HEAD", "OPTIONS", "TRACE"})
LOGIN = "/admin/login/"
# The field with the ticked rows of a list in Django's admin, which is not imported at the start.
TICKED_ROWS = "_selected_action"
# Requests to these paths are recorded only if they report a change.
QUERY_PATHS = (
    "/config/plan",
    "/delete-objects",
    "/preview",
    "/outage",
    "/presign",
    "/space/next",
    "/try",
)
REFUSALS_PER_MINUTE = 60
_LEFT_TO_OWNER = "rs3gw.audited_by_owner"


def leave_entry_to_owner(request: HttpRequest) -> None:
    """Leave a request out of this node's audit log: the node that it named has recorded it."""
    request.META[_LEFT_TO_OWNER] = True


def is_left_to_owner(request: HttpRequest) -> bool:
    """Return whether the request was relayed to another node, which has recorded it."""
    return _LEFT_TO_OWNER in request.META


class AuditMiddleware:
    """Must come after the middleware that identifies the user."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponse]) -> None:
        self._get_response = get_response
        self._minute, self._refusals = 0, 0

    def __call__(self, request: HttpRequest) -> HttpResponse:
        if not request.path.startswith(("/admin/", "/api/")):
            return self._get_response(request)
        with audit_trail.collect_changes() as changes:
            response = self._get_response(request)
        if self._should_record(request, response, has_changes=bool(changes)):
            self._write(request, response, changes)
        return response

    def _should_record(
        self, request: HttpRequest, response: HttpResponse, *, has_changes: bool
    ) -> bool:
        if is_left_to_owner(request):
            return has_changes
        if response.status_code in (401, 403):
            # Requests without credentials appear only in the access log.
            is_known = request.user.is_authenticated or "Authorization" in request.headers
            return is_known and self._may_record_refusal()
        if request.method in READS:
            return has_changes
        if request.path == LOGIN:
            return request.user.is_authenticated or self._may_record_refusal()
        if response.get("Location", "").startswith(f"{LOGIN}?"):
            # The session had ended, and nothing was done.
            return has_changes
        return has_changes or not request.path.rstrip("/").endswith(QUERY_PATHS)

    def _may_record_refusal(self) -> bool:
        """Return whether another refusal may be recorded this minute: they could fill the log."""
        minute = int(clock.monotonic() // 60)
        if minute != self._minute:
            self._minute, self._refusals = minute, 0
        self._refusals += 1
        return self._refusals <= REFUSALS_PER_MINUTE

    def _write(
        self, request: HttpRequest, response: HttpResponse, changes: list[audit_trail.Change]
    ) -> None:
        name = request.user.get_username()
        is_login = request.path == LOGIN
        status = response.status_code
        is_refused = status in (401, 403) or (is_login and status == 200)
        entry = services.Action(
            who=name or (request.POST.get("username", "") if is_login else ""),
            via=_way_in(request),
            address=request.META.get("REMOTE_ADDR", ""),
            action=_action_of(request),
            outcome="refused" if is_refused else "failed" if has_failed(response) else "done",
            status=status,
            changes=changes,
        )
        try:
            services.record(entry)
        except DatabaseError:
            # The change is already made, so record it in the node's log instead.
            log.exception("No entry in the audit log for %s %r", request.method, request.path)


def _action_of(request: HttpRequest) -> str:
    """Return the method and the path, and after the path of a list, the action that was chosen."""
    is_on_list = request.path.startswith("/admin/") and TICKED_ROWS in request.POST
    chosen = request.POST.get("action", "") if is_on_list else ""
    return f"{request.method} {request.path_info}{chosen}"


def _way_in(request: HttpRequest) -> str:
    """Return how a request has come in, for the audit log: "command", "api" or "page"."""
    if command_recording.is_command(request.user):
        return "command"
    return "api" if request.path.startswith("/api/") else "page"


def has_failed(response: HttpResponse) -> bool:
    """Return whether a response is an error, or shows a form with errors."""
    context = getattr(response, "context_data", None) or {}
    has_errors = context.get("errors") or getattr(context.get("form"), "errors", None)
    return bool(has_errors) or response.status_code >= 400
