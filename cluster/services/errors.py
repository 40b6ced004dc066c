"""Errors of membership changes."""

from cluster import conf
from rs3gw.common import node_confirmation
from rs3gw.common.errors import Rs3gwError


class ClusterConflict(Rs3gwError):
    """The node or the region is in a state in which this is not possible."""

    code = "ClusterConflict"


class NodeIdTaken(ClusterConflict):
    """Another node that is up has the same name."""

    code = "NodeIdTaken"


class TokenRefused(ClusterConflict):
    """A node cannot join with its token, now or later."""

    code = "TokenRefused"


class RetryLater(ClusterConflict):
    """The same request may succeed in a moment, here or at another member."""

    code = "NotNow"
    retryable = True


def require_enabled() -> None:
    """Raise `ClusterConflict` on a node that is in no cluster."""
    if node_confirmation.is_rehearsal():
        raise ClusterConflict("This node is a rehearsal: no node or region can connect to it.")
    if not conf.is_enabled():
        raise ClusterConflict("Clustering is off on this node: set RS3GW_CLUSTER_ENABLED=true.")
