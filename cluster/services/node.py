"""The class `Node`, for programs that embed a node."""

from cluster import conf, selectors
from cluster.core.config import ClusterConfig, ConfigError
from cluster.core.node import ClusterHealth, NodeInfo
from cluster.services import joining, leaving

COPY_SECONDS_MAX = 600.0


class Node:
    """This node as a member of its cluster.

    Raises `ConfigError` if this node's settings differ from `config`.
    """

    def __init__(self, config: ClusterConfig) -> None:
        running = conf.cluster_config()
        fields = ClusterConfig.__dataclass_fields__
        differing = [n for n in fields if getattr(config, n) != getattr(running, n)]
        if differing:
            raise ConfigError(
                f"This node runs with a different {', '.join(differing)}. Change its settings "
                "instead."
            )
        self.config = config

    def start(self) -> NodeInfo:
        """Start the node, and go as far towards an active member as is possible now.

        If no seed node responds yet, the node is still starting when this returns. The worker goes
        on.
        """
        joining.start()
        joining.advance_startup()
        joining.wait_for_copy(COPY_SECONDS_MAX)
        return selectors.read_fresh_snapshot().own

    def get_members(self) -> list[NodeInfo]:
        return selectors.members()

    def get_health(self) -> ClusterHealth:
        return selectors.health()

    def leave(self) -> list[str]:
        """Leave the cluster; return the nodes that were notified.

        Raises `ClusterConflict` if none could be.
        """
        return leaving.leave()
