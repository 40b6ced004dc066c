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
    path("_cluster/", include(routes(peers.answer, members.answer_peer, sessions.answer_peer))),
    path("_cluster/", include(routes(history.answer_peer, task_list.answer_peer))),
]
