"""URLs of the membership API."""

from cluster.api import secret, tokens
from cluster.api.views import MatrixView, NodeLeaveView, NodesView, NodeView
from rs3gw.common.rest.api_paths import api_path

urlpatterns = [
    api_path("matrix", MatrixView.as_view(), name="cluster-matrix"),
    api_path("nodes", NodesView.as_view(), name="cluster-nodes"),
    api_path("nodes/<str:node_id>", NodeView.as_view(), name="cluster-node"),
    api_path("nodes/<str:node_id>/leave", NodeLeaveView.as_view(), name="cluster-node-leave"),
    api_path("secret", secret.SecretView.as_view(), name="cluster-secret"),
    api_path("join-tokens", tokens.JoinTokensView.as_view(), name="cluster-join-tokens"),
    api_path(
        "join-tokens/<str:token_id>/approve", tokens.ApproveView.as_view(), name="join-approve"
    ),
    api_path("join-tokens/<str:token_id>/refuse", tokens.RefuseView.as_view(), name="join-refuse"),
    api_path("join-tokens/<str:token_id>/revoke", tokens.RevokeView.as_view(), name="join-revoke"),
]
