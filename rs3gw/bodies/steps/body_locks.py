"""Lets one worker at a time make, move or drop the files of a body.

The census may give a body its next step, on another disk, while the last one still runs.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from replication.models import HealingItem
from rs3gw.bodies import body_queue
from rs3gw.bodies.placing.stored_bodies import lock_name
from rs3gw.common.named_locks import try_lock_each
from rs3gw.storage.disks.body_locations import LOCK_NAME

BUSY_SECONDS = 2.0


@contextmanager
def body_locks(items: Sequence[HealingItem]) -> Iterator[list[HealingItem]]:
    """Yield the items whose bodies nobody works on, and postpone the others."""
    by_name = {lock_name(item.sha256): item for item in items}
    with try_lock_each(LOCK_NAME, by_name) as ours:
        body_queue.postpone((by_name[name] for name in by_name.keys() - ours), BUSY_SECONDS)
        yield [by_name[name] for name in ours]
