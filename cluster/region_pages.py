"""Lets one admin page show data that each node has for itself, such as its disks, for all nodes.

The admin is the web interface, and a region is a cluster of nodes. Such a page has two addresses:
`/admin/disks/` shows every node of the region, and `/admin/node/<id>/disks/` shows only one node.

A view that is decorated with `with_node_values` gets one *value* from each node, such as the list
of that node's disks. To collect the values, the node that renders the page requests the same page
from every node, with `VALUE_PARAMETER` added. These requests go through the *relay*
(`cluster.relay`), which runs a request on a given node with the logged-in person's permissions.

The other functions serve the buttons, links and messages of such a page, which concern one node.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import wraps

from django.contrib import messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect, JsonResponse
from django.urls import reverse

from cluster import relay, selectors
from rs3gw.common import identity, json_codec
from rs3gw.common.web.node_urls import at_node
from rs3gw.common.web.pages import View

# With this query parameter, a page answers with the node's value as JSON instead of HTML.
VALUE_PARAMETER = "node-value"
NO_NODE_NAMED = (
    "Nothing was done, because the address named no node. Open the page again, and use the button "
    "beside the node that you mean."
)


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeValues[T]:
    """The value that each node has reported for one admin page, such as its disks or its settings.

    Attributes:
        known: The value of each node that has answered, by node ID and in the order of the IDs.
        unknown: For each remaining node, a sentence that says why its value is not known.
        names_nodes: Whether the page should show the name of the node beside each value. It is
            False in a region of one node.
    """

    known: Mapping[str, T]
    unknown: Mapping[str, str] = field(default_factory=dict)
    names_nodes: bool


def is_for_one_node(request: HttpRequest) -> bool:
    """Return whether a request concerns only this node, and not the whole region.

    That is the case if the request's address names this node, or if the region has no other node.
    """
    # A request to `/admin/node/<id>/...` always arrives through the relay, even if it names the
    # node that has received it. So does a request in which a node asks for this node's value.
    # `peers` returns the other nodes of the region.
    return relay.is_relayed(request) or not selectors.peers()


def needs_named_node(view: View) -> View:
    """Decorate a view that acts on one node, so that it refuses a request that names no node.

    Behind a load balancer, such a request would act on whichever node receives it. A refused
    request is redirected to the list of nodes, with an error message. In a region of one node,
    every request is admitted.
    """

    @wraps(view)
    def admit(request: HttpRequest, **arguments: str) -> HttpResponse:
        if is_for_one_node(request):
            return view(request, **arguments)
        messages.error(request, NO_NODE_NAMED)
        return HttpResponseRedirect(reverse("admin:nodes"))

    return admit


def page_url(name: str, *args: object, node_id: str = "") -> str:
    """Return the address of an admin page for the node `node_id`, or for this node if that is "".

    `name` and `args` are the URL name and its arguments, as for Django's `reverse`. The result is,
    for example, `/admin/node/node-1/disks/`, or just `/admin/disks/` in a region of one node.
    """
    url = reverse(name, args=args)
    if not selectors.peers():
        return url
    return at_node(url, node_id or identity.load().node_id)


def with_node_values[T](shape: type[T], read: Callable[[HttpRequest], T]) -> Callable[[View], View]:
    """Return a decorator that passes a view the `NodeValues` of its page as a second argument.

    The decorated view also answers the requests in which other nodes ask for this node's value. Put
    the decorator below the check of permissions, so that the check covers those requests too.

    Args:
        shape: The type of the value, by which the JSON from other nodes is decoded.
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


def gather[T](
    request: HttpRequest, path: str, shape: type[T], read: Callable[[HttpRequest], T]
) -> NodeValues[T]:
    """Collect the values of the page at `path`: from this node only, or from all nodes.

    `is_for_one_node` decides between the two. A node that does not answer, or whose answer cannot
    be decoded, is listed in `unknown`. `shape` and `read` are as in `with_node_values`.
    """
    if is_for_one_node(request):
        value_by_node = {identity.load().node_id: read(request)}
        return NodeValues(known=value_by_node, names_nodes=bool(selectors.peers()))
    known: dict[str, T] = {}
    unknown: dict[str, str] = {}
    # `ask_all` asks this node too, and returns the answers in the order of the node IDs.
    answers = relay.ask_all(request, path, {**request.GET.dict(), VALUE_PARAMETER: "1"})
    for answer in answers:
        why_no_answer = answer.unknown
        if why_no_answer:
            unknown[answer.node_id] = why_no_answer
            continue
        try:
            known[answer.node_id] = json_codec.decode(shape, answer.json()["value"])
        except ValueError, KeyError, TypeError:
            unknown[answer.node_id] = (
                f"The answer of {answer.node_id} cannot be read. Check that all nodes run the "
                "same release."
            )
    return NodeValues(known=known, unknown=unknown, names_nodes=True)


def with_own_node(words: str) -> str:
    """Return a suffix that names this node in a message; "" in a region of one node.

    For example, `with_own_node("on")` returns " on node-1", with a leading space.
    """
    return f" {words} {identity.load().node_id}" if selectors.peers() else ""
