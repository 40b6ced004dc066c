"""Decides where a refusal is stored, and when it is worth storing again.

A paired region can name any number of buckets, and a register is never removed. So each region
has `SLOTS` registers, which its refusals take turns in.
"""

import zlib
from collections.abc import Mapping
from datetime import datetime, timedelta

SLOTS = 100
# A refusal that has not happened again for this long is not shown.
LIFETIME = timedelta(days=7)
REWRITE_AFTER = timedelta(minutes=15)
# With all slots in use, a refusal keeps its slot at least this long.
REPLACE_AFTER = timedelta(hours=1)


def choose_slot(identity: str, used: Mapping[int, datetime], now: datetime) -> int | None:
    """Return the slot for a new refusal; None if all have recent ones.

    The search starts from the identity, so nodes that record the same refusal at once choose the
    same slot, and different refusals rarely meet.

    Args:
        used: The slots in use, each with the last time of its refusal.
    """
    start = zlib.crc32(identity.encode())
    for step in range(SLOTS):
        slot = (start + step) % SLOTS
        if slot not in used or now - used[slot] > LIFETIME:
            return slot
    oldest = min(used, key=used.__getitem__)
    return oldest if now - used[oldest] > REPLACE_AFTER else None


def is_rewrite_due(*, stored_count: int, new_count: int, stored_age: timedelta) -> bool:
    """Return whether to store a refusal again: after some time, or at ten times its count."""
    return stored_age >= REWRITE_AFTER or new_count >= 9 * stored_count
