"""Records the *blind periods*: times in which files may have been written unseen by the index.

The index is this node's database of objects. It knows nothing of the time between its newest change
and the node's start. That time is a moment after a restart, longer for an old copy of the database,
and all of the past for a new or restored database. A file from such a time must not be deleted just
because the index does not refer to it.

A *place* is a disk, the S3 body store, or a storage class. Each place keeps its period until
`unknown_files` has searched the place.

A file is dated before its commit, so files from the minute before a period may be unseen too. A
start does not search for those files; the scrub finds them later.

The same time is recorded for each writer, as a `Gap`, by which `unseen_writes` recognises the
writes that the index has forgotten.

All this is stored in one file, so that it outlasts a database that is replaced again.
"""

import json
import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from copy import deepcopy
from dataclasses import asdict, dataclass, field
from functools import lru_cache
from itertools import product
from pathlib import Path
from typing import NamedTuple

from django.conf import settings
from django.db.models import Max

from rs3gw.common import clock, hlc, node_confirmation, path_checks, process_state, unchanged_files
from rs3gw.common.node_confirmation import Cause
from rs3gw.common.private_file import locked_directory, write_durably
from rs3gw.storage.disks import disk_list, disk_totals
from rs3gw.storage.disks.body_folders import (
    DIRECTORIES,
    PREFIXES,
    Folder,
    Wait,
    data_folder,
    disk_folder,
)
from rs3gw.storage.models import ClockShard, EndedUpload

logger = logging.getLogger(__name__)
FILE_NAME = "blind-periods.json"
# A place is this, the ID of a folder, or a `class_place`.
BODY_STORE = "s3"
CLASS_PREFIX = "class:"
BEGINNINGS_KEPT = 100
# The longest gaps stay.
GAPS_KEPT = 1000
# Up to release 0.6.0, the gaps had this file of their own.
FORMER_GAPS_FILE_NAME = "clock-gaps.json"


@dataclass(frozen=True, slots=True)
class Period:
    """In Unix seconds."""

    since: float
    until: float

    def covers(self, written_at: float, now: float, error_seconds: float) -> bool:
        """A time in the future is from another clock, and proves nothing."""
        return (
            self.since - error_seconds <= written_at <= self.until + error_seconds
            or written_at > now
        )


class Gap(NamedTuple):
    """A time between two timestamps, in which the database has seen no write of `actor`."""

    actor: int
    after_hlc: int
    before_hlc: int


@dataclass(slots=True)
class _State:
    """What the file holds.

    Attributes:
        restore: The token of the last restore.
        beginnings: The Unix times at which the latest periods began.
        known_until: The time of the last recovery that brought back the whole index.
    """

    periods: dict[str, Period] = field(default_factory=dict)
    restore: str = ""
    beginnings: list[float] = field(default_factory=list)
    known_until: float = 0.0
    gaps: list[Gap] = field(default_factory=list)

    def add_gaps(self, gaps: Iterable[Gap]) -> None:
        """A gap in which nothing was written since the last start is extended."""
        ends = {(gap.actor, gap.after_hlc): gap for gap in sorted([*self.gaps, *gaps])}
        by_length = sorted(ends.values(), key=lambda gap: gap.after_hlc - gap.before_hlc)
        self.gaps = by_length[:GAPS_KEPT]

    def add(self, place: str, period: Period) -> None:
        known = self.periods.get(place, period)
        self.periods[place] = Period(min(known.since, period.since), max(known.until, period.until))


def class_place(uid: str) -> str:
    return f"{CLASS_PREFIX}{uid}"


def open_period(class_uids: Iterable[str] = ()) -> dict[str, Sequence[str]]:
    """Record a blind period that ends now, for each place that may have changed during it.

    Returns:
        For each such place, the directories that have to be searched.
    """
    mark = node_confirmation.unconfirmed_mark()
    token = mark.token if mark and mark.cause == Cause.RESTORED else ""
    is_restored = token not in ("", _read().restore)
    newest_change = _newest_change()
    # An empty database has 0 here. It is not the recovered index, so `known_until` does not apply.
    since = max(newest_change, known_until()) if newest_change else 0.0
    period = Period(0.0 if is_restored else since, clock.now())
    folders = [data_folder(), *(disk_folder(d) for d in disk_list.all_disks() if d.has_marker)]
    places = {one.id: found for one in folders if (found := changed_prefixes(one, period.since))}
    places |= dict.fromkeys(map(class_place, class_uids), PREFIXES)
    if settings.RS3GW_BODY_ENDPOINT is not None or not period.since:
        places[BODY_STORE] = PREFIXES

    now_hlc = hlc.pack(clock.now_ms())
    newest_writes = ClockShard.objects.filter(hlc__lt=now_hlc).values_list("actor", "hlc")
    new_gaps = [Gap(actor, after_hlc, now_hlc) for actor, after_hlc in newest_writes]

    def add(state: _State) -> None:
        state.add_gaps(new_gaps)
        state.restore = token or state.restore
        state.known_until = min(state.known_until, period.since)
        state.beginnings = list(dict.fromkeys([*state.beginnings, period.since]))[-BEGINNINGS_KEPT:]
        for place in places:
            state.add(place, period)

    is_new = bool(places) or period.since not in beginnings()
    _update(add, is_required=is_new and not period.since)
    return places


