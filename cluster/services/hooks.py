"""Calls from the cluster to the packages that hold data. `rs3gw.wiring` connects them."""

from collections.abc import Callable, Sequence
from typing import Any

from cluster.core.node import NodeInfo
from cluster.core.removed_nodes import Removal
from cluster.core.voting_sets import Electorate
from cluster.reports import Section
from cluster.services.leave_progress import LeaveProgress
from rs3gw.common.slots import Slot

Produce = Callable[[], object]
Consume = Callable[[str, object], None]

# Does one of these peers know changes that this node wrote or confirmed, and now lacks?
# Then the node was restored from an old copy of its data.
is_old_copy: Slot[[Sequence[NodeInfo]], bool] = Slot()

# Give this node a new writer id. Changes under the old id stay in its log.
renew_writer_id: Slot[[], object] = Slot()

# Copy everything from this member.
copy_from: Slot[[NodeInfo], object] = Slot()

# Fetch from one more member what is still missing after that copy.
catch_up_from: Slot[[NodeInfo], object] = Slot()

# Check this node's older data against the member that it copied first.
review_old_data: Slot[[NodeInfo], object] = Slot()

# May the remaining members form majorities without those that left or were removed?
may_shrink: Slot[[Electorate], bool] = Slot()

# Raises `ClusterConflict` if the other nodes lack room for the bodies of this one.
require_room_to_leave: Slot[[str], None] = Slot()

# Returns sentences that say which objects are lost if the node with this id is removed, and whether
# the other nodes have room for the missing copies.
describe_removal: Slot[[str], dict[str, str]] = Slot()

# Called after the commit, by the process that made the change, with the node's id and its new
# state: a `NodeState` value or "left".
node_state_changed: Slot[[str, str], None] = Slot()

# Called in the worker with the id of a member that has just answered a heartbeat or gossip.
member_answered: Slot[[str], None] = Slot()

# Returns whether some bucket has the write mode `sync`, which needs every member.
has_sync_buckets: Slot[[], bool] = Slot()

# Called when a removed node turns out to be running.
meet_removed_node: Slot[[Removal], None] = Slot()

# Returns the declared sections of a node's status report, which gossip carries to the members.
declared_sections: Slot[[], Sequence[Section[Any]]] = Slot()

# Programs may add to the following two, as `cluster/README.md` shows.

# Hand over what only this node has, and report progress at least once a second.
# An exception keeps the node in the cluster.
on_leaving: list[Callable[[LeaveProgress], object]] = []

# name -> (returns JSON values to send to peers, takes the values that a peer has sent).
gossip_sections: dict[str, tuple[Produce, Consume]] = {}


def member_sections() -> list[Section[Any]]:
    """Return the declared sections of gossip, and those that programs have added."""
    added: list[Section[Any]] = [
        Section(name, Any, for_members=produce, on_arrival=consume)
        for name, (produce, consume) in gossip_sections.items()
    ]
    return [*declared_sections(), *added]
