"""Receives the admin and REST requests that other nodes forward ("relay") to this node.

Some data, such as the state of a node's disks, exists only on that node, but a load balancer may
send a request for it to any node. That node checks the login, packs the HTTP request into a
`RequestEnvelope`, and sends it here. The response goes back in a `ResponseEnvelope`.

`@serve` makes a function the handler of a signed node-to-node call, here the call `RELAY`.
"""

from cluster.peer.serving import Caller, serve
from cluster.relay.envelopes import RELAY, RequestEnvelope, ResponseEnvelope


@serve(RELAY)
def answer_relayed_request(caller: Caller, envelope: RequestEnvelope) -> ResponseEnvelope:
    """Run the view that a relayed request names, and return its response to the calling node."""
    # `answering` imports Django's admin, which a node does not load until it is needed.
    from cluster.relay import answering

    return answering.answer(envelope)
