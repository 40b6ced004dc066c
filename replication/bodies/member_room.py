"""The room of each member: this node's as it is now, the others' as they last reported it."""

from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster.services import disk_space
from replication.bodies.core.node_room import UNLIMITED, Room
from rs3gw.common import identity
from rs3gw.storage.core.disk_states import Disk, DiskUse, separate_sizes, space_of
from rs3gw.storage.disks import disk_list, disk_reserve


def room_of(node_id: str) -> Room:
    """Return a member's room, without a query and without waiting for a disk of bodies."""
    if node_id == identity.load().node_id:
        return own_room()
    row = cluster_selectors.snapshot().rows.get(node_id)
    if row is None or row.disk_total_bytes is None:
        return UNLIMITED
    free_bytes = row.room_bytes
    if free_bytes is None:
        free_bytes = _above_reserve(row.disk_free_bytes or 0, row.disk_total_bytes)
    return Room(free_bytes, row.disk_total_bytes)


def own_room() -> Room:
    if settings.RS3GW_BODY_STORE == "s3":
        return UNLIMITED
    disks = disk_list.all_disks()
    if not disks:
        free_bytes, total_bytes = disk_space.measure()
        free_bytes -= disk_reserve.index_room_bytes(total_bytes)
        has_inodes = disk_reserve.has_free_inodes(settings.RS3GW_DATA_DIR)
        return Room(_above_reserve(free_bytes, total_bytes) if has_inodes else 0, total_bytes)
    in_use = [disk for disk in disks if disk.is_working and disk.use == DiskUse.IN_USE]
    by_file_system = {
        disk.device: _above_reserve(disk.free_bytes, disk.total_bytes)
        for disk in sorted(in_use, key=lambda disk: disk.free_bytes)
        if disk.takes_writes
    }
    return Room(sum(by_file_system.values()), space_of(in_use)[1])


def own_disk_sizes() -> list[int]:
    disks = disk_list.all_disks()
    return separate_sizes(disks) if disks else [disk_space.measure_data_directory()[1]]


def own_devices() -> dict[int, Room]:
    """Return the room on each file system that takes bodies."""
    disks = disk_list.all_disks()
    return {d.device: room_on(d) for d in disks if d.takes_writes} if disks else {0: own_room()}


def room_on(disk: Disk) -> Room:
    return Room(_above_reserve(disk.free_bytes, disk.total_bytes), disk.total_bytes)


def _above_reserve(free_bytes: int, total_bytes: int) -> int:
    return max(0, free_bytes - int(disk_reserve.reserve_bytes(total_bytes)))
