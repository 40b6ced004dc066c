"""URLs of the membership on the cluster port."""

from django.urls import path

from cluster.peer import join_requests, views
from cluster.services import token_votes

urlpatterns = [
    path("ping", views.ping),
    path("heartbeat", views.endpoint(views.receive_heartbeat)),
    path("gossip", views.endpoint(views.receive_gossip)),
    path("probe", views.endpoint(views.receive_probe)),
    path("join", views.endpoint(views.receive_join)),
    path("leave", views.endpoint(views.receive_leave)),
    path("vote", views.endpoint(token_votes.receive_vote)),
    path("introduce", join_requests.introduce),
]
