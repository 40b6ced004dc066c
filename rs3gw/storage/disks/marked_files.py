"""Records the files that a killed process or a failed write has left without a row.

`file_marks` names these files. With its row, such a file counts as a copy or a piece while an
object needs it, and is collected afterwards. If another disk has the same file, one is deleted.
"""

from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from rs3gw.common import clock
from rs3gw.storage.core import pieces
from rs3gw.storage.core.disk_states import DiskState
from rs3gw.storage.disks import blind_periods, body_locations, disk_comparison, file_marks
from rs3gw.storage.disks.body_folders import Folder, Wait
from rs3gw.storage.disks.file_marks import Mark

# A mark of this age counts as left behind. A healthy write removes its marks within a second, and
# a slower write takes no harm if its file gets a row early.
ABANDONED_SECONDS = 10.0


def record_abandoned() -> bool:
    """Record a batch of files with old marks on each disk; return whether marks may be left."""
    by_disk = defaultdict(list)
    for mark in file_marks.existing():
        by_disk[mark.disk_id].append(mark)
    has_more = False
    for disk_id, marks in by_disk.items():
        folder = body_locations.folder_of(disk_id)
        if folder is None:
            _remove(marks)
        elif folder.is_working:
            has_more = True
            if _is_ready(folder):
                # The probe of a disk reports its failure. The marks stay for the next run.
                with suppress(OSError):
                    _record(folder, list(filter(_is_abandoned, marks))[: body_locations.BATCH_ROWS])
    return has_more


def _is_ready(folder: Folder) -> bool:
    """Return whether the marks for a working disk can be dealt with now.

    A slow disk may still be renaming a file that its write has given up. During the search for
    unknown files, the marks must stay, because they keep their files off that list.
    """
    is_slow = folder.disk is not None and folder.disk.state == DiskState.SLOW
    return not is_slow and folder.id not in blind_periods.open_periods()


def _is_abandoned(mark: Mark) -> bool:
    """Return whether a mark is old, or has a time in the future because the clock was set back."""
    try:
        return abs(clock.now() - Path(mark.path).stat().st_mtime) >= ABANDONED_SECONDS
    except FileNotFoundError:
        return False


def _record(folder: Folder, marks: Sequence[Mark]) -> None:
    """Make the table agree with a disk about the marked files, and remove their marks."""
    names = [mark.name for mark in marks if pieces.is_file_name(mark.name)]
    recorded = body_locations.disks_of(names)
    unrecorded = [
        (name, status.st_size)
        for name in names
        if recorded.get(name) != folder.id
        and (status := folder.stat(folder.file_name(name), Wait.BRIEFLY))
    ]
    disk_comparison.record_files(folder.id, unrecorded)
    _remove(marks)


def _remove(marks: Sequence[Mark]) -> None:
    for mark in marks:
        mark.remove()
