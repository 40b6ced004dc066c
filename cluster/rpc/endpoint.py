"""Declares an operation of the cluster port once, for both its callers and its view."""

from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass, replace
from typing import Any, NoReturn, cast
from urllib.parse import quote

from cluster.rpc.body_formats import Format, Query
from cluster.transport import REQUEST_TIMEOUT_SECONDS

MEMBERS_AND_REGIONS = ("cluster", "pair")


@dataclass(frozen=True, slots=True)
class Endpoint[Request, Answer]:
    """An operation that one node offers to others.

    Attributes:
        path: Begins with `/_cluster/`. It may end in `<name>`, which `at` fills in.
        timeout_seconds: How long a peer may stay silent, unless the caller says otherwise.
        scopes: Who may call it: "cluster" for members, "pair" for paired regions.
        is_frequent: Members get it as a frame; see `member_streams`. It must be a plain POST.
        is_idempotent: False if a request that may have been carried out must not be sent again
            after its connection was lost.
    """

    method: str
    path: str
    _: KW_ONLY
    request: Format[Request] | Query[Request]
    answer: Format[Answer]
    timeout_seconds: float = REQUEST_TIMEOUT_SECONDS
    scopes: tuple[str, ...] = ("cluster",)
    is_frequent: bool = False
    is_idempotent: bool = True
    path_argument: str = ""

    def at(self, argument: str) -> Endpoint[Request, Answer]:
        """Return this endpoint with a value for the `<name>` at the end of its path."""
        return replace(self, path_argument=argument)

    def parsed_by[Parsed](self, parse: Callable[[Answer], Parsed]) -> Endpoint[Request, Parsed]:
        """Return this endpoint for a caller that parses further; an error is a broken response."""
        untyped = cast("Endpoint[Request, Any]", self)
        return replace(untyped, answer=self.answer.converted(parse, _fail_if_served))

    def encode(self, request: Request) -> tuple[str, bytes, str]:
        """Return the target, the body and the content type of a request."""
        path = self.path
        if path.endswith(">"):
            path = path.partition("<")[0] + quote(self.path_argument, safe="")
        if isinstance(self.request, Query):
            query = self.request.encode(request)
            return f"{path}?{query}" if query else path, b"", ""
        return path, self.request.encode(request), self.request.content_type


def _fail_if_served(_: object) -> NoReturn:
    raise AssertionError("An endpoint from parsed_by is only for callers.")
