"""Decides when a disk gets its next backup of the index, which cuts the journal there."""

import math

from rs3gw.backup.on_disks import index_changes
from rs3gw.backup_status import journal_state
from rs3gw.backup_status.index_copies import Copy
from rs3gw.common import clock
from rs3gw.storage.core.disk_states import Disk
from rs3gw.storage.disks import unused_bodies
from rs3gw.storage.disks.body_folders import disk_folder

PAUSE_SECONDS, RETRY_SECONDS = 60.0, 15.0
# A busy node has a backup this often, or when the journal takes a few seconds to replay.
BUSY_SECONDS, JOURNAL_BYTES_MAX = 900.0, 64 * 2**20
# Then another disk is tried, which costs a whole backup.
FAILURES_MAX = 2


def is_due(disk: Disk, copy: Copy, *, is_sufficient: bool) -> bool:
    """`is_sufficient` is whether the backup and the journal there would bring the node back."""
    if not is_sufficient or copy.failures:
        return True
    if (age_seconds := _seconds_since(copy.made_at)) < PAUSE_SECONDS:
        return False
    if _journal_bytes(disk) > JOURNAL_BYTES_MAX:
        return True
    return copy.mark != index_changes.mark() and (
        # The writes have ended, and the disk has not fallen asleep yet.
        _seconds_since(index_changes.newest_at()) >= PAUSE_SECONDS
        or age_seconds >= BUSY_SECONDS
        or unused_bodies.is_nearly_full(disk_folder(disk))
    )


def may_try(copy: Copy) -> bool:
    pause_seconds = RETRY_SECONDS if copy.failures < FAILURES_MAX else PAUSE_SECONDS
    return _seconds_since(copy.tried_at) >= pause_seconds


def _seconds_since(moment: float) -> float:
    seconds = clock.now() - moment
    return seconds if seconds >= 0 else math.inf


def _journal_bytes(disk: Disk) -> int:
    state = journal_state.shared()
    holder = state.holders().get(disk.id)
    return state.written_bytes - holder.cut_bytes if holder else 0
