"""URLs of the membership and the relay on the cluster port."""

from django.urls import path

from cluster.peer import auth, join_requests, stream_serving, views
from cluster.peer.serving import routes
from cluster.relay.peer_views import answer_relayed_request

urlpatterns = [
    path("ping", views.ping),
    path("tls/proof", auth.prove_certificate),
    path("stream", stream_serving.open_stream),
    *routes(
        views.receive_heartbeat,
        views.receive_gossip,
        views.receive_probe,
        views.receive_join,
        views.receive_leave,
        views.receive_vote,
        answer_relayed_request,
    ),
    path("introduce", join_requests.introduce),
]
