"""Decides which bodies this node asks for."""

from collections.abc import Collection
from contextlib import suppress

from django.conf import settings

from replication.bodies import awaited_objects, body_holders, body_reads, coded_counts, copy_proofs
from rs3gw.common import identity
from rs3gw.storage.disks import blobs, body_locations, incoming_files


def is_wanted(sha256: str, size_bytes: int, *, from_member: bool) -> bool:
    """Return whether an event has to wait for its body.

    A member sends it to the holders. A holder without room takes the event alone; the queue of the
    next member with room then fetches the body. For another region, see also `body_receivers`.
    A body that the region has as pieces is not sent again.
    """
    body = [(sha256, size_bytes)]
    if not from_member:
        return not _is_here(sha256, size_bytes) and not coded_counts.lasting_among(body)
    return (
        identity.load().node_id in body_holders.holder_ids(sha256)
        and not _is_here(sha256, size_bytes)
        and not (coded_counts.groups_of(body) and coded_counts.are_as_safe_as(body, 1))
        and incoming_files.has_room(size_bytes)
    )


def _is_here(sha256: str, size_bytes: int) -> bool:
    """A file is looked for in its usual place only: at worst, it is sent once more."""
    if body_reads.is_inline(size_bytes) or settings.RS3GW_BODY_ENDPOINT is not None:
        return blobs.is_on_disk(sha256)
    with suppress(OSError):
        # A crash may have left the file without its row, which `confirm` adds.
        return bool(blobs.file_status(sha256) and body_locations.confirm(sha256, searches=False))
    return False


def lasting_copies(names: Collection[str]) -> set[str]:
    """Return the bodies that a write may count on: on a disk, not suspect, and not about to go."""
    present = list(filter(blobs.is_on_disk, names))
    if not present:
        return set()
    awaited_objects.expect(present)
    for sha256 in present:
        blobs.reset_age(sha256)
    doubtful = copy_proofs.doubtful_among(present)
    # Again, because a body may have been marked, dropped and unmarked meanwhile.
    return {sha256 for sha256 in present if sha256 not in doubtful and blobs.is_on_disk(sha256)}
