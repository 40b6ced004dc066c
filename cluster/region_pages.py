"""Admin pages that show, for the whole region, things that belong to single nodes.

Such a page has two addresses. `/admin/disks/` shows every node, and `/admin/node/<id>/disks/` only
the node that it names. The page is drawn from one typed value for each node, such as its disks.
The node that draws the page asks each member for that value at the page's own address, so every
member checks the person's rights as the page does.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import wraps
from typing import Generic, TypeVar

from django.contrib import messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect, JsonResponse
from django.urls import reverse

from cluster import relay, selectors
from rs3gw.common import identity, json_codec
from rs3gw.common.web.node_urls import at_node
from rs3gw.common.web.pages import View

T = TypeVar("T")
# With this query parameter, a page answers with the value of the node as JSON.
VALUE_PARAMETER = "node-value"
NO_NODE_NAMED = (
    "Nothing was done, because the address named no node. Open the page again, and use the button "
    "beside the node that you mean."
)


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeValues(Generic[T]):
    """What each node has reported for one admin page, such as its disks or its settings.

    Attributes:
        known: The value of each node that has answered, in the order of the node IDs.
        unknown: For each other node, a sentence that says why its value is not known.
        names_nodes: False on a lone node, whose pages need not say whose things they show.
    """

    known: Mapping[str, T]
    unknown: Mapping[str, str] = field(default_factory=dict)
    names_nodes: bool


def is_for_one_node(request: HttpRequest) -> bool:
    """Return whether a request means this node: its address names it, or there is no other."""
    return relay.is_relayed(request) or not selectors.peers()


def needs_named_node(view: View) -> View:
    """Make a view refuse a request whose address names no node, unless this node is alone."""

    @wraps(view)
    def admit(request: HttpRequest, **arguments: str) -> HttpResponse:
        if is_for_one_node(request):
            return view(request, **arguments)
        messages.error(request, NO_NODE_NAMED)
        return HttpResponseRedirect(reverse("admin:nodes"))

    return admit


def page_url(name: str, *args: object, node_id: str = "") -> str:
    """Return the address of an admin page at a node, by default this one.

    The addresses of a lone node do not name it.
    """
    url = reverse(name, args=args)
    return at_node(url, node_id or identity.load().node_id) if selectors.peers() else url


def with_node_values(shape: type[T], read: Callable[[HttpRequest], T]) -> Callable[[View], View]:
    """Pass a view the `NodeValues` of its nodes, and answer other nodes that ask for this one's.

    Put the decorator below the check of permissions.

    Args:
        read: Returns the value of this node.
    """

    def decorate(view: View) -> View:
        @wraps(view)
        def answer(request: HttpRequest) -> HttpResponse:
            if VALUE_PARAMETER in request.GET:
                value = json_codec.encode(read(request))
                return JsonResponse({"value": value}, headers={"Cache-Control": "no-store"})
            return view(request, gather(request, request.path, shape, read))

        return answer

    return decorate


def gather(
    request: HttpRequest, path: str, shape: type[T], read: Callable[[HttpRequest], T]
) -> NodeValues[T]:
    """Return the values that the page at `path` has on the nodes which a request means."""
    if is_for_one_node(request):
        own = {identity.load().node_id: read(request)}
        return NodeValues(known=own, names_nodes=bool(selectors.peers()))
    known: dict[str, T] = {}
    unknown: dict[str, str] = {}
    answers = relay.ask_all(request, path, {**request.GET.dict(), VALUE_PARAMETER: "1"})
    for answer in answers:
        if answer.unknown:
            unknown[answer.node_id] = answer.unknown
            continue
        try:
            known[answer.node_id] = json_codec.decode(shape, answer.json()["value"])
        except (ValueError, KeyError, TypeError):
            unknown[answer.node_id] = (
                f"The answer of {answer.node_id} cannot be read. Check that all nodes run the "
                "same release."
            )
    return NodeValues(known=known, unknown=unknown, names_nodes=True)


def with_own_node(words: str) -> str:
    """Return words such as " on node-1" for a message about this node; "" on a lone node."""
    return f" {words} {identity.load().node_id}" if selectors.peers() else ""
