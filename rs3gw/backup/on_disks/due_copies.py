"""Decides when one of a node's disks gets its next backup of the index.

The index is the metadata of all objects, in the database. A node without enough peers keeps a
backup of the index on several of its disks, and a journal of the later changes. The journal already
protects each write, so a new backup is mostly needed to let the journal's older files be deleted.
`Copy` is the node's record of the backup on one disk. A backup is written if it `is_due` and the
node `may_try`, which spaces the attempts out.
"""

import math

from rs3gw.backup.on_disks import index_changes
from rs3gw.backup_status import journal_state
from rs3gw.backup_status.index_copies import Copy
from rs3gw.common import clock
from rs3gw.storage.core.disk_states import Disk
from rs3gw.storage.disks import unused_bodies
from rs3gw.storage.disks.body_folders import disk_folder

# A sufficient backup is not renewed before it has this age. This is also the time without changes
# after which a node counts as quiet, and the pause between attempts on a disk that keeps failing.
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
    # A mark is a fingerprint of the index. Equal marks mean that nothing has changed.
    if copy.mark == index_changes.mark():
        return False
    # Just after the node has become quiet is a good moment, because the disk has not spun down yet.
    last_change_at = index_changes.newest_at()
    is_quiet = _seconds_since(last_change_at) >= PAUSE_SECONDS
    if is_quiet or age_seconds >= BUSY_SECONDS:
        return True
    # A nearly full disk does not wait, because a new backup lets files be deleted.
    return unused_bodies.is_nearly_full(disk_folder(disk))


def may_try(copy: Copy) -> bool:
    """Return whether enough time has passed since the last attempt on this disk."""
    pause_seconds = RETRY_SECONDS if copy.failures < FAILURES_MAX else PAUSE_SECONDS
    return _seconds_since(copy.tried_at) >= pause_seconds


def _seconds_since(moment: float) -> float:
    """Return the seconds since a Unix time; infinity if the clock was set back before it."""
    seconds = clock.now() - moment
    return seconds if seconds >= 0 else math.inf


def _journal_bytes(disk: Disk) -> int:
    """Return how many bytes of journal were written since the disk's last backup began.

    Return 0 if the disk has no journal.
    """
    state = journal_state.shared()
    # A holder is a disk that has the journal. Its `cut_bytes` is the value that `written_bytes` had
    # when the backup began.
    holder = state.holders().get(disk.id)
    return state.written_bytes - holder.cut_bytes if holder else 0
