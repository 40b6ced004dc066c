"""Lets a new object reuse a body that the region already stores, as a copy of an object does.

A body is the stored bytes of an object, given here as a pair of its SHA-256 and its size. Objects
with equal bytes share one body. Its files are whole copies, or pieces of an erasure code, on the
region's nodes.

The functions here ask the nodes which files they have. The same request makes the nodes *keep*
these files: it restarts their grace period, so that they are not deleted as garbage before the new
object refers to them.
"""

import math
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from functools import partial

from django.conf import settings

from cluster import selectors as cluster_selectors
from rs3gw.bodies import body_reads, coded_counts
from rs3gw.bodies.core import holdings
from rs3gw.bodies.core.write_plans import Obstacles, WritePlanner
from rs3gw.bodies.placing import member_files, planners
from rs3gw.bodies.placing.file_endpoints import KEPT_BODIES_MAX
from rs3gw.bodies.placing.file_stream import overdue_seconds
from rs3gw.bodies.placing.member_files import Found
from rs3gw.bodies.placing.placer import Placer
from rs3gw.bodies.placing.planners import Need
from rs3gw.storage.core import pieces
from rs3gw.storage.core.checksums import is_hash
from rs3gw.storage.disks import blobs, body_locations
from rs3gw.storage.disks.body_locations import Body


def lock_name(sha256: str) -> str:
    """Return the name of the lock that this node holds to make, move or drop a body's files."""
    return f"step {sha256}"


def make_safe(bodies: Sequence[Body], need: Need) -> None:
    """Make sure that existing bodies have as many files as a new write of them would wait for.

    Missing files are made from the files that exist.

    Raises:
        StorageError: A body cannot get enough files; see `Placer.complete`.
    """
    for some in batches(bodies):
        plans = {name: planners.for_body(name, size, need, Obstacles()) for name, size in some}

        def are_safe(found: Found, plans: dict[str, WritePlanner] = plans) -> bool:
            """Return whether the files found so far are enough for every body of the batch."""
            return all(planner.is_safe(found[name]) for name, planner in plans.items())

        # By then, others could have stood in for a holder that hangs.
        seconds_max = overdue_seconds(sum(size_bytes for _, size_bytes in some))
        found = member_files.keep(list(plans), need.reachable, are_safe, seconds_max)
        for body in (body for body in some if not plans[body[0]].is_safe(found[body[0]])):
            placer = Placer(need, found[body[0]])
            try:
                placer.complete(body, partial(placer.read_stored, body))
            finally:
                placer.record_own_files()


def absent_from_region(bodies: Collection[Body], seconds_max: float = math.inf) -> list[Body]:
    """Return those of these bodies that the region's nodes cannot read.

    The nodes that are asked keep their files of the other bodies for a new object.

    Args:
        seconds_max: The longest wait for the answer of another node.
    """
    absent = [body for body in bodies if not is_here(*body)]
    large = [body for body in absent if is_hash(body[0]) and not body_reads.is_inline(body[1])]
    kept = {name for some in batches(large) for name in _kept_by_nodes(some, seconds_max)}
    kept |= coded_counts.lasting_among([body for body in large if body[0] not in kept])
    return [body for body in absent if body[0] not in kept]


def is_here(sha256: str, size_bytes: int) -> bool:
    """Return whether this node has the whole body.

    The file is looked for only in its usual place, and the other disks are not searched. If that
    misses a file, the body is merely sent once more.
    """
    if body_reads.is_inline(size_bytes) or settings.RS3GW_BODY_ENDPOINT is not None:
        return blobs.is_on_disk(sha256)
    with suppress(OSError):
        # A crash may have left the file without its row, which `confirm` adds.
        return bool(blobs.file_status(sha256) and body_locations.confirm(sha256, searches=False))
    return False


def _kept_by_nodes(bodies: Sequence[Body], seconds_max: float) -> set[str]:
    """Ask the region's nodes to keep some bodies; return the hashes of those that are readable."""
    is_any_coded = any(planners.code_for(size_bytes) > 1 for _, size_bytes in bodies)
    if not is_any_coded and not cluster_selectors.registered_peers():
        return set()
    asked = sorted(dict(bodies))
    members = planners.need_without_client(is_accepted=True).reachable
    found = member_files.keep(
        asked, members, lambda found: all(map(_is_readable, found.values())), seconds_max
    )
    return {name for name, held in found.items() if _is_readable(held)}


def _is_readable(held: holdings.Holdings) -> bool:
    """Return whether the nodes' files are enough to restore a body."""
    return pieces.are_enough(piece for own in held.values() for piece in holdings.pieces_in(own))


def batches(bodies: Sequence[Body]) -> Iterator[Sequence[Body]]:
    """Split bodies into batches of the size that one request to keep files may have."""
    for first in range(0, len(bodies), KEPT_BODIES_MAX):
        yield bodies[first : first + KEPT_BODIES_MAX]
