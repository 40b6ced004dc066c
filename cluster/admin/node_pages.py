"""Serves the admin addresses `/admin/node/NAME/...` by forwarding each request to the node NAME.

Some admin pages show things that belong to one node, such as its disks. Behind a load balancer any
node of the region (the cluster) may receive the request, so the address of such a page names its
node, and `cluster.relay` carries the request there.
"""

from http import HTTPStatus

from django.contrib import admin
from django.http import HttpRequest, HttpResponse
from django.shortcuts import render

from cluster import relay
from cluster.relay import sending
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.rest.api_errors import status_of
from rs3gw.common.web import pages


@pages.page("node/<str:node_id>/<path:rest>", name="at-node")
def page_at_node(request: HttpRequest, node_id: str, rest: str) -> HttpResponse:
    """Forward a request to the node in its address, and return that node's response.

    The node may be this one, which then answers in the same thread, without a network request.

    If the node does not exist or does not answer, the result is an error page, with one exception.
    When a button on another page has posted to an unavailable node, the browser is redirected back
    to the page with the button, which shows the error as a message.

    Args:
        rest: The remainder of the address. It is unused, because the whole request is forwarded.
    """
    try:
        return relay.forward(request, node_id)
    except Rs3gwError as error:
        # Redirecting back to this very page would only ask the unavailable node again. A request
        # without a `Referer` header counts as coming from this page.
        referring_url = request.headers.get("Referer", request.path)
        # `Referer` is a full URL with scheme and host, hence the test for a substring.
        comes_from_this_page = request.path in referring_url
        is_button_on_other_page = request.method == "POST" and not comes_from_this_page
        if is_button_on_other_page and isinstance(error, relay.NodeUnavailable):
            # Queue the error as a Django message, which the next page displays.
            sending.show_problem(request, error.message)
            return pages.redirect_back(request)
        http_status = status_of(error)
        is_unknown_node = http_status == HTTPStatus.NOT_FOUND
        title = "This node does not exist" if is_unknown_node else f"{node_id} is unavailable"
        context = {
            **admin.site.each_context(request),
            "title": title,
            "advice": error.message,
        }
        return render(request, "console/error.html", context, status=http_status)
