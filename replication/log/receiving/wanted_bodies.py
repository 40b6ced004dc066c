"""Decides which bodies this node asks for."""

from collections.abc import Mapping
from contextlib import suppress

from django.conf import settings

from replication.bodies import body_holders, body_reads, coded_counts
from replication.bodies.placing import planners, stored_bodies
from rs3gw.common import identity
from rs3gw.storage.disks import blobs, body_locations, incoming_files


def from_member(sha256: str, size_bytes: int) -> bool:
    """Return whether a member's lane has to bring this node a whole copy before the event.

    A holder without room takes the event alone; the queue of the next member with room then fetches
    the body. A body that is to be coded comes as pieces, which the sender sees to.
    """
    body = [(sha256, size_bytes)]
    return (
        identity.load().node_id in body_holders.holder_ids(sha256)
        and planners.code_for(size_bytes) == 1
        and not _is_here(sha256, size_bytes)
        and not (coded_counts.groups_of(body) and coded_counts.are_as_safe_as(body, 1))
        and incoming_files.has_room(size_bytes)
    )


def from_region(sizes: Mapping[str, int]) -> list[str]:
    """Return the bodies that another region has to send; see also `body_receivers`."""
    absent = [body for body in sizes.items() if not _is_here(*body)]
    kept = stored_bodies.coded_and_kept(absent)
    kept |= coded_counts.lasting_among([body for body in absent if body[0] not in kept])
    return [name for name, _ in absent if name not in kept]


def _is_here(sha256: str, size_bytes: int) -> bool:
    """A file is looked for in its usual place only: at worst, it is sent once more."""
    if body_reads.is_inline(size_bytes) or settings.RS3GW_BODY_ENDPOINT is not None:
        return blobs.is_on_disk(sha256)
    with suppress(OSError):
        # A crash may have left the file without its row, which `confirm` adds.
        return bool(blobs.file_status(sha256) and body_locations.confirm(sha256, searches=False))
    return False
