"""Rewrites an SQLite file without its unused pages; by itself it never shrinks."""

import shutil
import sqlite3
from contextlib import closing
from pathlib import Path

from rs3gw.common import units
from rs3gw.common.errors import Rs3gwError

_SIZES = (
    "SELECT page_count * page_size, (page_count - freelist_count) * page_size "
    "FROM pragma_page_count, pragma_freelist_count, pragma_page_size"
)


class CannotShrink(Rs3gwError):
    code = "CannotShrink"


def shrink(file: Path) -> tuple[int, int]:
    """Return the sizes before and after. It is one transaction, so an interruption is harmless."""
    try:
        with closing(sqlite3.connect(file, timeout=0, isolation_level=None)) as database:
            # With this, the first read fails if any other connection is open.
            database.execute("PRAGMA locking_mode=EXCLUSIVE")
            before_bytes, used_bytes = database.execute(_SIZES).fetchone()
            # A temporary copy, and the log.
            if shutil.disk_usage(file).free < 2 * used_bytes:
                raise CannotShrink(
                    f"This needs {units.format_bytes(2 * used_bytes)} free in {file.parent} for a "
                    "while. Free some space there first."
                )
            database.execute("VACUUM")
    except sqlite3.OperationalError as error:
        if error.sqlite_errorcode == sqlite3.SQLITE_BUSY:
            raise CannotShrink("The database is in use. Stop the node first.") from None
        raise CannotShrink(
            f"The database is unchanged: {error}. If the folder for temporary files is too small, "
            "name another in SQLITE_TMPDIR."
        ) from None
    return before_bytes, file.stat().st_size
