"""Middleware that shares a change of people as soon as it is made."""

from contextlib import suppress

from django.db import DatabaseError
from django.http import HttpRequest, HttpResponse

from replication.log.writes import write_modes
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.logs import request_log
from rs3gw.common.web.middleware import Respond
from rs3gw.shared_people import people_registers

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
# The response waits until the members have this many changes; a login makes one or two.
AWAITED_EVENTS_MAX = 3


def share_people(get_response: Respond) -> Respond:
    """Send changes of people to the other nodes at once; the worker would take some seconds."""

    def respond(request: HttpRequest) -> HttpResponse:
        response = get_response(request)
        is_change = request.method not in request_log.READS and response.status_code < 400
        if is_change and request.path.startswith(PEOPLE_PATHS):
            # The worker tries again, and logs what fails.
            with suppress(Rs3gwError, DatabaseError):
                for event in people_registers.publish_changes()[-AWAITED_EVENTS_MAX:]:
                    write_modes.wait_for_members(event)
        return response

    return respond
