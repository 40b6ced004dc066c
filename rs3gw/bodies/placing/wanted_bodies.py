"""Decides whether this node needs an object's bytes before it applies the object's event.

The bytes are called the body, and the event is the record of the write. The question arises when a
member, another node of this region, sends an event without having placed the body's files first. A
holder is a node that the region's placement map names for a body.
"""

from rs3gw.bodies import body_holders, coded_counts
from rs3gw.bodies.placing import planners, stored_bodies
from rs3gw.common import identity
from rs3gw.storage.disks import incoming_files


def from_member(sha256: str, size_bytes: int) -> bool:
    """Return whether the sending member has to bring this node a whole copy before the event.

    That is so if this node is a holder that lacks the body and has room for it. A holder without
    room takes the event alone, and the next member with room later fetches the body. A body that is
    to be erasure-coded needs no whole copy, because the sender stores its pieces.
    """
    body = [(sha256, size_bytes)]
    return (
        identity.load().node_id in body_holders.holder_ids(sha256)
        and planners.code_for(size_bytes) == 1
        and not stored_bodies.is_here(sha256, size_bytes)
        and not (coded_counts.groups_of(body) and coded_counts.are_as_safe_as(body, 1))
        and incoming_files.has_room(size_bytes)
    )
