"""Changes of the membership. The names here are those that `cluster/README.md` documents."""

from cluster.services.hooks import gossip_sections, on_leaving
from cluster.services.leave_progress import LeaveProgress
from cluster.services.node import Node

__all__ = ["LeaveProgress", "Node", "gossip_sections", "on_leaving"]
