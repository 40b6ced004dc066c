"""Searches backups and paired regions again for bodies whose repair was given up.

A *body* is the stored bytes of an object, named by their SHA-256. A backup or a region that did not
have a body may only have been unreachable.
"""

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
    """Return whether any bodies are lost, and a source outside the region may have them."""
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
    """Schedule one more attempt for each given-up item whose body a backup's catalog lists.

    The backup may be damaged, and reading it may cost money. So an item waits as long as its age,
    up to a day, which doubles the wait with each attempt.
    """
    waiting = {item.sha256: item for item in items if item.next_attempt_at >= body_queue.NEVER}
    for name in backup_bodies.find(list(waiting)):
        item = waiting[name]
        age_seconds = (clock.utcnow() - item.created_at).total_seconds()
        body_queue.postpone([item], min(age_seconds, BACKUP_RETRY_SECONDS_MAX), item.last_error)
