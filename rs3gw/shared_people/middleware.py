"""Middleware that shares a change of people as soon as it is made, and trusts no outdated login."""

from contextlib import suppress

from django.db import DatabaseError
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.template.loader import render_to_string

from replication.core.events import ReplicationEvent
from replication.log import event_log
from replication.log.writes import write_modes
from replication.regions.agreed import rollback_records
from replication.regions.core.shares import PERSON_SCOPE, TOKEN_SCOPE
from rs3gw.common import clock, hlc, identity
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.logs import request_log
from rs3gw.common.web.middleware import Respond
from rs3gw.shared_people import people_registers
from rs3gw.storage.clock_shards import CONTROL_SHARD

PEOPLE_PATHS = (
    "/admin/auth/",
    "/admin/account/",
    "/admin/login/",
    "/admin/password_change/",
    "/admin/teams/",
    "/api/config/apply",
    "/api/invitations",
    "/api/people",
    "/api/teams",
    "/api/token",
)
STATUS_PATHS = ("/api/overview", "/api/cluster/status", "/api/cluster/sync")
# The response waits until the members have this many changes; a login makes one or two.
AWAITED_EVENTS_MAX = 3


def share_people(get_response: Respond) -> Respond:
    """Send changes of people to the other nodes at once; the worker would take some seconds."""

    def respond(request: HttpRequest) -> HttpResponse:
        if refusal := _refusal_of_outdated_login(request):
            return refusal
        began_ms = clock.now_ms()
        response = get_response(request)
        is_change = request.method not in request_log.READS and response.status_code < 400
        if is_change and request.path.startswith(PEOPLE_PATHS):
            # The worker tries again, and logs what fails.
            with suppress(Rs3gwError, DatabaseError):
                published = people_registers.publish_changes() or _published_since(began_ms)
                for event in published[-AWAITED_EVENTS_MAX:]:
                    write_modes.wait_for_members(event)
        return response

    return respond


def _refusal_of_outdated_login(request: HttpRequest) -> HttpResponse | None:
    """Show only the status while revocations may be missing. Commands on a node still work."""
    is_status = request.method in request_log.READS and request.path.startswith(STATUS_PATHS)
    if (
        is_status
        or hasattr(request, "is_command")
        or not request.path.startswith(("/admin/", "/api/"))
    ):
        return None
    if not (reason := rollback_records.refusal_of_logins()):
        return None
    if request.path.startswith("/api/"):
        return JsonResponse({"code": "ServiceUnavailable", "message": reason}, status=503)
    # Without the request, the page shows nothing of a login that may have been revoked.
    context = {"title": "This region is catching up", "advice": reason}
    return HttpResponse(render_to_string("console/error.html", context), status=503)


def _published_since(began_ms: int) -> list[ReplicationEvent]:
    """Return the last changes of people and tokens, which the worker may have published first."""
    start = event_log.last_position(CONTROL_SHARD) - AWAITED_EVENTS_MAX
    events = (one.event for one in event_log.read_after(CONTROL_SHARD, start, AWAITED_EVENTS_MAX))
    return [
        event
        for event in events
        if event.payload.get("scope") in (PERSON_SCOPE, TOKEN_SCOPE)
        and event.origin_node == identity.load().node_id
        and hlc.physical_ms(event.hlc) >= began_ms
    ]
