"""Asks backups and paired regions again for bodies that were given up: they may have been away."""

import math
from collections.abc import Sequence
from dataclasses import dataclass

from replication.models import HealingItem, ItemKind
from rs3gw.bodies import backup_bodies, body_queue, outside_copies, region_bodies
from rs3gw.common import clock, process_state

INTERVAL_SECONDS = 30.0
PAGE_ITEMS = 500
PAGES_MAX = 20
BACKUP_RETRY_SECONDS_MAX = 86_400.0


@dataclass(slots=True)
class _Search:
    after: int = 0
    ended_at: float = -math.inf

    def clear(self) -> None:
        self.after, self.ended_at = 0, -math.inf


_search = process_state.resettable(_Search())


def is_needed() -> bool:
    return outside_copies.may_exist() and body_queue.lost_items().exists()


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
        _retry_backed_up([item for item in page if item.sha256 not in found])
        _search.after = page[-1].pk if len(page) == PAGE_ITEMS else 0
        if not (found and _search.after):
            break
    _search.ended_at = clock.monotonic()


def _retry_backed_up(items: Sequence[HealingItem]) -> None:
    """Give one more attempt to the items that a backup's catalog has.

    The backup may be damaged, and reading it may cost money. So each wait doubles an item's age.
    """
    waiting = {item.sha256: item for item in items if item.next_attempt_at >= body_queue.NEVER}
    for name in backup_bodies.find(list(waiting)):
        item = waiting[name]
        age_seconds = (clock.utcnow() - item.created_at).total_seconds()
        body_queue.postpone([item], min(age_seconds, BACKUP_RETRY_SECONDS_MAX), item.last_error)
