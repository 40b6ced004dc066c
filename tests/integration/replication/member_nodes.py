"""Members of a region, as the write modes see them."""

from cluster.core.node import NodeInfo, NodeState
from rs3gw.common import clock


def node(node_id):
    return NodeInfo(
        node_id=node_id,
        address="127.0.0.1:1",
        state=NodeState.ACTIVE,
        last_seen=clock.utcnow(),
    )
