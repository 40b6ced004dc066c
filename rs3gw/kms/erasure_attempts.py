"""When this node last looked at each deletion, and what it waited for.

It is a file, since each node has its own clock and its own view of the others.
"""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from django.conf import settings

from rs3gw.common import unchanged_files
from rs3gw.common.private_file import write_durably


class Attempt(NamedTuple):
    at_ms: int = 0
    obstacle: str = ""
    # When the obstacle was found; 0 unless that may have read the index.
    found_ms: int = 0


def read() -> dict[str, Attempt]:
    """Return the attempts by the IDs of their deletions."""
    try:
        stored = json.loads(unchanged_files.read_bytes(_path()))
        return {
            name: Attempt(int(at_ms), str(why), *map(int, more))
            for name, (at_ms, why, *more) in stored.items()
        }
    except OSError, ValueError, TypeError, AttributeError:
        # Without them, no key is erased sooner.
        return {}


def save(attempts: Mapping[str, Attempt]) -> None:
    if attempts != read():
        write_durably(_path(), json.dumps(attempts))


def _path() -> Path:
    return Path(settings.RS3GW_DATA_DIR) / "key-erasures.json"
