"""Sends typed requests to the other nodes of this region, and to paired regions.

An operation is declared once, as an `Endpoint`, for both its callers and its server. `call` sends
it to one node and `call_many` to several, and `cluster.peer.serving` answers it.
"""

from cluster.rpc.body_formats import (
    ACKNOWLEDGED,
    EMPTY,
    JSON_OBJECT,
    Format,
    bytes_of,
    constant,
    json_of,
    query_of,
    text_of,
)
from cluster.rpc.calls import (
    Peer,
    PeerGroup,
    Replies,
    call,
    call_many,
    call_with_headers,
    start_calls,
)
from cluster.rpc.endpoint import MEMBERS_AND_REGIONS, Endpoint

__all__ = [
    "ACKNOWLEDGED",
    "EMPTY",
    "JSON_OBJECT",
    "MEMBERS_AND_REGIONS",
    "Endpoint",
    "Format",
    "Peer",
    "PeerGroup",
    "Replies",
    "bytes_of",
    "call",
    "call_many",
    "call_with_headers",
    "constant",
    "json_of",
    "query_of",
    "start_calls",
    "text_of",
]
