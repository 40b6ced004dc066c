"""Health checks of this node: is it alive, and does it accept clients?"""

from django.db import Error as DatabaseError
from django.db import connection
from django.http import HttpRequest, HttpResponse
from django.views.decorators.cache import never_cache
from django.views.decorators.http import require_safe

from cluster import selectors as cluster
from cluster.core.node import NodeState
from replication.regions.agreed import rollback_records
from replication.repair import catch_up
from rs3gw.common import hangs, stopping
from rs3gw.common.background_tasks import worker_exits
from rs3gw.common.identity import IdentityError
from rs3gw.monitoring import write_offers
from rs3gw.storage import write_health


@never_cache
@require_safe
def liveness(request: HttpRequest) -> HttpResponse:
    """Return 200 while this process answers."""
    return HttpResponse("ok", content_type="text/plain")


@never_cache
@require_safe
def processes(request: HttpRequest) -> HttpResponse:
    """Return 503 while the worker of `rs3gw serve` crashes again and again, and otherwise 200.

    This is the health check of the container. It is separate from `liveness` and `readiness`,
    because a node without a worker still serves its clients, and must not be taken from them.
    """
    if worker_exits.is_crash_loop():
        return _refusal("the worker crashes again and again; the log says why")
    return HttpResponse("ok", content_type="text/plain")


@never_cache
@require_safe
def readiness(request: HttpRequest) -> HttpResponse:
    """Return 200 while clients should be sent to this node, else 503 and the reason.

    A node that reaches too few members stays ready unless others do better, so that reads go on.
    """
    if reason := why_not_ready() or _broken_storage():
        return _refusal(reason)
    own = write_offers.own_ability()
    if write_offers.do_others_serve_more(own, request.headers.get(write_offers.HEADER, "")):
        return _refusal("cut off: other nodes take the writes that this one must refuse")
    return HttpResponse("ok", content_type="text/plain", headers=write_offers.offer_headers(own))


@never_cache
@require_safe
def quorum(request: HttpRequest) -> HttpResponse:
    """Like `readiness`, but a node without a needed majority fails, whatever the others can do."""
    if reason := why_not_ready() or _broken_storage():
        return _refusal(reason)
    own = write_offers.own_ability()
    if write_offers.lacks_majority(own):
        return _refusal("no majority")
    return HttpResponse("ok", content_type="text/plain", headers=write_offers.offer_headers(own))


def _refusal(reason: str) -> HttpResponse:
    return HttpResponse(reason, status=503, content_type="text/plain")


def _broken_storage() -> str:
    """A node that only lacks room stays ready: clients must reach it to delete objects."""
    problem = write_health.problem()
    return "writes fail" if problem and problem.is_broken else ""


def why_not_ready() -> str:
    if stopping.is_stopping():
        return "stopping"
    if part := hangs.current():
        return f"{part.name.lower()} hangs"
    try:
        with connection.cursor() as cursor:
            cursor.execute("SELECT 1")
        node, removal = cluster.self_info(), cluster.own_removal_record()
        if rollback_records.refusal():
            return "has gone back in time, and fetches what it has lost"
    except DatabaseError:
        return "database"
    except IdentityError:
        return "not initialised"
    if removal is not None:
        return "removed"
    if node.waits_because:
        return f"{node.state}: {node.waits_because}"
    return catch_up.not_ready_reason() if node.state == NodeState.ACTIVE else node.state.value
