"""SQLite files with what this node has read of backups, so that the next request goes on there.

All processes of the node share them. They may be deleted at any time.
"""

import shutil
import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from django.conf import settings

from rs3gw.backup.core.backup_format import BackupError
from rs3gw.common import clock, path_checks
from rs3gw.common.units import format_bytes

# After this time, a request answers with its progress.
STEP_SECONDS = 0.5
FILES_MAX = 4
UNUSED_SECONDS_MAX = 3600
LOCK_SECONDS_MAX = 10.0


def folder() -> Path:
    return Path(settings.RS3GW_DATA_DIR, "backup-contents")


@contextmanager
def open_cache(name: str, tables: str, expected_bytes: int = 0) -> Iterator[sqlite3.Connection]:
    """Open or create a file; raises `BackupError`, after which a damaged one is gone."""
    path = folder() / f"{name}.sqlite3"
    try:
        if not path_checks.exists(path):
            _make_room(expected_bytes)
        path.touch()
        with closing(sqlite3.connect(path, timeout=LOCK_SECONDS_MAX)) as database:
            database.executescript(tables)
            yield database
    except (OSError, sqlite3.DatabaseError) as error:
        if type(error) is sqlite3.DatabaseError:
            path.unlink(missing_ok=True)
        raise BackupError(
            f"{folder()} cannot be used: {error}. Try again, or check its disk."
        ) from None


def delete_unused(kept_max: int = FILES_MAX) -> None:
    # Another process may be doing the same.
    with suppress(FileNotFoundError):
        files = sorted(
            (path.stat().st_mtime, path) for path in path_checks.matching(folder(), "*.sqlite3")
        )
        for number, (used_at, path) in enumerate(reversed(files)):
            if number >= kept_max or clock.now() - used_at > UNUSED_SECONDS_MAX:
                path.unlink()


def _make_room(expected_bytes: int) -> None:
    folder().mkdir(mode=0o700, exist_ok=True)
    for kept_max in (FILES_MAX - 1, 0):
        delete_unused(kept_max)
        # The node's own index is on this disk.
        if shutil.disk_usage(folder()).free >= 2 * expected_bytes:
            return
    raise BackupError(
        f"To list this backup, {folder()} needs {format_bytes(2 * expected_bytes)} of free space. "
        "Use another node, or restore by path."
    )
