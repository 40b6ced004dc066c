"""Adds the missing database rows for files that a killed process or a failed write has left.

Each copy or erasure-coded piece of an object is a file on a disk, with a row in the node's table of
files (`body_locations`). The garbage collector finds files only by their rows, so a file without a
row would waste its space. A writer therefore sets a *mark* while its file may lack a row: an empty
file in the node's data directory, whose name gives the disk and the file.

A mark that nobody removes is *abandoned*. A background task calls `record_abandoned`, which adds
the rows for the files of such marks. From then on such a file is like any other: it is kept while
an object needs it, and collected as garbage afterwards.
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

# The age in seconds at which a mark counts as abandoned. A healthy write removes its marks within
# a second, and a slower write takes no harm if its file gets a row early.
ABANDONED_SECONDS = 10.0


def record_abandoned() -> bool:
    """Add the rows for one batch of abandoned marks on each disk, and remove those marks.

    The marks for a disk that the node no longer has are simply removed.

    Returns:
        Whether any working disk had marks, in which case the caller should call again soon.
    """
    marks_by_disk = defaultdict(list)
    for mark in file_marks.existing():
        marks_by_disk[mark.disk_id].append(mark)
    has_more = False
    for disk_id, marks in marks_by_disk.items():
        # A `Folder` gives access to the files of one disk, and has that disk's ID.
        folder = body_locations.folder_of(disk_id)
        if folder is None:
            _remove(marks)
        elif folder.is_working:
            has_more = True
            if _is_ready(folder):
                # A failing disk is reported by its regular probe, so an error is ignored here. The
                # marks stay for the next run.
                with suppress(OSError):
                    abandoned = [mark for mark in marks if _is_abandoned(mark)]
                    _record(folder, abandoned[: body_locations.BATCH_ROWS])
    return has_more


def _is_ready(folder: Folder) -> bool:
    """Return whether the marks for a working disk can be dealt with now.

    The marks must stay in two cases:

    - The disk is slow. It may still complete a rename that the writer has stopped waiting for, so
      a marked file that is absent now may yet appear.
    - The disk has an open "blind period": a time in which files may have been written that the
      database does not know, as after a restore. The module `unknown_files` has yet to search the
      disk for those files, and needs the marks to tell them from the remains of unfinished writes.
    """
    # The data directory can hold such files too. Its `Folder` has no `disk`.
    is_slow = folder.disk is not None and folder.disk.state == DiskState.SLOW
    return not is_slow and folder.id not in blind_periods.open_periods()


def _is_abandoned(mark: Mark) -> bool:
    """Return whether a mark is old, or has a time in the future because the clock was set back."""
    try:
        return abs(clock.now() - Path(mark.path).stat().st_mtime) >= ABANDONED_SECONDS
    except FileNotFoundError:
        # The writer has removed the mark meanwhile.
        return False


def _record(folder: Folder, marks: Sequence[Mark]) -> None:
    """Add a row for each marked file that is on the disk but not in the table; remove the marks."""
    # A mark whose name is not valid for a copy or a piece is only removed.
    names = [mark.name for mark in marks if pieces.is_file_name(mark.name)]
    recorded_disk_by_name = body_locations.disks_of(names)
    unrecorded = []
    for name in names:
        if recorded_disk_by_name.get(name) == folder.id:
            continue
        path = folder.file_name(name)
        # The status is None if the file does not exist. A slow disk soon raises an `OSError`.
        status = folder.stat(path, Wait.BRIEFLY)
        if status is not None:
            unrecorded.append((name, status.st_size))
    # This call also deletes one of the two files if another disk has the same file.
    disk_comparison.record_files(folder.id, unrecorded)
    _remove(marks)


def _remove(marks: Sequence[Mark]) -> None:
    for mark in marks:
        mark.remove()
