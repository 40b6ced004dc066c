"""The endpoint of the cluster port that takes relayed requests."""

from cluster.peer.serving import Caller, serve
from cluster.relay.envelopes import RELAY, RequestEnvelope, ResponseEnvelope


@serve(RELAY)
def answer_relayed_request(caller: Caller, envelope: RequestEnvelope) -> ResponseEnvelope:
    # Imported here because an idle node does not load the admin.
    from cluster.relay import answering

    return answering.answer(envelope)
