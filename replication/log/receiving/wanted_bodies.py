"""Decides which bodies this node asks for, and which member receives those of another region."""

from collections.abc import Collection
from contextlib import suppress

from django.conf import settings
from django.http import HttpRequest

from cluster import selectors as cluster_selectors
from cluster.core.node import NodeInfo
from cluster.rpc import recent_failures
from cluster.rpc.body_formats import PARSE_ERRORS, json_of
from replication.bodies import body_holders, body_reads, copy_proofs, write_room
from replication.bodies.body_endpoints import SPANS_PATH, WANTED_BODIES, OfferedBodies
from replication.bodies.core import body_spans
from rs3gw.common import identity
from rs3gw.common.releases import Level
from rs3gw.storage.disks import blobs, body_locations, incoming_files

_OFFER = json_of(OfferedBodies)


def is_wanted(sha256: str, size_bytes: int, *, from_member: bool) -> bool:
    """Return whether an event has to wait for its body.

    Another region sends it to the node it talks to, and a member to the holders. A holder without
    room takes the event alone; the queue of the next member with room then fetches the body.
    """
    if not from_member:
        return not _is_here(sha256, size_bytes)
    return (
        identity.load().node_id in body_holders.holder_ids(sha256)
        and not _is_here(sha256, size_bytes)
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
    for sha256 in present:
        blobs.reset_age(sha256)
    doubtful = copy_proofs.doubtful_among(present) if present else set()
    # Again, because a body may have been marked, dropped and unmarked meanwhile.
    return {sha256 for sha256 in present if sha256 not in doubtful and blobs.is_on_disk(sha256)}


def receiver_with_room(request: HttpRequest, content: bytes, node_id: str) -> NodeInfo | None:
    """Return the member that takes another region's request in place of one that lacks room."""
    size_bytes = _announced_bytes(request, content) if cluster_selectors.peers() else 0
    if size_bytes <= settings.RS3GW_INLINE_BODY_MAX_BYTES:
        return None
    takers = write_room.taker_ids()
    others = [
        node
        for node in cluster_selectors.routable()
        if node.node_id != node_id and node.node_id in takers
        # An older member may be the one that has passed this request on.
        if node.level >= Level.V0_4_0 and not recent_failures.has_failed(node.node_id)
    ]
    if not others or (free_bytes := write_room.free_bytes(node_id)) >= 2 * size_bytes:
        return None
    best = max(others, key=lambda node: write_room.free_bytes(node.node_id))
    # Only for a clear gain, because the new receiver lacks the pieces that were sent so far.
    gain_bytes = write_room.free_bytes(best.node_id) - free_bytes
    return best if gain_bytes > (free_bytes if free_bytes >= size_bytes else 0) else None


def _announced_bytes(request: HttpRequest, content: bytes) -> int:
    with suppress(*PARSE_ERRORS):
        if request.path == WANTED_BODIES.path:
            return sum(size_bytes for _, size_bytes in _OFFER.decode(content)["bodies"])
        if request.path == SPANS_PATH:
            return sum(span.length for span in body_spans.parse_spans(request.GET.get("spans", "")))
    return len(content)
