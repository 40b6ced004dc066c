"""The endpoint where nodes without the cluster secret ask to join with a token."""

import functools
import json
import threading
from http import HTTPStatus

from django.http import HttpRequest, HttpResponse, HttpResponseBase
from django.views.decorators.csrf import csrf_exempt
from django.views.decorators.http import require_POST

from cluster.core.membership import MalformedMessage
from cluster.peer.auth import PeerView, problem, signed
from cluster.services import token_admission
from cluster.services.errors import ClusterConflict, NotNow
from rs3gw.common import clock, shared
from rs3gw.common.errors import Rs3gwError

SCOPE = "join"
BODY_BYTES_MAX = 4096
# A waiting node asks once a second.
ASKED_PER_MINUTE = 180
CALLERS_MAX = 1000


class Allowance:
    """Allows a number of requests a minute for each caller, and ten times as many in total."""

    def __init__(self, per_minute: int) -> None:
        self._per_minute = per_minute
        self._asked: dict[str, int] = {}
        self._total = 0
        self._minute = 0

    def take(self, caller: str, now: float) -> bool:
        minute = int(now // 60)
        if minute != self._minute:
            self._minute, self._asked, self._total = minute, {}, 0
        count = self._asked.get(caller, 0)
        is_full = caller not in self._asked and len(self._asked) >= CALLERS_MAX
        if count >= self._per_minute or self._total >= 10 * self._per_minute or is_full:
            return False
        self._asked[caller] = count + 1
        self._total += 1
        return True


_allowance = shared.in_supervisor(__name__, Allowance(ASKED_PER_MINUTE))
_counting = threading.Lock()


class TooOften(Rs3gwError):
    code = "TooOften"
    retryable = True
    default_message = "Too many requests to join. Wait for a minute."


def limited(view: PeerView) -> PeerView:
    """Limit the requests of each address before any other work is done for them."""

    @csrf_exempt
    @functools.wraps(view)
    def wrapper(request: HttpRequest, *args: object, **kwargs: object) -> HttpResponseBase:
        with _counting:
            may = _allowance.take(str(request.META.get("REMOTE_ADDR", "")), clock.monotonic())
        if not may:
            return problem(HTTPStatus.TOO_MANY_REQUESTS, TooOften())
        return view(request, *args, **kwargs)

    return wrapper


@limited
@signed(scopes=(SCOPE,))
@require_POST
def introduce(request: HttpRequest) -> HttpResponse:
    """Let in a node that proves a join token, or tell it to wait."""
    peer, body = request.peer, request.peer_body  # type: ignore[attr-defined]
    try:
        if len(body) > BODY_BYTES_MAX:
            raise MalformedMessage(f"A request to join may have at most {BODY_BYTES_MAX} bytes.")
        answer = token_admission.introduce(peer.scope, peer.node_id, json.loads(body))
    except (ValueError, RecursionError):
        return problem(HTTPStatus.BAD_REQUEST, MalformedMessage("The body is not JSON."))
    except MalformedMessage as error:
        return problem(HTTPStatus.BAD_REQUEST, error)
    except NotNow as error:
        return problem(HTTPStatus.SERVICE_UNAVAILABLE, error)
    except ClusterConflict as error:
        return problem(HTTPStatus.CONFLICT, error)
    response = HttpResponse(json.dumps(answer), content_type="application/json")
    response["Cache-Control"] = "no-store"
    return response
