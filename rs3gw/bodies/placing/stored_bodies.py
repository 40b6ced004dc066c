"""Lets a new object reuse a body that the region (the cluster) already stores.

A *body* is the stored bytes of an object, given here as a pair of its SHA-256 and its size. Objects
with equal bytes share one body, so a copied or replicated object may need no new bytes. The nodes
store a body as *files*, which are whole copies or pieces of an erasure code. Only a small body is
*inline*: it is in the database and has no files.

Before such an object is written, the caller takes two steps:

1. `absent_from_region` tells which bodies cannot be read anywhere, and so must be transferred.
2. `make_safe` makes the other bodies *safe*: it gives them as many files as a new write would wait
   for. For example, if a write waits for two copies and only one exists, a second copy is made.

Both steps ask the nodes for their files with `member_files.keep`. Its result, a `Found`, lists the
files by the body's hash, and then by node. The same request makes the nodes *keep* these files, so
that garbage collection does not delete them before the new object refers to them.
"""

import math
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from functools import partial

from django.conf import settings

from cluster import selectors as cluster_selectors
from rs3gw.bodies import body_reads, coded_counts
from rs3gw.bodies.core import holdings
from rs3gw.bodies.core.write_plans import Obstacles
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
    # The lock is taken by `async_writes` and by the background work in `rs3gw.bodies.steps`.
    return f"step {sha256}"


def make_safe(bodies: Sequence[Body], need: Need) -> None:
    """Make sure that existing bodies have as many files as a new write of them would wait for.

    Missing files are made from the files that exist.

    Args:
        need: What the write requires: on how many nodes a body must be before the write is
            acknowledged, and which nodes can be reached.

    Raises:
        StorageError: A body cannot get enough files; see `Placer.complete`.
    """
    for batch in batches(bodies):
        _make_batch_safe(batch, need)


def _make_batch_safe(bodies: Sequence[Body], need: Need) -> None:
    """Ask the nodes for their files of some bodies, and complete each body that has too few."""
    # A body's planner serves here only to tell whether the body is safe. The empty `Obstacles` say
    # that no node is known to be down or full.
    planner_by_hash = {
        sha256: planners.for_body(sha256, size_bytes, need, Obstacles())
        for sha256, size_bytes in bodies
    }

    def are_safe(found: Found) -> bool:
        """Return whether the files found so far are enough for every body of the batch."""
        return all(planner.is_safe(found[sha256]) for sha256, planner in planner_by_hash.items())

    # Wait for a node that hangs only about as long as it would take to write the files elsewhere.
    seconds_max = overdue_seconds(sum(size_bytes for _, size_bytes in bodies))
    found = member_files.keep(list(planner_by_hash), need.reachable, are_safe, seconds_max)
    for body in bodies:
        sha256, _ = body
        if planner_by_hash[sha256].is_safe(found[sha256]):
            continue
        # The placer reads the body from its existing files (`read_stored`), and writes the missing
        # files to the nodes (`complete`).
        placer = Placer(need, found[sha256])
        try:
            placer.complete(body, partial(placer.read_stored, body))
        finally:
            # Even after a failure, enter the files written on this node in its database.
            placer.record_own_files()


def absent_from_region(bodies: Collection[Body], seconds_max: float = math.inf) -> list[Body]:
    """Return the bodies that cannot be read from this node or from the other nodes.

    The other nodes are asked only about bodies that this node lacks. As a side effect, they keep
    their files of those bodies from being deleted as garbage.

    Args:
        seconds_max: The longest wait for the answer of another node.
    """
    not_here = [body for body in bodies if not is_here(*body)]
    # Only a body that has a well-formed SHA-256 and is not inline can have files.
    to_ask_about = [
        (sha256, size_bytes)
        for sha256, size_bytes in not_here
        if is_hash(sha256) and not body_reads.is_inline(size_bytes)
    ]
    readable_hashes: set[str] = set()
    for batch in batches(to_ask_about):
        readable_hashes |= _keep_and_find_readable(batch, seconds_max)
    # That request can miss pieces: it leaves out a node that answers too late, and a piece that a
    # node's database does not list yet. So `shareable_among` searches the nodes more thoroughly.
    # It looks only for erasure-coded bodies that an object already uses.
    hashes_found_by_search = coded_counts.shareable_among(_without(to_ask_about, readable_hashes))
    return _without(not_here, readable_hashes | hashes_found_by_search)


def _without(bodies: Sequence[Body], hashes: Collection[str]) -> list[Body]:
    """Return the bodies whose hash is not in `hashes`."""
    return [(sha256, size_bytes) for sha256, size_bytes in bodies if sha256 not in hashes]


def is_here(sha256: str, size_bytes: int) -> bool:
    """Return whether this node has the whole body.

    The file is looked for where the node's database expects it, without a search of all disks. If
    that misses a file, the body is merely transferred once more.
    """
    # Despite its name, `is_on_disk` also finds an inline body, and a body in the external S3 store
    # that `RS3GW_BODY_ENDPOINT` names.
    if body_reads.is_inline(size_bytes) or settings.RS3GW_BODY_ENDPOINT is not None:
        return blobs.is_on_disk(sha256)
    with suppress(OSError):
        if blobs.file_status(sha256):
            # The file exists. `confirm` enters it in the database, in case a crash has prevented
            # that, and returns its size, or None if the file has vanished meanwhile.
            confirmed_size_bytes = body_locations.confirm(sha256, searches=False)
            return bool(confirmed_size_bytes)
    return False


def _keep_and_find_readable(bodies: Sequence[Body], seconds_max: float) -> set[str]:
    """Ask the region's nodes to keep some bodies; return the hashes of the readable bodies."""
    # A body with one data piece is stored as whole copies.
    is_any_coded = any(planners.data_piece_count_for(size_bytes) > 1 for _, size_bytes in bodies)
    # A single node without erasure coding has only whole copies, which `is_here` has looked for.
    if not is_any_coded and not cluster_selectors.registered_peers():
        return set()
    hashes = sorted({sha256 for sha256, _ in bodies})
    # Ask the nodes that are up and have not just failed a request. The `Need` is built only to get
    # that list, which does not depend on `is_accepted`.
    reachable_nodes = planners.need_without_client(is_accepted=True).reachable
    found = member_files.keep(
        hashes,
        reachable_nodes,
        until=lambda found: all(map(_is_readable, found.values())),
        seconds_max=seconds_max,
    )
    return {sha256 for sha256, files_by_node in found.items() if _is_readable(files_by_node)}


def _is_readable(files_by_node: holdings.Holdings) -> bool:
    """Return whether the nodes' files are enough to restore a body."""
    # A whole copy counts as a piece that restores the body by itself.
    return pieces.are_enough(
        piece for files in files_by_node.values() for piece in holdings.pieces_in(files)
    )


def batches(bodies: Sequence[Body]) -> Iterator[Sequence[Body]]:
    """Split bodies into batches that each fit into one call of `member_files.keep`."""
    for first in range(0, len(bodies), KEPT_BODIES_MAX):
        yield bodies[first : first + KEPT_BODIES_MAX]
