"""URLs of the membership on the cluster port."""

from django.urls import path

from cluster.peer import auth, join_requests, stream_serving, views
from cluster.peer.serving import routes

urlpatterns = [
    path("ping", views.ping),
    path("tls/proof", auth.prove_certificate),
    path("stream", stream_serving.open_stream),
    *routes(
        views.receive_heartbeat,
        views.receive_hang,
        views.receive_gossip,
        views.receive_probe,
        views.receive_join,
        views.receive_leave,
        views.receive_vote,
    ),
    path("introduce", join_requests.introduce),
]
