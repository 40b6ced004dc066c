"""Hooks for other packages, which fill them in `AppConfig.ready`."""

from collections.abc import Callable, Sequence

from cluster.core.electorate import Electorate
from cluster.core.node import NodeInfo
from cluster.services.leave_progress import LeaveProgress

Produce = Callable[[], object]
Consume = Callable[[str, object], None]

# Does one of these peers know changes that this node wrote or confirmed, and now lacks?
# Then the node was restored from an old copy of its data.
on_returning: list[Callable[[Sequence[NodeInfo]], bool]] = []

# Give this node a new writer id. Changes under the old id stay in its log.
on_renewing: list[Callable[[], object]] = []

# Copy everything from this member. The node becomes active when all hooks have returned.
on_joining: list[Callable[[NodeInfo], object]] = []

# Fetch from one more member what is still missing after that copy.
on_catching_up: list[Callable[[NodeInfo], object]] = []

# Check this node's older data against the member that it copied first.
on_copied: list[Callable[[NodeInfo], object]] = []

# May the remaining members form majorities without those that left or were removed?
on_shrinking: list[Callable[[Electorate], bool]] = []

# Hand over what only this node has, and report progress at least once a second.
# An exception keeps the node in the cluster.
on_leaving: list[Callable[[LeaveProgress], object]] = []

# name -> (returns JSON values to send to peers, takes the values that a peer has sent).
gossip_sections: dict[str, tuple[Produce, Consume]] = {}
