"""Paths of the cluster port: signed requests of other nodes, and nothing else."""

from django.urls import include, path

from cluster.peer.serving import routes
from rs3gw.console import task_list
from rs3gw.notifications import peers
from rs3gw.s3.sts import history as sessions
from rs3gw.s3.tiers import members
from rs3gw.usage import history

urlpatterns = [
    path("_cluster/", include("cluster.peer.urls")),
    path("_cluster/", include("replication.peer_urls")),
    path("_cluster/", include(routes(task_list.answer_peer))),
    path("_cluster/storage-class", members.answer_peer),
    path("_cluster/sessions", sessions.answer_peer),
    path("_cluster/usage", history.answer_peer),
    path("_cluster/notifications", peers.answer),
]
