"""The endpoint where nodes without the cluster secret ask to join with a token."""

import threading
from typing import Any

from django.http import HttpRequest, HttpResponse, HttpResponseBase
from django.views.decorators.csrf import csrf_exempt
from django.views.decorators.http import require_POST

from cluster.core.membership import MalformedMessage
from cluster.peer.auth import SignedRequest, error_response, signed
from cluster.peer.serving import Caller, serve
from cluster.peer.views import STATUSES
from cluster.rpc.membership_endpoints import INTRODUCE
from cluster.services import token_admission
from rs3gw.common import clock, process_state, shared_state
from rs3gw.common.errors import Rs3gwError

SCOPE = "join"
BODY_BYTES_MAX = 4096
# A waiting node asks once a second.
REQUESTS_PER_MINUTE = 180
CALLERS_MAX = 1000


class RateLimiter:
    """Allows a number of requests a minute for each caller, and ten times as many in total."""

    def __init__(self, per_minute: int) -> None:
        self._per_minute = per_minute
        self._counts: dict[str, int] = {}
        self._total = 0
        self._minute = 0

    def take(self, caller: str, now: float) -> bool:
        minute = int(now // 60)
        if minute != self._minute:
            self._minute, self._counts, self._total = minute, {}, 0
        count = self._counts.get(caller, 0)
        is_full = caller not in self._counts and len(self._counts) >= CALLERS_MAX
        if count >= self._per_minute or self._total >= 10 * self._per_minute or is_full:
            return False
        self._counts[caller] = count + 1
        self._total += 1
        return True

    def clear(self) -> None:
        self._counts, self._total = {}, 0


_rate_limiter = process_state.resettable(
    shared_state.in_supervisor(__name__, RateLimiter(REQUESTS_PER_MINUTE))
)
_rate_limiter_lock = threading.Lock()


class TooManyRequests(Rs3gwError):
    code = "TooOften"
    retryable = True
    default_message = "Too many requests to join. Wait for a minute."


@csrf_exempt
def introduce(request: HttpRequest) -> HttpResponseBase:
    """Admit a node that proves a join token, or respond that it must wait."""
    # The limit comes first, so that no other work is done for a caller who exceeds it.
    with _rate_limiter_lock:
        is_allowed = _rate_limiter.take(str(request.META.get("REMOTE_ADDR", "")), clock.monotonic())
    return _admit(request) if is_allowed else error_response(429, TooManyRequests())


@signed(scopes=INTRODUCE.scopes)
@require_POST
def _admit(request: SignedRequest) -> HttpResponse:
    if len(request.peer_body) > BODY_BYTES_MAX:
        message = f"A request to join may have at most {BODY_BYTES_MAX} bytes."
        return error_response(400, MalformedMessage(message))
    response = _join_handler.respond(request)
    response["Cache-Control"] = "no-store"
    return response


@serve(INTRODUCE, STATUSES, malformed=MalformedMessage)
def _join_handler(caller: Caller, request: dict[str, Any]) -> dict[str, Any]:
    return token_admission.handle_join_request(
        caller.scope.partition(":")[2], caller.node_id, request
    )
