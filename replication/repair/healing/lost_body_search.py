"""Asks backups and paired regions again for bodies that were given up: they may have been away."""

import math
from dataclasses import dataclass
from datetime import timedelta

from replication.bodies import backup_bodies, body_reads, outside_copies, region_bodies
from replication.models import ItemKind
from replication.repair.healing import fetch_and_rebalance
from rs3gw.common import clock, process_state

INTERVAL_SECONDS = 30.0
PAGE_ITEMS = 500
PAGES_MAX = 20
# A backup lists a body even while it cannot be read, or this node has no room.
BACKUP_PAUSE = timedelta(hours=1)


@dataclass(slots=True)
class _Search:
    after: int = 0
    ended_at: float = -math.inf

    def clear(self) -> None:
        self.after, self.ended_at = 0, -math.inf


_search = process_state.resettable(_Search())


def is_needed() -> bool:
    return outside_copies.may_exist() and fetch_and_rebalance.lost_items().exists()


def queue_found() -> None:
    """Queue the next lost bodies that one of them has; nothing is written while none has any."""
    if clock.monotonic() - _search.ended_at < INTERVAL_SECONDS or not is_needed():
        return
    for _ in range(PAGES_MAX):
        following = fetch_and_rebalance.lost_items().filter(pk__gt=_search.after)
        page = list(following.order_by("pk")[:PAGE_ITEMS])
        sizes = {item.sha256: item.size_bytes for item in page}
        rested = [i.sha256 for i in page if clock.utcnow() - i.next_attempt_at > BACKUP_PAUSE]
        found = backup_bodies.find(rested).union(region_bodies.holders(list(sizes.items())))
        body_reads.queue_for_healing(ItemKind.FETCH, [(name, sizes[name], 0) for name in found])
        _search.after = page[-1].pk if len(page) == PAGE_ITEMS else 0
        if not (found and _search.after):
            break
    _search.ended_at = clock.monotonic()
