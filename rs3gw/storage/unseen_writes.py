"""Recognises writes of this node that its database has lost by going back to an earlier state.

Such a database gives their numbers to new writes, so the numbers say that it knew and deleted them.
Their times say otherwise: they lie in a gap between the database's newest change and a start.
After an ordinary restart, no write has a time in that gap.

The gaps are in a file, so that they outlast a database that is replaced again.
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
# The longest ones are kept.
GAPS_MAX = 1000


class _Gap(NamedTuple):
    actor: int
    after_hlc: int
    before_hlc: int


def record_gap() -> None:
    """Record the gap from the newest change to this start, before anything is changed."""
    now_hlc = hlc.pack(clock.now_ms())
    newest = set(ClockShard.objects.filter(hlc__lt=now_hlc).values_list("actor", "hlc"))
    try:
        with locked_directory(_path().parent):
            ends = {(gap.actor, gap.after_hlc): gap.before_hlc for gap in _read()}
            ends |= {start: max(now_hlc, ends.get(start, 0)) for start in newest}
            gaps = [_Gap(*start, end) for start, end in ends.items()]
            gaps.sort(key=lambda gap: gap.before_hlc - gap.after_hlc, reverse=True)
            write_durably(_path(), json.dumps(gaps[:GAPS_MAX]), mode=0o644)
    except OSError as error:
        # A node must start on a full disk.
        logger.warning("%s cannot be written: %s", _path(), error.strerror)


def includes(actor: int, written_hlc: int) -> bool:
    return any(
        gap.actor == actor and gap.after_hlc < written_hlc < gap.before_hlc for gap in _read()
    )


def _read() -> tuple[_Gap, ...]:
    try:
        return _parse(unchanged_files.read_bytes(_path()))
    except (FileNotFoundError, ValueError, TypeError):
        return ()


@process_state.resettable
@lru_cache(maxsize=1)
def _parse(stored: bytes) -> tuple[_Gap, ...]:
    return tuple(_Gap(*row) for row in json.loads(stored))


def _path() -> Path:
    return Path(settings.RS3GW_DATA_DIR) / FILE_NAME
