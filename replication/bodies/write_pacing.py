"""Slows the uploads of large bodies while coding falls behind, before their copies fill disks."""

import threading
from collections import Counter
from collections.abc import Iterable, Iterator
from functools import lru_cache

from cluster import selectors as cluster_selectors
from replication.bodies import body_holders, copy_counts, member_room
from replication.bodies.core import coding_backlog, holdings
from replication.bodies.core.coding_backlog import Growth
from replication.bodies.core.piece_plans import PiecePlan, node_of
from replication.bodies.core.schemes import Scheme
from rs3gw.common import clock, database, process_state
from rs3gw.storage.core.pieces import CODED_BYTES_MIN

_growth: dict[Scheme, Growth] = process_state.resettable({})
_lock = threading.Lock()


def paced(chunks: Iterable[bytes], expected_bytes: int) -> Iterable[bytes]:
    """Pause between the chunks. The server treats that as a slow client, and serves others."""
    if 0 < expected_bytes < CODED_BYTES_MIN or body_holders.current_plan().pieces is None:
        return chunks
    seconds_per_byte = _seconds_per_byte(int(clock.monotonic()))
    return _with_pauses(chunks) if seconds_per_byte else chunks


def _with_pauses(chunks: Iterable[bytes]) -> Iterator[bytes]:
    for chunk in chunks:
        seconds = len(chunk) * _seconds_per_byte(int(clock.monotonic()))
        yield chunk
        database.release_connections()
        clock.sleep(seconds)


@process_state.resettable
@lru_cache(maxsize=1)
def _seconds_per_byte(second: int) -> float:
    plan = body_holders.current_plan().pieces
    if (
        not plan
        or not plan.scheme
        or _working_seats(plan) < max(plan.scheme.pieces, len(plan.seats))
    ):
        # Without all its disks nothing is coded, however long writers wait.
        _growth.clear()
        return 0.0
    groups = copy_counts.large_groups().items()
    backlog_bytes = sum(load.size_bytes for group, load in groups if 1 in holdings.counts_in(group))
    with _lock:
        grown_bytes = _growth.setdefault(plan.scheme, Growth()).measure(backlog_bytes, second)
    free_bytes = sum(member_room.room_of(node).free_bytes for node in plan.working_disks)
    return coding_backlog.seconds_per_byte(grown_bytes, free_bytes)


def _working_seats(plan: PiecePlan) -> int:
    snapshot, seats = cluster_selectors.snapshot(), Counter(node_of(s.node_id) for s in plan.seats)
    up = {node.node_id for node in (snapshot.own, *snapshot.routable)}
    return sum(min(seats[node], plan.working_disks.get(node, 0)) for node in up)
