"""Recognises writes that this node has forgotten because its database was replaced by an old copy.

Regions (clusters that replicate to each other) compare their objects. Suppose that another region
has an object that this node once wrote, but this node lacks the object. Either the object was
deleted here, or the database has forgotten the write. The comparison asks `includes` to find out.

Each write has the ID of its writer (`actor`), that writer's sequence number, and a timestamp
(`hlc`, an integer from a hybrid logical clock). A node has several writers, each with a
`ClockShard` row. Normally a sequence number that the writer has already issued proves that the
database has seen the write. But an old copy of the database issues the same numbers again.

So the timestamp decides. At each start the node records a *gap* for each writer: the time from the
writer's newest write in the database to the start. After an ordinary restart, no write falls into
the gap. But if Monday's database is put back on Wednesday, Tuesday's writes do.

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
    """Record for each writer the gap from its newest write in the database until now.

    Call this when the node starts, before anything is written.
    """
    # `pack` converts Unix milliseconds to a timestamp of the hybrid logical clock.
    now_hlc = hlc.pack(clock.now_ms())
    # A row's `hlc` is the writer's newest timestamp. If that is not in the past, there is no gap.
    gap_starts = set(ClockShard.objects.filter(hlc__lt=now_hlc).values_list("actor", "hlc"))
    try:
        with locked_directory(_path().parent):
            # Map the start of each gap, a pair of actor and timestamp, to its end. If nothing was
            # written since the last start, the gap from that start is extended.
            ends = {(gap.actor, gap.after_hlc): gap.before_hlc for gap in _read()}
            for start in gap_starts:
                ends[start] = max(now_hlc, ends.get(start, 0))
            gaps = [
                _Gap(actor, after_hlc, before_hlc)
                for (actor, after_hlc), before_hlc in ends.items()
            ]
            gaps.sort(key=lambda gap: gap.before_hlc - gap.after_hlc, reverse=True)
            write_durably(_path(), json.dumps(gaps[:GAPS_MAX]), mode=0o644)
    except OSError as error:
        # The node must be able to start even on a full disk, so this is only a warning.
        logger.warning("%s cannot be written: %s", _path(), error.strerror)


def includes(actor: int, written_hlc: int) -> bool:
    """Return whether a write lies in a gap, which means that the database has forgotten it."""
    return any(
        gap.actor == actor and gap.after_hlc < written_hlc < gap.before_hlc for gap in _read()
    )


def _read() -> tuple[_Gap, ...]:
    """Return the recorded gaps; none if the file is missing or damaged.

    Any other error in reading the file is raised.
    """
    try:
        return _parse(unchanged_files.read_bytes(_path()))
    except FileNotFoundError, ValueError, TypeError:
        return ()


@process_state.resettable
@lru_cache(maxsize=1)
def _parse(stored: bytes) -> tuple[_Gap, ...]:
    """Parse the contents of the file. The last result is cached.

    `resettable` only registers the cache, so that tests can clear it.
    """
    return tuple(_Gap(*row) for row in json.loads(stored))


def _path() -> Path:
    return Path(settings.RS3GW_DATA_DIR) / FILE_NAME
