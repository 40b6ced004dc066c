"""Computes how much space a drive keeps free so that the node's index could be restored there.

The index is the node's SQLite database of objects. If it lies on one of the drives that also store
objects, and that drive dies, the index must be recovered from its backup onto another drive. So the
drives with such a backup *keep* some bytes free (`kept_bytes`). `disks.spare_drives` sets that
amount with `next_kept_bytes`, and `disks.disk_reserve` uses `spare_bytes` to check whether the
index may still grow. In all functions, `index_bytes` is the present size of the index.
"""

import math

# The fraction of the index's size that a recovery needs in addition: for SQLite's log, for the
# catalogs of the backups, and for rows that a restore packs less tightly.
MARGIN_FRACTION = 0.25
# The kept space is set this fraction higher than needed (105%), and then stays as it is while it is
# between 100% and 110% of the need. So small changes of the index cause no new value to be stored.
STEP_FRACTION = 0.05


def needed_bytes(index_bytes: int) -> int:
    """Return the space in which an index of this size can be recovered."""
    return math.ceil((1 + MARGIN_FRACTION) * index_bytes)


def spare_bytes(free_bytes: int, kept_bytes: int, index_bytes: int) -> int:
    """Return how many bytes a drive has left, beyond the space for an index of the present size.

    If the index has outgrown `kept_bytes`, the shortfall is subtracted twice: once for the index,
    and once for the journal of its changes, which lies beside the backup and has grown too. The
    result may be negative.

    Args:
        free_bytes: The drive's free space at its last measurement, minus `kept_bytes`.
        kept_bytes: The space that the drive keeps for the index so far.
    """
    shortfall_bytes = max(0, needed_bytes(index_bytes) - kept_bytes)
    return free_bytes - 2 * shortfall_bytes


def next_kept_bytes(kept_bytes: int, index_bytes: int, usable_bytes: float) -> int:
    """Return how many bytes a drive keeps free for a recovery of the index from now on.

    A drive that could not hold the index even if it were empty keeps no space.

    Args:
        kept_bytes: What the drive has kept so far.
        usable_bytes: The drive's total size minus its general reserve, which is space that objects
            may not take and is separate from the kept space.
    """
    least_bytes = needed_bytes(index_bytes)
    if least_bytes > usable_bytes:
        return 0
    most_bytes = (1 + 2 * STEP_FRACTION) * least_bytes
    if least_bytes <= kept_bytes <= most_bytes:
        return kept_bytes
    return math.ceil((1 + STEP_FRACTION) * least_bytes)
