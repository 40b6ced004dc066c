"""Findings about full nodes, a full region, and the day on which it will be full."""

from collections.abc import Iterator

from cluster import selectors as cluster
from cluster.services import disk_space
from rs3gw.common.units import format_bytes
from rs3gw.common.web.buttons import OPEN_NODES
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding
from rs3gw.conditions.core.declared import DISK_FULL_PERCENT, FORECAST_DAYS
from rs3gw.monitoring.link_and_node_states import node_disk_space
from rs3gw.storage.disks import disk_list, disk_reserve
from rs3gw.usage import room_left

# Values outside this range would only make an idle node store their slow drift.
FORECAST_PERCENT_MIN, FORECAST_PERCENT_MAX = 30, 1000
# With less of its reserve than this, a node soon cannot keep its index.
INDEX_RESERVES_MIN = 0.5


def room_findings() -> Iterator[Finding]:
    free_bytes = room_left.free_bytes()
    yield from _node_findings(free_bytes)
    if free_bytes is None:
        return
    if free_bytes:
        yield from _forecast_findings(free_bytes)
    elif room_left.capacity_bytes():
        down = ", ".join(n.node_id for n in cluster.absent_peers())
        detail = f"Aborted uploads free their room only when you start or remove {down}."
        yield declared.REGION_FULL.finding(detail=detail if down else "", buttons=[OPEN_NODES])


def _forecast_findings(free_bytes: int) -> Iterator[Finding]:
    growth = room_left.growth_bytes_per_day() or 0.0
    percent = min(FORECAST_PERCENT_MAX, 100 * FORECAST_DAYS * growth / free_bytes)
    if percent >= FORECAST_PERCENT_MIN:
        yield declared.ROOM_RUNS_OUT.finding(
            f"The region will be {room_left.full_in_text(free_bytes / growth)}",
            f"It grows by {format_bytes(growth)} a day, and {format_bytes(free_bytes)} are left.",
            [OPEN_NODES],
            value=percent // 10 * 10,
            tone=declared.ROOM_RUNS_OUT.tone_at(percent),
        )


def _node_findings(free_bytes: int | None) -> Iterator[Finding]:
    """A full node is no emergency while the others take its share, and its index has room."""
    own_percent = 100.0 * disk_space.fullest_fraction()
    disks = [(node, node_disk_space(node)) for node in cluster.registered_members()]
    full = [(node, disk) for node, disk in disks if disk and disk.is_nearly_full]
    region_percent = 100.0
    if len(disks) > 1 and free_bytes and (full or own_percent > DISK_FULL_PERCENT):
        region_percent -= 100 * free_bytes / (room_left.capacity_bytes() or free_bytes)
    has_room = region_percent < DISK_FULL_PERCENT
    is_own_harmless = has_room and _has_index_room()
    is_relieved = is_own_harmless and own_percent > DISK_FULL_PERCENT
    yield declared.DISK_USED.reading(region_percent if is_relieved else own_percent)
    for node, disk in full:
        is_harmless = is_own_harmless if node.is_self else has_room
        yield (
            (declared.NODE_FULL if is_harmless else declared.DISK_USED)
            .finding(
                detail=f"{format_bytes(disk.free_bytes)} are free.",
                buttons=[OPEN_NODES],
                value=disk.used_percent,
            )
            .found_by(node.node_id)
        )


def _has_index_room() -> bool:
    free_bytes, total_bytes = disk_space.measure_data_directory()
    if disk_list.all_disks():
        return 100 * disk_space.used_fraction(free_bytes, total_bytes) <= DISK_FULL_PERCENT
    kept_bytes = disk_reserve.reserve_bytes(total_bytes) + disk_reserve.index_room_bytes(
        total_bytes
    )
    return free_bytes >= INDEX_RESERVES_MIN * kept_bytes
