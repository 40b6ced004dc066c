"""Chooses the disk for a new body, and the bodies to move to a disk that was added."""

import hashlib
import math
from collections import Counter
from collections.abc import Mapping, Sequence

from rs3gw.storage.core.disk_states import Disk, DiskState

# A disk that lacks less than this part of its share gets no bodies from the others.
SHARE_TOLERANCE = 0.05


def order_for_writing(disks: Sequence[Disk], name: str) -> list[Disk]:
    """Return the disks that take writes, in the order in which to try them for this name.

    A disk comes first in proportion to its free space, so all fill up at the same time. The order
    for a name hardly changes with the free space, so a broken transfer finds its partial file.
    """
    writable = [disk for disk in disks if disk.takes_writes]
    sharers = Counter([disk.device for disk in writable])
    digest = hashlib.shake_128(name.encode()).digest(4 * len(disks))
    draws = dict(zip([disk.id for disk in disks], memoryview(digest).cast("I"), strict=True))

    def rank(disk: Disk) -> tuple[bool, float]:
        weight = max(1, disk.free_bytes) / sharers[disk.device]
        return disk.state == DiskState.SLOW, -math.log((draws[disk.id] + 0.5) / 2**32) / weight

    return sorted(writable, key=rank)


def divide(total_bytes: float, sizes: Sequence[float], each_bytes_max: float) -> list[float]:
    """Divide bytes among disks by their sizes. What is above the limit goes to the smaller ones."""
    parts, left = [0.0] * len(sizes), sum(sizes)
    for index, size in sorted(enumerate(sizes), key=lambda one: -one[1]):
        parts[index] = min(each_bytes_max, total_bytes * size / max(1, left))
        total_bytes, left = total_bytes - parts[index], left - size
    return parts


def always_needed(free_bytes: Mapping[str, int], count: int) -> set[str]:
    """Return the disks that must get one of each body's `count` pieces.

    Chance alone would use them too rarely, and the small disks would be full long before them.
    """
    left, needed = sorted(free_bytes, key=free_bytes.__getitem__), set[str]()
    while left and len(needed) < count:
        share_bytes = sum(free_bytes[disk] for disk in left) / (count - len(needed))
        if free_bytes[left[-1]] < (1 - SHARE_TOLERANCE) * share_bytes:
            break
        needed.add(left.pop())
    return needed


def bytes_to_move(
    disks: Sequence[Disk],
    stored_bytes: Mapping[str, int],
    target_id: str,
    each_bytes_max: float = math.inf,
) -> dict[str, int]:
    """Return how much each disk should give to the target, so that all are equally full.

    Args:
        disks: The working disks in use, with the target.
        stored_bytes: The size of the bodies on each, by its ID.
        each_bytes_max: The size of one piece of each body: no disk takes two.
    """
    sharers = Counter(disk.device for disk in disks)
    room = {d.id: stored_bytes[d.id] + d.free_bytes / sharers[d.device] for d in disks}
    total_bytes = sum(stored_bytes[disk.id] for disk in disks)
    shares = dict(zip(room, divide(total_bytes, [*room.values()], each_bytes_max), strict=True))
    surplus = {name: stored_bytes[name] - share for name, share in shares.items()}
    lacking = -surplus[target_id]
    if lacking <= SHARE_TOLERANCE * shares[target_id]:
        return {}
    givers = {disk_id: size for disk_id, size in surplus.items() if size > 0}
    return {name: int(size * lacking / sum(givers.values())) for name, size in givers.items()}
