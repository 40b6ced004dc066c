"""Gives a node's backup whole bodies, where the disks have pieces or several copies."""

import os
from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from functools import partial

from cluster import selectors as cluster
from replication.models import RegionBody
from rs3gw.bodies import body_holders, body_reads, body_search, indexed_sizes, tiered_bodies
from rs3gw.common import identity
from rs3gw.storage.core import pieces
from rs3gw.storage.disks import blobs, body_references
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.errors import BodyMissing, DiskUnavailable


def own_share(
    prefix: str, file_names: Collection[str], is_needed: Callable[[str], bool]
) -> Iterator[Body]:
    """Yield the bodies with a prefix that this node backs up, given its files with that prefix.

    They are its whole copies, and a share of the large bodies. So many members take each of those
    that as many backups may be lost as nodes may fail.
    """
    whole = {pieces.hash_of(name) for name in file_names if not pieces.is_coded(name)}
    # An object that is deleted meanwhile is in the backup's tables, and needs its body.
    rows = RegionBody.objects.filter(pk__range=(prefix, prefix.ljust(64, "f")))
    counted = dict(rows.exclude(holdings="").values_list("pk", "size_bytes"))
    known = body_references.with_prefix(prefix).union(counted, map(pieces.hash_of, file_names))
    names = sorted(name for name in filter(is_needed, known) if name in whole or _is_ours(name))
    sizes = indexed_sizes.read(names)
    for name in names:
        size_bytes = sizes.get(name) or size_by_files(name) or counted.get(name, 0)
        if name in whole or (size_bytes >= pieces.CODED_BYTES_MIN and not _has_moved(name)):
            yield name, size_bytes


def _is_ours(sha256: str) -> bool:
    plan = body_holders.current_plan()
    holders = plan.holders(sha256, plan.protection.node_copies if plan.protection else 0)
    return not cluster.registered_peers() or identity.load().node_id in holders


def _has_moved(sha256: str) -> bool:
    is_needed = tiered_bodies.is_needed_on_disk(sha256)
    return not is_needed and tiered_bodies.find_tiered_version(sha256) is not None


def read(sha256: str, size_bytes: int) -> Iterator[bytes]:
    """Yield a body as far as the region can read it."""
    with suppress(BodyMissing):
        yield from body_reads.read_body_range(sha256, size_bytes, 0, size_bytes, asks_regions=False)


def size_by_files(sha256: str) -> int:
    """Return the size of a body that the index does not tell; 0 if no file here does."""
    if size_bytes := blobs.confirmed_size(sha256):
        return size_bytes
    for name in body_search.recorded_pieces([sha256]):
        with suppress(OSError, DiskUnavailable, pieces.PieceDamaged):
            if file := blobs.open_checked(name, None)[0]:
                with file:
                    if not pieces.is_coded(name):
                        return file.size_bytes
                    header = file.run(partial(os.pread, file.fileno(), pieces.HEADER.size, 0))
                    return pieces.body_size(name, header, file.size_bytes)
    return 0
