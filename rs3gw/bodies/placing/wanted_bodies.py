"""Decides whether this node needs a body before it applies an event from another member.

A body is the stored bytes of an object, and a member is a node of this region. The placement map
names the holders of each body, which are the nodes that should store it. The question does not
arise if the sender says that it has stored the event's bodies in the region already.
"""

from rs3gw.bodies import body_holders, coded_counts
from rs3gw.bodies.placing import planners, stored_bodies
from rs3gw.common import identity
from rs3gw.storage.disks import incoming_files


def from_member(sha256: str, size_bytes: int) -> bool:
    """Return whether the sending member must give this node a whole copy of a body first.

    That is so if this node is a holder, lacks the body, and has room for it. A holder without room
    accepts the event without the body; the repair queue of the next member with room then fetches
    the body. A body that is to be erasure-coded arrives as pieces, which the sender distributes.
    """
    body = [(sha256, size_bytes)]
    return (
        identity.load().node_id in body_holders.holder_ids(sha256)
        and planners.code_for(size_bytes) == 1
        and not stored_bodies.is_here(sha256, size_bytes)
        and not (coded_counts.groups_of(body) and coded_counts.are_as_safe_as(body, 1))
        and incoming_files.has_room(size_bytes)
    )
