"""Asks paired regions again for bodies that were given up: they may have been away."""

import math
from dataclasses import dataclass

from replication.bodies import body_queue, region_bodies
from replication.models import ItemKind
from rs3gw.common import clock, process_state

INTERVAL_SECONDS = 30.0
PAGE_ITEMS = 500
PAGES_MAX = 20


@dataclass(slots=True)
class _Search:
    after: int = 0
    ended_at: float = -math.inf

    def clear(self) -> None:
        self.after, self.ended_at = 0, -math.inf


_search = process_state.resettable(_Search())


def is_needed() -> bool:
    return bool(region_bodies.partners()) and body_queue.lost_items().exists()


def queue_found() -> None:
    """Queue the next lost bodies that one of them has; nothing is written while none has any."""
    if clock.monotonic() - _search.ended_at < INTERVAL_SECONDS or not is_needed():
        return
    for _ in range(PAGES_MAX):
        following = body_queue.lost_items().filter(pk__gt=_search.after)
        page = list(following.order_by("pk")[:PAGE_ITEMS])
        sizes = {item.sha256: item.size_bytes for item in page}
        found = region_bodies.holders(list(sizes.items()))
        body_queue.request(ItemKind.FETCH, [(name, sizes[name]) for name in found])
        _search.after = page[-1].pk if len(page) == PAGE_ITEMS else 0
        if not (found and _search.after):
            break
    _search.ended_at = clock.monotonic()
