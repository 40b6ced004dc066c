"""Finds out whether this region can read bodies, by asking the disks and not the database.

A *body* is the stored bytes of an object. The region keeps it as whole copies, or as the *pieces*
of an erasure code, of which any `k` restore it. So a body may be readable although no node has a
whole copy of it.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from typing import NamedTuple

from cluster.core.node import NodeInfo
from rs3gw.bodies import body_queue, body_requests
from rs3gw.storage.core import pieces
from rs3gw.storage.core.pieces import WHOLE
from rs3gw.storage.disks import body_locations
from rs3gw.storage.disks.body_locations import Body


class Search(NamedTuple):
    """The bodies that cannot be read, and the members that did not answer."""

    missing: set[Body]
    silent: list[NodeInfo]


def search(bodies: Collection[Body], peers: Sequence[NodeInfo] | None = None) -> Search:
    """Look for bodies of which this node lacks its first whole copy. No file is read."""
    missing, silent, files = set(bodies), list[NodeInfo](), set[str]()
    asked = body_requests.reachable_peers() if peers is None else peers
    # A body that is coded between two answers shows too few pieces the first time.
    for _ in range(2):
        files.update(own_pieces(missing))
        for node in asked:
            if node not in silent and (missing := unreadable(missing, files)):
                answer = body_requests.fetch_inventory(node, sorted(missing))
                files |= answer.present | answer.pieces
                if answer is body_requests.EMPTY_INVENTORY:
                    silent.append(node)
        missing = unreadable(missing, files)
        if set(map(pieces.hash_of, files)).isdisjoint(name for name, _ in missing):
            break
    return Search(missing, silent)


def unreadable(bodies: Iterable[Body], file_names: Iterable[str]) -> set[Body]:
    """Return the bodies for which these files are too few."""
    found = readable_from(file_names)
    return {body for body in bodies if body[0] not in found}


def readable_from(file_names: Iterable[str]) -> set[str]:
    counts = Counter((pieces.hash_of(name), pieces.piece_of(name).k) for name in set(file_names))
    return {sha256 for (sha256, k), count in counts.items() if count >= k}


def own_pieces(bodies: Iterable[Body]) -> list[str]:
    """Return the names of the pieces and further copies that this node's working disks have.

    Files that are known to be damaged are left out.
    """
    sizes = dict(bodies)
    names = recorded_pieces(sizes)
    damaged = body_queue.damaged_files(set(map(pieces.hash_of, names)))
    usable = (name for name in names if name not in damaged)
    return [name for name in usable if _is_present(name, sizes[pieces.hash_of(name)])]


def recorded_pieces(hashes: Collection[str]) -> list[str]:
    """Like `own_pieces`, by the table."""
    if hashes and not body_locations.is_whole():
        files = [(sha256, body_locations.search_pieces(sha256)) for sha256 in hashes]
    else:
        batches = body_queue.batches(list(hashes))
        files = [one for some in batches for one in body_locations.files_of(some).items()]
    working = body_locations.working_ids()
    return [
        piece.file_name(sha256)
        for sha256, disks in files
        for piece, disk_id in disks.items()
        if piece != WHOLE and disk_id in working
    ]


def _is_present(name: str, body_bytes: int) -> bool:
    with suppress(OSError):
        size_bytes = body_locations.confirm(name, searches=False)
        # Once the disk has corrected the table, a row without a file in place means the trash.
        if size_bytes is None:
            size_bytes = body_locations.recorded_size(name)
        return size_bytes == pieces.stripes_of(name, body_bytes).file_bytes
    return False
