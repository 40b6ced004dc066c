"""Decides when one of a node's disks gets its next backup of the index.

The index is the metadata of all objects, in the database. If too few other nodes have the index, a
node keeps a backup of it on several of its own disks, with a journal of the later changes. The
journal already protects each write, so a new backup is mostly needed to let the journal's older
files be deleted.

`copy_upkeep` asks this module about each of those disks, and writes a backup if both `is_due` and
`may_try` return True. A `Copy` is the node's record of the backup on one disk: when the backup was
made (`made_at`), when it was last attempted (`tried_at`), and how many attempts in a row have
failed (`failures`).
"""

import math

from rs3gw.backup.on_disks import index_changes
from rs3gw.backup_status import journal_state
from rs3gw.backup_status.index_copies import Copy
from rs3gw.common import clock
from rs3gw.storage.core.disk_states import Disk
from rs3gw.storage.disks import unused_bodies
from rs3gw.storage.disks.body_folders import disk_folder

# This time has three uses:
# - A backup that could recover the node is not renewed before it has this age.
# - A node counts as quiet after this time without changes.
# - A disk that has failed `FAILURES_MAX` times in a row is tried again after this time.
PAUSE_SECONDS = 60.0
# The least time between two attempts on a disk that has failed fewer than `FAILURES_MAX` times.
RETRY_SECONDS = 15.0
# A node that is never quiet renews a backup when it has this age.
BUSY_SECONDS = 900.0
# A backup is also renewed when the journal exceeds this size, which takes a few seconds to replay.
JOURNAL_BYTES_MAX = 64 * 2**20
# After this many failed backups in a row, a disk is tried less often, and the node prefers another
# disk for its backups. One failure is not enough, because another disk needs a whole new backup.
FAILURES_MAX = 2


def is_due(disk: Disk, copy: Copy, *, is_sufficient: bool) -> bool:
    """Return whether a disk should get a new backup now.

    Args:
        is_sufficient: Whether the backup and the journal on that disk could recover the node.
    """
    if not is_sufficient or copy.failures:
        return True
    age_seconds = _seconds_since(copy.made_at)
    if age_seconds < PAUSE_SECONDS:
        return False
    if _journal_bytes(disk) > JOURNAL_BYTES_MAX:
        return True
    # A mark is a fingerprint of the index. If the backup's mark equals the current one, nothing has
    # changed since the backup.
    if copy.mark == index_changes.mark():
        return False
    # The index has changed. Prefer to write the backup just after the node has become quiet, when
    # the disk has not spun down yet.
    last_change_at = index_changes.newest_at()
    is_quiet = _seconds_since(last_change_at) >= PAUSE_SECONDS
    if is_quiet or age_seconds >= BUSY_SECONDS:
        return True
    # On a nearly full disk, do not wait for quiet: a new backup lets old journal files be deleted.
    return unused_bodies.is_nearly_full(disk_folder(disk))


def may_try(copy: Copy) -> bool:
    """Return whether enough time has passed since the last attempt to write a disk's backup."""
    pause_seconds = RETRY_SECONDS if copy.failures < FAILURES_MAX else PAUSE_SECONDS
    return _seconds_since(copy.tried_at) >= pause_seconds


def _seconds_since(moment: float) -> float:
    """Return the seconds since a Unix time; infinity if the clock was set back before `moment`."""
    seconds = clock.now() - moment
    return seconds if seconds >= 0 else math.inf


def _journal_bytes(disk: Disk) -> int:
    """Return how many bytes of journal were written since the disk's last backup began.

    Return 0 if the disk has no journal.
    """
    state = journal_state.shared()
    # `written_bytes` counts all bytes written to the journal. A holder is the journal's record of
    # one disk, and its `cut_bytes` is the value of `written_bytes` when that disk's backup began.
    holder = state.holders().get(disk.id)
    return state.written_bytes - holder.cut_bytes if holder else 0
