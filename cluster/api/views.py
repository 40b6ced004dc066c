"""`/api/cluster/nodes` and `/api/cluster/matrix`: nodes, their connections, and their departure."""

from dataclasses import asdict

from drf_spectacular.utils import extend_schema
from rest_framework import status
from rest_framework.exceptions import NotFound
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from cluster import selectors
from cluster.api.serializers import (
    LeaveRunSerializer,
    LeaveSerializer,
    LeftSerializer,
    MatrixSerializer,
    NodeDetailSerializer,
    NodeSerializer,
    NodesSerializer,
)
from cluster.core.node import NodeInfo
from cluster.models import LeaveRun
from cluster.services import leaving, reachability
from cluster.services.errors import ClusterConflict
from rs3gw.common.api_operations import operation


class NodesView(APIView):
    @operation("cluster_nodes_list", answer=NodesSerializer)
    def get(self, request: Request) -> Response:
        """Return the nodes that have not left, as the answering node knows them."""
        return Response({"nodes": NodeSerializer(selectors.members(), many=True).data})


class MatrixView(APIView):
    @operation("cluster_matrix_retrieve", answer=MatrixSerializer)
    def get(self, request: Request) -> object:
        """Return which nodes hear and reach each other, as reported to the answering node."""
        names, rows = reachability.matrix()
        one_way = [list(pair) for pair in reachability.asymmetric(rows)]
        return {"nodes": names, "views": rows, "one_way": one_way}


class NodeView(APIView):
    @operation("cluster_nodes_retrieve", answer=NodeDetailSerializer)
    def get(self, request: Request, node_id: str) -> object:
        """Return a node and the latest changes of its state."""
        node = _find(node_id)
        names = ("commit", "is_stopping", "protocol", "shown_state", "waits_because")
        values: dict[str, object] = {**asdict(node), **{n: getattr(node, n) for n in names}}
        values["transitions"] = selectors.transitions(node_id)
        return values


class NodeLeaveView(APIView):
    @operation("cluster_nodes_leave_retrieve", answer=LeaveRunSerializer)
    def get(self, request: Request, node_id: str) -> object:
        """Return the progress of the answering node's latest leave."""
        return _own_run(node_id)

    @extend_schema(
        operation_id="cluster_nodes_leave",
        request=LeaveSerializer,
        responses={200: LeftSerializer, 202: LeaveRunSerializer},
    )
    def post(self, request: Request, node_id: str) -> Response:
        """Let the answering node leave in the background, or remove another one that failed."""
        wish = LeaveSerializer(data=request.data)
        wish.is_valid(raise_exception=True)
        node, name = _find(node_id), request.user.get_username()
        if node.is_self:
            run = leaving.request_leave(name)
            return Response(LeaveRunSerializer(run).data, status.HTTP_202_ACCEPTED)
        is_forced = wish.validated_data["is_forced"]
        leaving.remove(node_id, is_forced=is_forced, removed_by=name)
        names = [peer.node_id for peer in selectors.routable() if not peer.is_self]
        return Response(LeftSerializer({"node_id": node_id, "told": names}).data)

    @operation("cluster_nodes_leave_cancel", answer=LeaveRunSerializer)
    def delete(self, request: Request, node_id: str) -> object:
        """Cancel the answering node's leave, unless it has left already."""
        run = _own_run(node_id)
        if not leaving.cancel_leave():
            raise ClusterConflict("This node is not leaving.")
        run.refresh_from_db()
        return run


def _own_run(node_id: str) -> LeaveRun:
    """Return the latest leave of this node; only a node itself knows its progress."""
    own = selectors.self_info()
    if node_id != own.node_id:
        raise NotFound(f"Ask {node_id} itself; this is {own.node_id}.")
    run = LeaveRun.objects.first()
    if run is None:
        raise NotFound(f"{node_id} was never asked to leave.")
    return run


def _find(node_id: str) -> NodeInfo:
    node = selectors.member(node_id)
    if node is None:
        raise NotFound(f"No node {node_id} is in the cluster.")
    return node
