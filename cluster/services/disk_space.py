"""Measures this node's disk space, sends it to the other nodes, and stores what they report.

Two figures travel by gossip, as sections of the status report. The space is the free and the total
bytes of a node's disks; a node that stores objects at an S3 endpoint reports none. The room is the
number of bytes of bodies (objects' data) that the node still accepts, and 0 means that it is full.
Both are stored in the node's row of the membership table. Small changes are not stored, so that
they cause no commits.
"""

import shutil
from typing import Annotated

import msgspec
from django.conf import settings

from cluster import selectors
from cluster.models import Node
from cluster.reports import Section
from cluster.services import broadcast
from rs3gw.common import identity
from rs3gw.common.free_space import STORED_CHANGE_FRACTION_MIN
from rs3gw.common.slots import Slot

ByteCount = Annotated[int, msgspec.Meta(ge=0, le=2**62)]
# Free and total bytes; None for a node without a data disk.
Space = tuple[ByteCount, ByteCount] | None
# The room of a nearly full node is stored when it has changed by this fraction of itself.
ROOM_CHANGE_FRACTION_MIN = 0.05
# A change must also exceed this many bytes, which is more than the commit that stores it uses up.
ROOM_CHANGE_BYTES_MIN = 128 * 2**10


# Returns the free and total bytes of the node's disks; None if bodies are in the data directory.
space_of_disks: Slot[[], tuple[int, int] | None] = Slot()
# Returns the room of this node.
own_room_bytes: Slot[[], int] = Slot()


def measure() -> tuple[int, int]:
    """Return the free and the total bytes of the storage in which this node keeps large objects."""
    return space_of_disks() or measure_data_directory()


def measure_data_directory() -> tuple[int, int]:
    """Return the free and total bytes of the data directory, without reserved blocks, like `df`."""
    usage = shutil.disk_usage(settings.RS3GW_DATA_DIR)
    return usage.free, usage.used + usage.free


def used_fraction(free_bytes: int, total_bytes: int) -> float:
    return (total_bytes - free_bytes) / max(1, total_bytes)


def fullest_fraction() -> float:
    """Return how full the data directory is, or all disks together if they are fuller."""
    return max(used_fraction(*measure()), used_fraction(*measure_data_directory()))


def _own_space() -> Space:
    return None if settings.RS3GW_BODY_STORE == "s3" else measure()


def _store_space(node_id: str, space: Space) -> None:
    """Store a node's free and total bytes in its row, if they have changed noticeably."""
    row = selectors.snapshot().rows.get(node_id)
    if row is None:
        return
    free, total = space or (None, None)
    if free is None or total is None:
        has_changed = row.disk_total_bytes is not None
    else:
        # On file systems that share a pool, the total changes with every write too.
        change = max(
            abs(free - (row.disk_free_bytes or 0)), abs(total - (row.disk_total_bytes or 0))
        )
        is_large = row.disk_total_bytes is None or change > STORED_CHANGE_FRACTION_MIN * total
        has_changed = is_large and free <= total
    if has_changed:
        Node.objects.filter(pk=row.pk).update(disk_free_bytes=free, disk_total_bytes=total)


def store_own_space() -> None:
    """Store this node's space and room. If it has become full or has room again, tell all peers."""
    node_id = identity.load().node_id
    _store_space(node_id, _own_space())
    room_bytes = own_room_bytes()
    row = selectors.snapshot().rows.get(node_id)
    if row is not None and (row.room_bytes == 0) != (room_bytes == 0):
        broadcast.send_gossip_section(ROOM_SECTION, room_bytes)
    _store_room(node_id, room_bytes)


def _store_room(node_id: str, room_bytes: int) -> None:
    """Store a node's room in its row, if it has changed noticeably."""
    row = selectors.snapshot().rows.get(node_id)
    if row is not None and _has_room_changed(row, room_bytes):
        Node.objects.filter(pk=row.pk).update(room_bytes=room_bytes)
        selectors.invalidate_cache()


def _has_room_changed(row: Node, room_bytes: int) -> bool:
    """Return whether a node's room differs enough from the stored value to be stored again."""
    if not row.room_bytes or not room_bytes:
        return row.room_bytes != room_bytes
    step_bytes = min(
        STORED_CHANGE_FRACTION_MIN * (row.disk_total_bytes or room_bytes),
        ROOM_CHANGE_FRACTION_MIN * room_bytes,
    )
    return abs(room_bytes - row.room_bytes) > max(ROOM_CHANGE_BYTES_MIN, step_bytes)


SECTION = Section("disk", Space, for_members=_own_space, on_arrival=_store_space)
ROOM_SECTION = Section("room", ByteCount, for_members=own_room_bytes, on_arrival=_store_room)
