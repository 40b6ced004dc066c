"""Marks files that the database may not know of, so that a crash leaves none behind for good.

Each copy or erasure-coded piece of an object is a file on a disk, with a row in the node's table of
files. The garbage collector finds files only by their rows. But file and row change in two steps: a
new file is put in place before its row is committed, and a replaced file loses its row before it is
deleted. A process that dies between the two steps would leave a file that is never deleted.

So the process creates a *mark* before the first step, and removes the mark after the second. A mark
is an empty file named `FILE_NAME@DISK_ID`. It lies in the node's data directory (where the database
is), and not on the marked file's disk. A background task (see `marked_files`) later adds a row for
each file whose mark was left behind, so that the collector can find the file.

Marks are not synced, so they add no wait to a write. A mark outlasts a killed process, but may be
lost in a power failure. The file is then found only by the scrub, which reads all disks regularly.
"""

import os
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from django.conf import settings

from rs3gw.common import path_checks

# The folder within the data directory that has the marks.
DIRECTORY_NAME = "unrecorded"
# `O_TRUNC` renews the modification time of a mark that exists already. That time matters, because
# only an old mark counts as left behind.
_CREATE_FLAGS = os.O_WRONLY | os.O_CREAT | os.O_TRUNC
# Separates the file's name from the disk's ID in the name of a mark. No name of a copy or a piece
# contains this character.
_SEPARATOR = "@"


class Mark(NamedTuple):
    """The mark for the file `name` on the disk `disk_id`. `path` is the mark's own path."""

    disk_id: str
    name: str
    path: str

    def create(self) -> None:
        """Create the mark, or renew its time. Errors are ignored, so that no write fails for it."""
        with suppress(OSError):
            try:
                descriptor = os.open(self.path, _CREATE_FLAGS, 0o600)
            except FileNotFoundError:
                # The first mark creates the folder.
                Path(self.path).parent.mkdir(exist_ok=True)
                descriptor = os.open(self.path, _CREATE_FLAGS, 0o600)
            os.close(descriptor)

    def remove(self) -> None:
        """Remove the mark if it exists."""
        with suppress(OSError):
            os.unlink(self.path)  # noqa: PTH108  (a `Path` costs too much here)

    def exists(self) -> bool:
        """Return whether the mark is set."""
        return path_checks.exists(self.path)


def mark_for(disk_id: str, name: str) -> Mark:
    """Return the mark for a file on a disk, without creating the mark."""
    return Mark(disk_id, name, f"{_directory()}/{name}{_SEPARATOR}{disk_id}")


def existing() -> list[Mark]:
    """Return all marks that are set, also those of writes that are still running."""
    try:
        entries = os.listdir(_directory())  # noqa: PTH208  (only names)
    except FileNotFoundError:
        return []
    marks = []
    for entry in sorted(entries):
        name, _, disk_id = entry.partition(_SEPARATOR)
        # An entry without a disk's ID is not a mark.
        if disk_id:
            marks.append(mark_for(disk_id, name))
    return marks


def _directory() -> str:
    """Return the path of the folder that has the marks."""
    return f"{settings.RS3GW_DATA_DIR}/{DIRECTORY_NAME}"
