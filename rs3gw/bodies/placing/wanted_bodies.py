"""Decides whether another node must send this node an object's bytes, and not only its metadata.

Each write is replicated to the other nodes of the cluster, its *members*, as an *event* with the
object's metadata. The object's bytes, the *body*, belong only on the few nodes that the placement
map names for that body, its *holders*.

`from_member` is called when a member offers bodies to this node, and when a member's event arrives
although the member has not yet stored the body on the holders.
"""

from rs3gw.bodies import body_holders, coded_counts
from rs3gw.bodies.placing import planners, stored_bodies
from rs3gw.common import identity
from rs3gw.storage.disks import incoming_files


def from_member(sha256: str, size_bytes: int) -> bool:
    """Return whether this node wants a whole copy of a body before it applies the body's event.

    All of these conditions must hold, in the order of the code:

    1. This node is a holder of the body.
    2. A body of this size is stored as whole copies, for which `code_for` returns 1. For a body
       that is to be erasure-coded, the sender stores the pieces itself.
    3. This node does not have the body yet.
    4. The cluster cannot already read the body from erasure-coded pieces. `groups_of` is empty
       unless such pieces exist, and "as safe as 1" copy means that reliable nodes can restore it.
    5. This node has room. A holder without room applies the event without the body, and the next
       member with room later fetches the body.
    """
    # The functions of `coded_counts` take a list of bodies.
    body = [(sha256, size_bytes)]
    return (
        identity.load().node_id in body_holders.holder_ids(sha256)
        and planners.code_for(size_bytes) == 1
        and not stored_bodies.is_here(sha256, size_bytes)
        and not (coded_counts.groups_of(body) and coded_counts.are_as_safe_as(body, 1))
        and incoming_files.has_room(size_bytes)
    )
