"""Shares this node's room among the batches of fetches that run side by side."""

import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from cluster.rpc import peer_threads
from replication.models import HealingItem
from rs3gw.bodies import body_queue, member_room
from rs3gw.bodies.core import copy_targets
from rs3gw.bodies.core.body_facts import BodyState
from rs3gw.bodies.core.node_room import Room
from rs3gw.common import identity
from rs3gw.storage.disks import disk_probes

NO_ROOM = "this node has no room for it. Add a disk or a node, or delete objects."
NO_ROOM_SECONDS = 15.0
RESERVED_SECONDS = 5.0
TIGHT_ROOM_BYTES = 4 * 2**30
States = Mapping[HealingItem, BodyState]

_reserved_bytes: list[int] = []
_lock = threading.Lock()


@contextmanager
def reserve(states: States) -> Iterator[States]:
    """Yield the items that fit beside those of the other batches, and postpone the rest."""
    peer_threads.release_database()
    with _lock:
        if member_room.own_room().rebuild_bytes - sum(_reserved_bytes) < TIGHT_ROOM_BYTES:
            # The last probe of the disks may be older than the last batch.
            disk_probes.check_all()
        room = member_room.room_of(identity.load().node_id)
        fitting_alone = _within_room(states, room, 0)
        fitting = _within_room(fitting_alone, room, sum(_reserved_bytes))
        _reserved_bytes.append(size_bytes := sum(item.size_bytes for item in fitting))
    try:
        yield fitting
    finally:
        peer_threads.release_database()
        with _lock:
            _reserved_bytes.remove(size_bytes)
    body_queue.postpone(fitting_alone.keys() - fitting.keys(), RESERVED_SECONDS)
    body_queue.postpone(states.keys() - fitting_alone.keys(), NO_ROOM_SECONDS, NO_ROOM)


def _within_room(states: States, room: Room, taken_bytes: int) -> States:
    fitting = {}
    for item, state in states.items():
        if state.is_small or taken_bytes + item.size_bytes <= copy_targets.room_for(state, room):
            fitting[item] = state
            taken_bytes += item.size_bytes
    return fitting
