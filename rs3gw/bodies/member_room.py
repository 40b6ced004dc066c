"""Reports how much space each node of the cluster has for bodies (the bytes of objects).

Writes and repairs use these figures to choose nodes and disks. The figures for this node come from
its list of disks, and the figures for another node from that node's last report. Most results are a
`Room`, which has total bytes and free bytes. Each disk keeps a small *reserve* empty, and the free
bytes of a `Room` do not include that reserve.

A *disk* is a folder that the node has for bodies, usually the mount point of a file system. A node
without disks keeps its bodies in its *data directory*, beside its database. Disks that share a file
system or a physical drive fail together, and such a group of disks is one *device*.
"""

from collections.abc import Sequence

from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster.services import disk_space
from rs3gw.bodies.core.node_room import UNLIMITED, Room
from rs3gw.common import identity
from rs3gw.storage.core.disk_states import (
    Disk,
    DiskUse,
    separate_sizes,
    space_of,
    sum_by_file_system,
)
from rs3gw.storage.disks import disk_devices, disk_list, disk_reserve
from rs3gw.storage.disks.body_folders import disk_folder


def room_of(node_id: str) -> Room:
    """Return the space of any node, without a database query and without waiting for a disk.

    A node that has not reported its space counts as unlimited.
    """
    if node_id == identity.load().node_id:
        return own_room()
    report = cluster_selectors.snapshot().rows.get(node_id)
    if report is None or report.disk_total_bytes is None:
        return UNLIMITED
    # `room_bytes` is the free space from which the node has already deducted its reserves.
    free_bytes = report.room_bytes
    if free_bytes is None:
        # The node has reported only its raw free space, so the reserve is deducted here.
        free_bytes = _above_reserve(report.disk_free_bytes or 0, report.disk_total_bytes)
    return Room(free_bytes, report.disk_total_bytes)


def own_room() -> Room:
    """Return this node's space: on its working disks, or without disks in its data directory.

    A node that stores its bodies at an S3 endpoint has unlimited space.
    """
    if settings.RS3GW_BODY_STORE == "s3":
        return UNLIMITED
    disks = disk_list.all_disks()
    if not disks:
        free_bytes, total_bytes = disk_space.measure()
        # Besides the reserve, the data directory may keep room for the database to grow.
        free_bytes -= disk_reserve.index_room_bytes(total_bytes)
        # A file system that is out of inodes takes no new file, however many bytes are free.
        has_inodes = disk_reserve.has_free_inodes(settings.RS3GW_DATA_DIR)
        return Room(_above_reserve(free_bytes, total_bytes) if has_inodes else 0, total_bytes)
    in_use = [disk for disk in disks if disk.is_working and disk.use == DiskUse.IN_USE]
    # Disks on one file system can report different free space, because of quotas. `room_on_all`
    # uses the figure of the last such disk, so sorting makes it use the largest figure.
    return room_on_all(sorted(in_use, key=lambda disk: disk.free_bytes))


def own_disk_sizes() -> list[int]:
    """Return the size in bytes of each device of this node, or of its data directory.

    The size of a failed device is negated. Disks that are being emptied, or are not in use yet,
    do not count.
    """
    disks = disk_list.all_disks()
    if disks:
        return separate_sizes(disks)
    _, total_bytes = disk_space.measure_data_directory()
    return [total_bytes]


def own_devices() -> dict[int, Room]:
    """Return the space for one file on each device of this node that takes writes.

    A file cannot span disks, so the result for a device is the `Room` of its emptiest disk. The
    keys are the devices' numbers. A node without disks has the single device 0.
    """
    disks = disk_list.all_disks()
    if not disks:
        return {0: own_room()}
    rooms_by_device: dict[int, list[Room]] = {}
    for disk in disks:
        if disk.takes_writes:
            device = disk_devices.device_of(disk_folder(disk))
            rooms_by_device.setdefault(device, []).append(room_on(disk))
    # `coding_bytes` is the space that background erasure coding may use: the free bytes minus a
    # share that is kept for clients' writes. It is never below 0, so `free_bytes` breaks ties.
    return {
        device: max(rooms, key=lambda room: (room.coding_bytes, room.free_bytes))
        for device, rooms in rooms_by_device.items()
    }


def room_on_all(disks: Sequence[Disk]) -> Room:
    """Return the space on some disks together, counting each file system once.

    A disk that takes no writes adds to the total bytes, but not to the free bytes. Of several
    writable disks on one file system, the last in `disks` supplies the free bytes.
    """
    writable = [disk for disk in disks if disk.takes_writes]
    free_bytes = sum_by_file_system(writable, lambda disk: room_on(disk).free_bytes)
    _, total_bytes = space_of(disks)
    return Room(free_bytes, total_bytes)


def room_on(disk: Disk) -> Room:
    """Return the space on one disk, without its reserve."""
    return Room(_above_reserve(disk.free_bytes, disk.total_bytes), disk.total_bytes)


def _above_reserve(free_bytes: int, total_bytes: int) -> int:
    """Return the free bytes that remain after the reserve of a disk of this size is deducted."""
    return max(0, free_bytes - int(disk_reserve.reserve_bytes(total_bytes)))
