"""Decides whether another node must send this node an object's bytes, and not only its metadata.

The metadata of each write is replicated to all nodes of the cluster, its *members*. The object's
bytes, the *body*, belong only on the few nodes that the placement map names for that body.

This node calls `wants_copy_from_member` in two situations:

- A member offers bodies before it sends them. This node answers with the bodies that it wants.
- A member replicates a write whose body it has not distributed yet. If this node wants the body, it
  asks the member for it, and does not apply the write until then.
"""

from rs3gw.bodies import body_holders, coded_counts
from rs3gw.bodies.placing import planners, stored_bodies
from rs3gw.common import identity
from rs3gw.storage.disks import incoming_files


def wants_copy_from_member(sha256: str, size_bytes: int) -> bool:
    """Return whether this node wants a member to send it a whole copy of a body."""
    body_as_list = [(sha256, size_bytes)]
    return (
        # The placement map assigns the body to this node.
        identity.load().node_id in body_holders.holder_ids(sha256)
        # A body of this size is stored as whole copies. The sender of an erasure-coded body stores
        # the pieces itself.
        and planners.data_piece_count_for(size_bytes) == 1
        # This node does not have the body yet.
        and not stored_bodies.is_here(sha256, size_bytes)
        # The cluster does not already have the body safely as erasure-coded pieces.
        and not (
            # The body has pieces.
            coded_counts.groups_of(body_as_list)
            # The body is as safe as 1 whole copy, which means that it can be restored. Only nodes
            # that are up, and are not suspected of having lost files, count.
            and coded_counts.are_as_safe_as(body_as_list, 1)
        )
        # Without room, this node applies the write without the body. The next member that has room
        # fetches the body later.
        and incoming_files.has_room(size_bytes)
    )
