"""Provides the base class for REST views whose data belong to one node, such as its disks.

Behind a load balancer, any node of the cluster may receive a request. So these views take the query
parameter `node`, which says whose data are meant:

- `?node=NAME`: the receiving node checks the login, and forwards ("relays") the request to the node
  whose `node_id` is NAME. The same view runs there, and its response is passed back.
- `?node=all`: a GET is relayed to every node, and the answers are returned in one list.
- Without the parameter, the receiving node answers for itself.
"""

from typing import Any

from django.http import HttpResponse
from drf_spectacular.openapi import AutoSchema
from drf_spectacular.utils import OpenApiParameter
from rest_framework.exceptions import ValidationError
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from cluster.relay import sending
from cluster.relay.sending import ALL_NODES, NODE_PARAMETER
from rs3gw.common import identity

# The response header that names the node for which the view has run.
NODE_HEADER = "X-Rs3gw-Node"
# The descriptions of the parameter `node` in the OpenAPI document.
_ONE_NODE = (
    "The node that answers, whichever node gets the request. By default the one that gets it."
)
_ALL_NODES = (
    f" With `{ALL_NODES}`, the answer is a list `nodes`, in which each `node` has its `answer`, or "
    "says in `unknown` why there is none."
)


class _SchemaWithNode(AutoSchema):
    """Adds the parameter `node` to the OpenAPI description of each operation of a view."""

    def get_override_parameters(self) -> list[Any]:
        text = (_ONE_NODE + _ALL_NODES) if self.method == "GET" else _ONE_NODE
        return [
            *super().get_override_parameters(),
            OpenApiParameter(NODE_PARAMETER, description=text),
        ]


class _Answered(Exception):
    """Carries the response of other nodes out of `initial`, so that the local view does not run.

    REST framework calls `initial` before the view's `get` or `post`, and only an exception can end
    the request there. `NodeOwnedView.handle_exception` catches this one and returns the response.
    """

    def __init__(self, response: HttpResponse) -> None:
        self.response = response


class NodeOwnedView(APIView):
    # The base class for views that run on the node which `?node=` names. This is a comment because
    # OpenAPI would use a docstring to describe every operation that has no docstring of its own.
    schema = _SchemaWithNode()

    def initialize_request(self, request: Any, *args: Any, **kwargs: Any) -> Request:
        """Keep Django's own request and its raw body, because relaying needs both."""
        self._http_request = request
        if NODE_PARAMETER in request.GET:
            # Django caches a body that is read this way. Otherwise the CSRF check could consume the
            # body by parsing it as a form, and nothing would be left to relay.
            _ = request.body
        return super().initialize_request(request, *args, **kwargs)

    def initial(self, request: Request, *args: Any, **kwargs: Any) -> None:
        """Check the login and its permissions, and relay the request if it is for other nodes.

        If the view runs here, the node's name is added to the response's headers.

        Raises:
            _Answered: The request was relayed, and the exception holds the response.
        """
        super().initial(request, *args, **kwargs)
        node_id = request.query_params.get(NODE_PARAMETER) or identity.load().node_id
        # Only the node that the client has reached asks all nodes. A request that has come through
        # the relay is never sent on to all nodes again.
        if node_id == ALL_NODES and not sending.is_relayed(self._http_request):
            raise _Answered(self._answers_of_all(request))
        if node_id != identity.load().node_id:
            raise _Answered(sending.forward(self._http_request, node_id))
        self.headers[NODE_HEADER] = node_id

    def handle_exception(self, exc: Exception) -> Any:
        """Return the response of a relayed request, and handle real errors as usual."""
        return exc.response if isinstance(exc, _Answered) else super().handle_exception(exc)

    def _answers_of_all(self, request: Request) -> Response:
        """Send a GET to every node, and return each node's answer or why it is unknown.

        Raises:
            ValidationError: The request is not a GET.
        """
        if request.method != "GET":
            raise ValidationError({NODE_PARAMETER: ["A change needs the name of one node."]})
        query = dict(request.query_params.lists())
        answers = sending.ask_all(self._http_request, request.path, query)
        # If a node has not answered, `json()` is None and `unknown` is a sentence that says why.
        # Otherwise `unknown` is "".
        nodes = [
            {"node": answer.node_id, "answer": answer.json(), "unknown": answer.unknown}
            for answer in answers
        ]
        return Response({"nodes": nodes})
