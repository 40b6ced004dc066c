"""Serves the endpoint at which other nodes hand over admin and REST requests meant for this node.

The endpoint is on the cluster port, where nodes call each other. `cluster.relay` explains why
requests are relayed.
"""

from cluster.peer.serving import Caller, serve
from cluster.relay.envelopes import RELAY, RequestEnvelope, ResponseEnvelope


@serve(RELAY)
def answer_relayed_request(caller: Caller, envelope: RequestEnvelope) -> ResponseEnvelope:
    """Run the view that a relayed request names, and return its response to the calling node."""
    # Imported here because an idle node does not load the admin.
    from cluster.relay import answering

    return answering.answer(envelope)
