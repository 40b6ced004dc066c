"""Typed requests to members and paired regions; `cluster.peer.serving` answers them."""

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
