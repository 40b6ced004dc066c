"""Changes the region's membership: nodes join, exchange heartbeats and gossip, and leave.

Begin with `joining`, `heartbeat_and_gossip` and `leaving`. `member_table` writes the table. The
names that are exported here are those that cluster/README.md documents for programs.
"""

from cluster.services.hooks import gossip_sections, on_leaving
from cluster.services.leave_progress import LeaveProgress
from cluster.services.node import Node

__all__ = ["LeaveProgress", "Node", "gossip_sections", "on_leaving"]
