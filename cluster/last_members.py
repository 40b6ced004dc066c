"""Keeps the addresses of the other members in the data directory.

A region's first node has no seeds. If it lost its database, it would otherwise serve as a new and
empty region, and confirm writes alone.
"""

from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from django.conf import settings

from rs3gw.common import process_state
from rs3gw.common.private_file import write_durably

FILE_NAME = "last-members"
# What this process has last seen in the file. An idle node must not use its disk.
_stored: list[list[str]] = process_state.resettable([])


def _path() -> Path:
    return Path(settings.RS3GW_DATA_DIR, FILE_NAME)


def addresses() -> list[str]:
    try:
        return _path().read_text(encoding="utf-8", errors="replace").split()
    except FileNotFoundError:
        return []


def remember(members: Iterable[str]) -> None:
    """If the disk is full or fails, the next call tries again."""
    wanted = sorted(members)
    with suppress(OSError):
        if _stored != [wanted] and addresses() != wanted:
            write_durably(_path(), "\n".join(wanted))
        _stored[:] = [wanted]
