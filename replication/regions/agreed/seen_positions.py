"""Remembers how long the log of a paired region's node was when it last took a batch from here.

A node that starts with a shorter log has gone back in time. Each writer id has a small file, which
is never synced to disk: an outdated length can hide a rollback, but never feign one.
"""

import os
from contextlib import suppress
from pathlib import Path

from django.conf import settings

from rs3gw.common import clock

# The writer ids that are remembered of one region; the least recent ones are forgotten.
WRITERS_MAX = 256
_LINE_BYTES = 48


def record(region: str, writer: int, position: int) -> None:
    """Store the length of a node's log. Disk errors are ignored, so that the batch succeeds."""
    path, line = _folder(region) / str(writer), f"{position} {clock.now_ms()}".encode()
    with suppress(OSError):
        try:
            descriptor = os.open(path, os.O_WRONLY)
        except FileNotFoundError:
            _make_room(region)
            descriptor = os.open(path, os.O_WRONLY | os.O_CREAT, 0o600)
        with os.fdopen(descriptor, "wb", buffering=0) as file:
            file.write(line.ljust(_LINE_BYTES))


def read(region: str) -> dict[int, tuple[int, float]]:
    """Return the position of each writer id, and its age in seconds."""
    found = {}
    for path in _files(region):
        # A loss of power may have left it empty.
        with suppress(FileNotFoundError, ValueError):
            position, at_ms = map(int, path.read_bytes().split())
            found[int(path.name)] = position, (clock.now_ms() - at_ms) / 1000
    return found


def _make_room(region: str) -> None:
    _folder(region).mkdir(mode=0o700, parents=True, exist_ok=True)
    for path in sorted(_files(region), key=lambda one: -one.stat().st_mtime)[WRITERS_MAX - 1 :]:
        path.unlink()


def _files(region: str) -> list[Path]:
    try:
        return list(_folder(region).iterdir())
    except FileNotFoundError:
        return []


def _folder(region: str) -> Path:
    return Path(settings.RS3GW_DATA_DIR) / "run" / "positions" / region
