"""What clients can still write to the region, and how fast that shrinks. No member is asked."""

from collections.abc import Mapping
from dataclasses import replace
from datetime import date, timedelta
from typing import Any

from django.db.models import QuerySet, Sum

from cluster import selectors as cluster
from replication.bodies import body_holders, copy_counts
from replication.bodies.body_holders import current_plan
from replication.bodies.core import piece_room, region_room
from replication.bodies.core.node_room import UNLIMITED, Room
from replication.bodies.core.piece_plans import PiecePlan
from replication.bodies.member_room import room_of, room_on_all
from rs3gw.common import clock
from rs3gw.common.cache import Expiring
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.prepared_query import prepared_for_arguments
from rs3gw.storage.core.disk_states import DiskUse, by_drive
from rs3gw.storage.disks import disk_list
from rs3gw.storage.disks.disk_reserve import FULL_BYTES
from rs3gw.usage import member_figures
from rs3gw.usage.core.capacity import daily_growth
from rs3gw.usage.models import SIZES, UsageDay

# Fewer bytes say little about the sizes of the objects to come.
SAMPLE_BYTES_MIN = 2**28
GROWTH_DAYS = 7
GROWTH_FRESH_SECONDS = 60.0


def free_bytes(
    newer: Mapping[str, Room] | None = None, file_systems: Mapping[str, str] | None = None
) -> int | None:
    """Return the size of the new objects that fit with all their copies; None without a limit.

    Args:
        newer: The room of some members, if it is known better than from gossip.
    """
    found = _writable_bytes({**_rooms(), **(newer or {})}, file_systems)
    return 0 if found is not None and found < FULL_BYTES else found


def capacity_bytes() -> int | None:
    """Return what would fit if all disks were empty."""
    return _writable_bytes(
        {n: replace(r, free_bytes=r.total_bytes) for n, r in _rooms().items()}, is_empty=True
    )


def _rooms() -> dict[str, Room]:
    return {node.node_id: room_of(node.node_id) for node in (cluster.self_info(), *cluster.peers())}


def _writable_bytes(
    rooms: Mapping[str, Room],
    file_systems: Mapping[str, str] | None = None,
    *,
    is_empty: bool = False,
) -> int | None:
    plan = current_plan().pieces
    if plan and plan.machines and UNLIMITED not in rooms.values():
        return _with_goal(
            plan, rooms, file_systems or member_figures.known_disk_ids(), is_empty=is_empty
        )
    if len(rooms) == 1 or not any(member.weight for member in current_plan().members):
        own = rooms[cluster.self_info().node_id]
        return None if own == UNLIMITED else own.free_bytes
    shared = file_systems or member_figures.known_disk_ids()
    return region_room.writable_bytes(
        current_plan(), rooms, body_holders.replication_factor(), shared
    )


def _with_goal(
    plan: PiecePlan, rooms: Mapping[str, Room], file_systems: Mapping[str, str], *, is_empty: bool
) -> int:
    in_use = [d for d in disk_list.all_disks() if d.is_working and d.use == DiskUse.IN_USE]
    own = [room_on_all(group).free_bytes for group in by_drive(in_use)]
    machines = piece_room.with_rooms(plan, rooms)
    if not is_empty:
        machines = piece_room.with_disks(machines, cluster.self_info().node_id, own)
    pools = [file_systems.get(one.node_id, one.node_id) for one in machines]
    machines = [
        replace(one, disks=tuple(size // pools.count(pool) for size in one.disks))
        for one, pool in zip(machines, pools, strict=True)
    ]
    return piece_room.writable_bytes(plan, machines, copy_counts.large_share(SAMPLE_BYTES_MIN))


@cached_while_quiet
@prepared_for_arguments
def _growth_by_day(today: date) -> QuerySet[UsageDay, Any]:
    days = today - timedelta(GROWTH_DAYS + 1), today
    rows = UsageDay.objects.filter(source=SIZES, day__range=days).values_list("day")
    return rows.annotate(Sum("growth_bytes"))


def _read_growth() -> float | None:
    now = clock.utcnow()
    return daily_growth(dict(_growth_by_day(now.date())), now)


growth_bytes_per_day = Expiring(_read_growth, GROWTH_FRESH_SECONDS).get
