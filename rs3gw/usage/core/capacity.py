"""Computes how much more a region can store, and when it will be full."""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta

DAY = timedelta(days=1)


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeDisk:
    """The data disk of a node.

    Attributes:
        disk_id: Equal for nodes that share a file system.
        reserve_bytes: The part of the free space that objects may not use.
        share: The fraction of the region's objects of which the node keeps a copy.
    """

    disk_id: str
    free_bytes: int
    total_bytes: int
    reserve_bytes: int
    share: float


@dataclass(frozen=True, slots=True, kw_only=True)
class Capacity:
    """`free_bytes` of new objects fit until the first disk is full; each disk counts once."""

    free_bytes: int
    disk_free_bytes: int
    disk_total_bytes: int
    disk_count: int


def capacity_of(nodes: Iterable[NodeDisk]) -> Capacity | None:
    """Return None if no node stores objects on a disk."""
    shares: dict[str, float] = defaultdict(float)
    disks: dict[str, NodeDisk] = {}
    for node in nodes:
        shares[node.disk_id] += node.share
        disks.setdefault(node.disk_id, node)
    fitting = [
        max(0, disk.free_bytes - disk.reserve_bytes) / shares[name]
        for name, disk in disks.items()
        if shares[name]
    ]
    if not fitting:
        return None
    return Capacity(
        free_bytes=int(min(fitting)),
        disk_free_bytes=sum(disk.free_bytes for disk in disks.values()),
        disk_total_bytes=sum(disk.total_bytes for disk in disks.values()),
        disk_count=len(disks),
    )


def daily_growth(growth_by_day: Mapping[date, int], now: datetime) -> float | None:
    """Return the bytes added per day; None until a whole day has been observed.

    The first day is left out: it is incomplete, and in a new region it has the initial upload.
    """
    if not growth_by_day:
        return None
    first = min(growth_by_day)
    days = (now - datetime.combine(first + DAY, time(), UTC)) / DAY
    if days < 1:
        return None
    return sum(growth for day, growth in growth_by_day.items() if day > first) / days


def days_until_full(free_bytes: int | None, growth_bytes_per_day: float | None) -> float | None:
    """Return None if the space or the growth is unknown, or if nothing grows."""
    if free_bytes == 0:
        return 0.0
    if free_bytes is None or growth_bytes_per_day is None or growth_bytes_per_day < 1:
        return None
    return round(free_bytes / growth_bytes_per_day, 1)
