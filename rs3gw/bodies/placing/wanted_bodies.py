"""Decides for which bodies the event of a member has to wait, unless its sender has placed them."""

from rs3gw.bodies import body_holders, coded_counts
from rs3gw.bodies.placing import planners, stored_bodies
from rs3gw.common import identity
from rs3gw.storage.disks import incoming_files


def from_member(sha256: str, size_bytes: int) -> bool:
    """Return whether a member's lane has to bring this node a whole copy before the event.

    A holder without room takes the event alone; the queue of the next member with room then fetches
    the body. A body that is to be coded comes as pieces, which the sender sees to.
    """
    body = [(sha256, size_bytes)]
    return (
        identity.load().node_id in body_holders.holder_ids(sha256)
        and planners.code_for(size_bytes) == 1
        and not stored_bodies.is_here(sha256, size_bytes)
        and not (coded_counts.groups_of(body) and coded_counts.are_as_safe_as(body, 1))
        and incoming_files.has_room(size_bytes)
    )