def record_used_disk(disk_id: str) -> None:
    """Note that a disk comes with files from before."""
    _update(lambda state: state.add(disk_id, Period(0.0, clock.now())), is_required=True)


def record_whole_index(periods: Mapping[str, Period]) -> None:
    """Record that a recovery has brought back the whole index, with every acknowledged write.

    Args:
        periods: The blind periods that the recovered index had itself, by place.
    """

    def add(state: _State) -> None:
        state.known_until = clock.now()
        for place, period in periods.items():
            state.add(place, period)

    _update(add, is_required=True)


def known_until() -> float:
    """Return the Unix time of the last recovery that brought back the whole index; 0 if none."""
    return _read().known_until


def open_periods() -> dict[str, Period]:
    """Return the period of each place that has yet to be searched."""
    return dict(_read().periods)


def gaps() -> Sequence[Gap]:
    """Return the times in which the database may have missed a writer's writes."""
    return _read().gaps


def beginnings() -> Sequence[float]:
    """Return when the latest blind periods began, including periods that are closed."""
    return _read().beginnings


def close(place: str, searched: Period) -> None:
    def remove(state: _State) -> None:
        if state.periods.get(place) == searched:
            del state.periods[place]

    _update(remove)


def _newest_change() -> float:
    stamp = ClockShard.objects.aggregate(newest=Max("hlc"))["newest"] or 0
    # An aborted upload leaves files, and no change in the log.
    ended_at = EndedUpload.objects.aggregate(newest=Max("ended_at"))["newest"]
    return max(
        hlc.physical_ms(stamp) / 1000,
        float(ended_at.timestamp()) if ended_at else 0.0,
        disk_totals.newest_change(),
    )


def changed_prefixes(folder: Folder, since: float) -> Sequence[str]:
    """Return the directories that have got or lost a file; all if the disk does not say."""

    def check() -> Sequence[str]:
        changed = []
        for prefix, directory in product(PREFIXES, DIRECTORIES):
            with suppress(FileNotFoundError):
                if Path(folder.root, directory, prefix).stat().st_mtime >= since:
                    changed.append(prefix)
        return sorted(set(changed)) if path_checks.is_dir(folder.root) else PREFIXES

    with suppress(OSError):
        if folder.is_working:
            return folder.run(check, size_bytes=2**26, wait=Wait.BRIEFLY)
    return PREFIXES


def _path() -> Path:
    return Path(settings.RS3GW_DATA_DIR) / FILE_NAME


def _read() -> _State:
    """Return what the file holds, which the caller must not change."""
    former_gaps = _bytes_of(_path().with_name(FORMER_GAPS_FILE_NAME))
    try:
        return _parse(_bytes_of(_path()), former_gaps)
    except ValueError:
        # The file is damaged, so any place may have had a period.
        places = (BODY_STORE, data_folder().id, *(disk.id for disk in disk_list.all_disks()))
        return _State(dict.fromkeys(places, Period(0.0, _path().stat().st_mtime)))


def _bytes_of(path: Path) -> bytes | None:
    try:
        return unchanged_files.read_bytes(path)
    except FileNotFoundError:
        return None


@process_state.resettable
@lru_cache(maxsize=1)
def _parse(data: bytes | None, former_gaps: bytes | None) -> _State:
    state = _State()
    if data is not None:
        stored = json.loads(data)
        periods = {name: Period(**one) for name, one in stored["periods"].items()}
        # Stored up to 6287348a: only periods and the token.
        state = _State(
            periods,
            stored["restore"],
            stored.get("beginnings", []),
            stored.get("known_until", 0.0),
            [Gap(*row) for row in stored.get("gaps", ())],
        )
    with suppress(ValueError, TypeError):
        state.add_gaps(Gap(*row) for row in json.loads(former_gaps or b"[]"))
    return state


def _update(change: Callable[[_State], None], *, is_required: bool = False) -> None:
    with locked_directory(_path().parent):
        state = deepcopy(_read())
        change(state)
        try:
            write_durably(_path(), json.dumps(asdict(state)), mode=0o644)
            _path().with_name(FORMER_GAPS_FILE_NAME).unlink(missing_ok=True)
        except OSError as error:
            if is_required:
                raise
            # A node must restart on a full disk, and its collector must make room there.
            logger.error("%s cannot be written: %s", _path(), error.strerror)  # noqa: TRY400
