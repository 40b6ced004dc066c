"""Computes the room that other drives keep free for an index that lies on one of the drives."""

import math

# For SQLite's log, the catalogs of the backups, and rows that a restore packs less tightly.
MARGIN_FRACTION = 0.25
# The room is stored again only when it must grow, or may shrink by more than this part.
STEP_FRACTION = 0.05


def needed_bytes(index_bytes: int) -> int:
    """Return the room in which an index of this size can be recovered."""
    return math.ceil((1 + MARGIN_FRACTION) * index_bytes)


def spare_bytes(free_bytes: int, kept_bytes: int, index_bytes: int) -> int:
    """Return what is left of a drive's last measured `free_bytes` beside an index of this size.

    Growth since `kept_bytes` was set counts twice, because the journal on that drive has grown too.
    """
    return free_bytes - 2 * max(0, needed_bytes(index_bytes) - kept_bytes)


def next_kept_bytes(kept_bytes: int, index_bytes: int, usable_bytes: float) -> int:
    """Return how many bytes a drive reserves for a recovery of the index from now on.

    A drive that could not hold the index even if it were empty keeps no room.
    """
    wanted_bytes = needed_bytes(index_bytes)
    if wanted_bytes > usable_bytes:
        return 0
    if wanted_bytes <= kept_bytes <= (1 + 2 * STEP_FRACTION) * wanted_bytes:
        return kept_bytes
    return math.ceil((1 + STEP_FRACTION) * wanted_bytes)
