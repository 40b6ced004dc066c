"""Turns functions into the views of declared endpoints.

A function gets the caller and the decoded request, and returns the response. Signatures, methods,
malformed requests and encoding are handled here.
"""

import contextlib
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from django.conf import settings
from django.http import HttpResponse, HttpResponseNotAllowed, JsonResponse
from django.urls import URLPattern, path

from cluster.core.membership import MalformedMessage
from cluster.peer.auth import PeerView, SignedRequest, error_response, signed
from cluster.rpc import Endpoint
from cluster.rpc.body_formats import PARSE_ERRORS, Query
from rs3gw.common.errors import Rs3gwError

PAIR_PREFIX = "pair:"
PATH_PREFIX = "/_cluster/"


class RequestRefused(Rs3gwError):
    """A view refuses a request; the caller gets `PeerRefused` with this status."""

    status = 400


class MalformedRequest(RequestRefused):
    code = "MalformedRequest"
    default_message = "This node cannot read the request."


@dataclass(frozen=True, slots=True)
class Caller:
    """The node that signed a request, and the value of the `<name>` in the endpoint's path."""

    node_id: str
    scope: str = ""
    path_argument: str = ""
    actor: int = 0

    @property
    def region(self) -> str:
        is_paired = self.scope.startswith(PAIR_PREFIX)
        return self.scope.removeprefix(PAIR_PREFIX) if is_paired else str(settings.RS3GW_REGION)

    @property
    def is_member(self) -> bool:
        return bool(self.region == settings.RS3GW_REGION)


@dataclass(frozen=True, slots=True)
class Handler[Request, Answer]:
    """A function and the endpoint that it responds."""

    endpoint: Endpoint[Request, Answer]
    function: Callable[[Caller, Request], Answer]
    statuses: Mapping[type[Rs3gwError], int]
    malformed: type[Rs3gwError]

    def respond(self, request: SignedRequest, path_argument: str = "") -> HttpResponse:
        caller = Caller(request.peer.node_id, request.peer.scope, path_argument, request.peer.actor)
        expected, answer = self.endpoint.request, self.endpoint.answer
        try:
            with reject_parse_errors(self.malformed):
                if isinstance(expected, Query):
                    decoded = expected.decode(request.GET)
                else:
                    decoded = expected.decode(request.peer_body)
            body = answer.encode(self.function(caller, decoded))
        except Rs3gwError as error:
            status = self._status_of(error)
            if status is None:
                raise
            return error_response(status, error)
        return HttpResponse(body, content_type=answer.content_type)

    def _status_of(self, error: Rs3gwError) -> int | None:
        if isinstance(error, RequestRefused):
            return error.status
        if error.retryable:
            return 503
        statuses: dict[type[Rs3gwError], int] = {MalformedMessage: 400, **self.statuses}
        return next((code for kind, code in statuses.items() if isinstance(error, kind)), None)


def serve[Request, Answer](
    endpoint: Endpoint[Request, Answer],
    statuses: Mapping[type[Rs3gwError], int] | None = None,
    *,
    malformed: type[Rs3gwError] = MalformedRequest,
) -> Callable[[Callable[[Caller, Request], Answer]], Handler[Request, Answer]]:
    """Declare the function that answers an endpoint.

    `statuses` turns its errors into refusals. `malformed` is the error for an unreadable request.
    """
    return lambda function: Handler(endpoint, function, statuses or {}, malformed)


@contextlib.contextmanager
def reject_parse_errors(malformed: type[Rs3gwError] = MalformedRequest) -> Iterator[None]:
    """Refuse the request with 400 if the code inside fails to parse it."""
    try:
        yield
    except MalformedMessage:
        raise
    except PARSE_ERRORS as error:
        raise malformed(f"The request is invalid: {str(error)[:200]}.") from None


def routes(*handlers: Handler[Any, Any]) -> list[URLPattern]:
    """Return the URL patterns of handlers, relative to `/_cluster/`."""
    by_path: dict[str, dict[str, Handler[Any, Any]]] = defaultdict(dict)
    for handler in handlers:
        by_path[handler.endpoint.path][handler.endpoint.method] = handler
    return [path(name.removeprefix(PATH_PREFIX), _build_view(one)) for name, one in by_path.items()]


def _build_view(by_method: Mapping[str, Handler[Any, Any]]) -> PeerView:
    scopes = {handler.endpoint.scopes for handler in by_method.values()}
    assert len(scopes) == 1, "The endpoints of one path need the same scopes."

    @signed(scopes=scopes.pop())
    def view(request: SignedRequest, **arguments: str) -> HttpResponse:
        handler = by_method.get(request.method or "")
        if handler is None:
            return HttpResponseNotAllowed(by_method)
        return handler.respond(request, *arguments.values())

    return view


def refusal(status: int, code: str, message: str) -> JsonResponse:
    """Return the error response of a view that reads its request itself."""
    return JsonResponse({"code": code, "message": message}, status=status)


def retry_later(code: str, message: str, seconds: int) -> JsonResponse:
    """Return a response with status 429, which asks the sender to retry after these seconds."""
    response = refusal(429, code, message)
    response["Retry-After"] = str(seconds)
    return response
