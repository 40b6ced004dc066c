"""Lists the paired regions that this node has yet to ask whether it started on old data.

For each region, a file keeps the node's starts since that region last answered. A start is the
node's writer id and the length of its log at that time.
"""

import json
from collections.abc import Collection
from pathlib import Path

from django.conf import settings

from rs3gw.common import database, identity, unchanged_files
from rs3gw.common.private_file import locked_directory, sync_directory, write_durably

FILE_NAME = "unasked-regions.json"
_LOG_LENGTH = "SELECT SUM(position) FROM storage_clockshard"
Starts = dict[int, int]


def log_length() -> int:
    """Return how many changes this node has ever logged: its own, and those of other regions."""
    return int((database.fetch_one(_LOG_LENGTH, ()) or (0,))[0] or 0)


def read() -> dict[str, Starts]:
    """Return, by region name, the starts of this node that it has not asked that region about."""
    try:
        stored = json.loads(unchanged_files.read_bytes(_path()))
    except FileNotFoundError, ValueError:
        return {}
    return {name: {int(w): n for w, n in starts.items()} for name, starts in stored.items()}


def with_this_start(region: str) -> Starts:
    """Return a region's starts with the present one. An earlier start under the same id wins."""
    return {identity.load().actor: log_length()} | read().get(region, {})


def add(regions: Collection[str]) -> None:
    with locked_directory(_path().parent):
        write_durably(_path(), json.dumps(read() | {one: with_this_start(one) for one in regions}))


def remove(region: str) -> None:
    if region in read():
        with locked_directory(_path().parent):
            others = {name: starts for name, starts in read().items() if name != region}
            if others:
                write_durably(_path(), json.dumps(others))
            else:
                # Unlike a write, this works on a full disk.
                _path().unlink(missing_ok=True)
                sync_directory(_path().parent)


def _path() -> Path:
    return Path(settings.RS3GW_DATA_DIR) / FILE_NAME
