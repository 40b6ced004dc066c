"""Deletes the bodies that nothing refers to; `unused_bodies` says when and how."""

import math
from collections import defaultdict
from collections.abc import Sequence
from datetime import timedelta
from functools import partial

from django.conf import settings

from replication.models import HealingItem, ItemKind
from rs3gw.bodies import awaited_objects, body_queue
from rs3gw.common import clock, database
from rs3gw.storage import commit
from rs3gw.storage.disks import body_locations, unused_bodies
from rs3gw.storage.disks.unused_bodies import Delay

_WAITING = (
    "SELECT id FROM replication_healingitem WHERE kind = %s AND disk = %s AND job = %s "  # noqa: S608
    f"AND live_copies IN {tuple(range(body_queue.COPIES_MAX + 1))} "
    f"AND next_attempt_at > %s AND next_attempt_at <= %s LIMIT {body_queue.BATCH_ROWS}"
)
_WAKE = "UPDATE replication_healingitem SET next_attempt_at = %s WHERE id = %s"
AWAITED_SECONDS = 30.0
# A member's backup may need pieces for days. A disk that fills up wakes their deletes.
HELD_ELSEWHERE_SECONDS = 3600.0
# Delays are rounded up.
ROUNDING_SECONDS = 1.0
# The worker may postpone woken deletes again meanwhile.
WAKE_SECONDS_MAX = 20.0


def run(items: Sequence[HealingItem]) -> None:
    """Carry out items of one disk. Those for which time runs out stay due."""
    by_hash = {item.sha256: item for item in items}
    awaited = awaited_objects.referenced_by_members(list(by_hash))
    unused = [name for name in by_hash if name not in awaited]
    held, is_certain = awaited_objects.needed_by_backups(unused)
    delays = _delete_files(items[0].disk, [name for name in unused if name not in held])
    delays |= dict.fromkeys(held, _held_seconds() if is_certain else AWAITED_SECONDS)
    delays |= dict.fromkeys(awaited, AWAITED_SECONDS)
    later = defaultdict(list)
    for name, seconds in delays.items():
        if seconds is not None:
            later[math.ceil(seconds)].append(by_hash[name])

    def save() -> None:
        body_queue.finish([by_hash[name] for name, seconds in delays.items() if seconds is None])
        for seconds, some in later.items():
            body_queue.postpone(some, seconds)

    commit.run(save)


def _held_seconds() -> float:
    """Return when to ask again about pieces that a member's backup needs.

    A member also claims all pieces during the seconds in which it copies its index, so the wait is
    no longer than the grace period.
    """
    grace_seconds = float(settings.RS3GW_BLOB_GRACE_SECONDS)
    return min(HELD_ELSEWHERE_SECONDS, max(AWAITED_SECONDS, grace_seconds))


def _delete_files(disk_id: str, hashes: Sequence[str]) -> dict[str, Delay]:
    """Take all files of some bodies a step further, also those on other disks that work."""
    recorded, working = body_locations.file_names(hashes), body_locations.working_ids()
    files = {
        sha256: {n: d for n, d in recorded.get(sha256, {}).items() if d in working}
        or {sha256: disk_id}
        for sha256 in hashes
    }
    delays: dict[str, Delay] = {}
    for disk in sorted({disk for own in files.values() for disk in own.values()}):
        names = [name for own in files.values() for name in own if own[name] == disk]
        delays |= unused_bodies.delete_due(
            disk, names, now=clock.now(), grace_seconds=settings.RS3GW_BLOB_GRACE_SECONDS
        )
    return {
        sha256: min((one for name in own if (one := delays[name]) is not None), default=None)
        for sha256, own in files.items()
        if own.keys() <= delays.keys()
    }


def wake(disk_ids: Sequence[str], from_seconds: float, to_seconds: float) -> None:
    """Make the deletes due that have to wait for a time in this range."""
    now = clock.utcnow()
    span = (
        now + timedelta(seconds=from_seconds + ROUNDING_SECONDS),
        now + timedelta(seconds=to_seconds),
    )
    for disk_id in disk_ids:
        wanted, has_more = (ItemKind.DELETE.value, disk_id, body_queue.NO_JOB, *span), True
        ends_at = clock.monotonic() + WAKE_SECONDS_MAX
        while has_more and (rows := database.fetch_all(_WAITING, wanted)):
            commit.run(partial(database.execute_many, _WAKE, [(now, row[0]) for row in rows]))
            has_more = len(rows) == body_queue.BATCH_ROWS and clock.monotonic() < ends_at
