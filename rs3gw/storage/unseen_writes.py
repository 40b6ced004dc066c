"""Recognises writes of this node that its database has forgotten by going back to an older state.

Each write has the ID of its writer (`actor`), a sequence number, and a timestamp of the hybrid
logical clock (`hlc`). When regions compare their objects, a write whose number this node has
already issued, but whose object it lacks, normally counts as deleted here. That conclusion is wrong
after the database was replaced by an older copy, because such a database issues the same numbers
again.

The timestamps tell the two cases apart. At each start the node records a *gap*: the time from the
newest change in its database to the start. A forgotten write has a timestamp within such a gap.
After an ordinary restart, no write has.

The gaps are kept in a file, so that they outlast a database that is replaced again.
"""

import json
import logging
from functools import lru_cache
from pathlib import Path
from typing import NamedTuple

from django.conf import settings

from rs3gw.common import clock, hlc, process_state, unchanged_files
from rs3gw.common.private_file import locked_directory, write_durably
from rs3gw.storage.models import ClockShard

logger = logging.getLogger(__name__)
FILE_NAME = "clock-gaps.json"
# How many gaps the file keeps. The longest gaps stay.
GAPS_MAX = 1000


class _Gap(NamedTuple):
    """A time between two timestamps, in which the database has seen no write of `actor`."""

    actor: int
    after_hlc: int
    before_hlc: int


def record_gap() -> None:
    """Record the gap from the database's newest change until now.

    Call this when the node starts, before anything is written.
    """
    now_hlc = hlc.pack(clock.now_ms())
    # The node's log of changes has several shards. Each has its own actor and its newest timestamp.
    newest = set(ClockShard.objects.filter(hlc__lt=now_hlc).values_list("actor", "hlc"))
    try:
        with locked_directory(_path().parent):
            # Map the start of each gap, a pair of actor and timestamp, to its end. If nothing was
            # written since the last start, the gap from that start is extended.
            ends = {(gap.actor, gap.after_hlc): gap.before_hlc for gap in _read()}
            ends |= {start: max(now_hlc, ends.get(start, 0)) for start in newest}
            gaps = [_Gap(*start, end) for start, end in ends.items()]
            gaps.sort(key=lambda gap: gap.before_hlc - gap.after_hlc, reverse=True)
            write_durably(_path(), json.dumps(gaps[:GAPS_MAX]), mode=0o644)
    except OSError as error:
        # A node must start on a full disk.
        logger.warning("%s cannot be written: %s", _path(), error.strerror)


def includes(actor: int, written_hlc: int) -> bool:
    """Return whether a write lies in a gap, so that this database has never seen it."""
    return any(
        gap.actor == actor and gap.after_hlc < written_hlc < gap.before_hlc for gap in _read()
    )


def _read() -> tuple[_Gap, ...]:
    """Return the recorded gaps; none if the file is missing or damaged."""
    try:
        return _parse(unchanged_files.read_bytes(_path()))
    except (FileNotFoundError, ValueError, TypeError):
        return ()


@process_state.resettable
@lru_cache(maxsize=1)
def _parse(stored: bytes) -> tuple[_Gap, ...]:
    """Parse the contents of the file. The last result is cached."""
    return tuple(_Gap(*row) for row in json.loads(stored))


def _path() -> Path:
    return Path(settings.RS3GW_DATA_DIR) / FILE_NAME
