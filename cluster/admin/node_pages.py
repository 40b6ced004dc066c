"""The addresses `/admin/node/NAME/...`, which that node answers whichever node gets the request."""

from http import HTTPStatus

from django.contrib import admin
from django.http import HttpRequest, HttpResponse
from django.shortcuts import render

from cluster import relay
from cluster.relay import sending
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.rest.api_errors import status_of
from rs3gw.common.web import pages


@pages.page("node/<str:node_id>/<path:rest>", "at-node")
def page_at_node(request: HttpRequest, node_id: str, rest: str) -> HttpResponse:
    """Return the page of a node, or say why that node has not answered."""
    try:
        return relay.forward(request, node_id)
    except Rs3gwError as error:
        is_from_other_page = request.path not in request.headers.get("Referer", request.path)
        is_button = request.method == "POST" and is_from_other_page
        if is_button and isinstance(error, relay.NodeUnavailable):
            sending.show_problem(request, error.message)
            return pages.redirect_back(request)
        status = status_of(error)
        is_missing = status == HTTPStatus.NOT_FOUND
        context = {
            **admin.site.each_context(request),
            "title": "This node does not exist" if is_missing else f"{node_id} is unavailable",
            "advice": error.message,
        }
        return render(request, "console/error.html", context, status=status)
