"""Middleware that shares a change of people as soon as it is made."""

from contextlib import suppress

from django.db import DatabaseError
from django.http import HttpRequest, HttpResponse

from replication.core.events import ReplicationEvent
from replication.log import event_log
from replication.log.writes import write_modes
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
# The response waits until the members have this many changes; a login makes one or two.
AWAITED_EVENTS_MAX = 3


def share_people(get_response: Respond) -> Respond:
    """Send changes of people to the other nodes at once; the worker would take some seconds."""

    def respond(request: HttpRequest) -> HttpResponse:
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
