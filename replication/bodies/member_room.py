"""The room of each member: this node's as it is now, the others' as they last reported it."""

from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster.services import disk_space
from replication.bodies.core.node_room import UNLIMITED, Room
from rs3gw.common import identity
from rs3gw.storage.disks import disk_reserve


def room_of(node_id: str) -> Room:
    if node_id == identity.load().node_id:
        return UNLIMITED if settings.RS3GW_BODY_STORE == "s3" else _room(*disk_space.measure())
    row = cluster_selectors.snapshot().rows.get(node_id)
    if row is None or row.disk_total_bytes is None:
        return UNLIMITED
    return _room(row.disk_free_bytes or 0, row.disk_total_bytes)


def _room(free_bytes: int, total_bytes: int) -> Room:
    return Room(max(0, free_bytes - int(disk_reserve.reserve_bytes(total_bytes))), total_bytes)
