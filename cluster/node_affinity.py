"""Keeps the transfers to another region at one of its nodes, even if the address is a balancer's.

The pieces of a body travel over different connections, and must meet. So a response names its node,
and later requests name that node too. `cluster.peer.relaying` passes them on.
"""

from collections.abc import Mapping
from http import HTTPStatus

from rs3gw.common import process_state

HEADER = "X-Rs3gw-Receiver"
EVENTS_PATH = "/_cluster/events"
# Requests whose path begins with one of these must all reach the same node behind an address.
PATHS = (EVENTS_PATH, "/_cluster/bodies", "/_cluster/blobs/wanted", "/_cluster/blobs/possessed")
_receivers: dict[str, str] = process_state.resettable({})


def receiver_at(address: str, path: str) -> str | None:
    """Return the node that is to get a request: "" if none is chosen yet, None if any may."""
    return _receivers.get(address, "") if path.startswith(PATHS) else None


def record_response(address: str, asked: str, status: int, headers: Mapping[str, str]) -> None:
    """Stay with the node that answered a request for `asked`, unless it is failing."""
    node_id = headers.get(HEADER.lower(), "")
    if status >= HTTPStatus.INTERNAL_SERVER_ERROR or not node_id.isprintable():
        node_id = ""
    # Of several requests at once, the first answer decides.
    if _receivers.get(address, "") == asked:
        _receivers[address] = node_id
