"""Where a disk has the backup of the index. `rs3gw setup` looks there without Django."""

from collections.abc import Sequence
from pathlib import Path

from rs3gw.common import path_checks

FOLDER = "index"
# It stands where other backups have the ID of their schedule.
STORE_ID = "00000000"
# The name of an empty file, before a `serial`: backups up to that are out of date.
ENDED = "ended-"
# The prefix of a folder with the journal's files. The ID of their encryption key follows it.
JOURNAL = "journal-"
HEADS = "*.rs3gw-region"


def files_on(disk: str, pattern: str) -> list[Path]:
    """Return the files of the backups on a disk; raise `OSError` if they cannot be listed."""
    return path_checks.matching(disk, f"disk-*/{FOLDER}/{pattern}")


def ended_serial(disks: Sequence[str]) -> int:
    ends = [one.name.removeprefix(ENDED) for disk in disks for one in files_on(disk, f"{ENDED}*")]
    return max(map(int, filter(str.isdecimal, ends)), default=0)
