"""Passes a request of another region on to the member that it names; see `cluster.node_affinity`.

The request keeps its signature, so that member checks it as if it had come directly.
"""

from collections.abc import Iterable, Mapping
from functools import partial

from django.http import HttpRequest, HttpResponse

from cluster import node_affinity, selectors, transport
from cluster.core.node import NodeInfo
from cluster.rpc import recent_failures
from rs3gw.common import database, identity
from rs3gw.common.slots import Slot

# The member may have to read a very large body before it answers.
TIMEOUT_SECONDS = 120.0
SKIP_SECONDS = 10.0
READ_BYTES = 256 * 1024
_RECEIVER_KEY = "HTTP_" + node_affinity.HEADER.upper().replace("-", "_")
_RELAYED, _RELAYED_KEY = "X-Rs3gw-Relayed", "HTTP_X_RS3GW_RELAYED"
# The member that takes a batch of this size, if the named one has no room for it.
receiver_with_room: Slot[[int, str], NodeInfo | None] = Slot()


def other_receiver(request: HttpRequest, content: bytes) -> NodeInfo | None:
    """Return the member that is to answer a request; None for this node."""
    if _RELAYED_KEY in request.META:
        return None
    node = _named_receiver(request)
    if request.path == node_affinity.EVENTS_PATH:
        node = receiver_with_room(len(content), (node or identity.load()).node_id) or node
    return None if node is None or node.is_self else node


def _named_receiver(request: HttpRequest) -> NodeInfo | None:
    node_id = request.META.get(_RECEIVER_KEY)
    if not node_id or recent_failures.is_failing(node_id, within_seconds=SKIP_SECONDS):
        return None
    return next((n for n in selectors.routable() if n.node_id == node_id and not n.is_self), None)


def relay(
    request: HttpRequest, node: NodeInfo, signature: Mapping[str, str], content: bytes | None
) -> HttpResponse:
    """Return a member's response to a request; `content` is its body if that was read already.

    Raises:
        PeerUnreachable: The member does not answer.
    """
    chunks: Iterable[bytes] = iter(partial(request.META["wsgi.input"].read, READ_BYTES), b"")
    signature = {**signature, _RELAYED: "1"}
    client = transport.PeerClient(node.address, node_id=node.node_id, signature=signature)
    database.release_connections()
    try:
        answer = client.send_stream(
            request.method or "",
            request.META.get("RAW_URI") or request.get_full_path(),
            chunks if content is None else [content],
            None if content is None else len(content),
            content_type=request.content_type or "",
            timeout_seconds=TIMEOUT_SECONDS,
        )
    except transport.PeerRefused as error:
        response = HttpResponse(error.body, status=error.status, content_type="application/json")
        if error.retry_after_seconds:
            response["Retry-After"] = str(int(error.retry_after_seconds))
        return response
    return HttpResponse(answer.body, content_type=answer.headers.get("content-type"))
