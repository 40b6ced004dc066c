"""Reads the schedules that `schedule_updates` keeps.

A schedule only says which keys to look at. Their versions and the rules decide what happens.
"""

from collections.abc import Iterator
from datetime import datetime
from typing import NamedTuple

from rs3gw.common import clock, database
from rs3gw.s3.models import DueKey, LifecycleAction, LifecycleSchedule
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket

PAGE_KEYS = 256
# The due time of a key that has yet to be read to its end, or has a damaged row.
UNKNOWN_MS = -1
_SCHEDULE = "SELECT id FROM s3_lifecycleschedule WHERE bucket_id = %s AND action = %s"
_DUE = (
    "SELECT due_ms, key FROM s3_duekey WHERE schedule = %s AND (due_ms, key) > (%s, %s) "
    "AND due_ms <= %s ORDER BY due_ms, key LIMIT %s"
)


class Position(NamedTuple):
    """A place in a schedule; the default is its start."""

    due_ms: int = UNKNOWN_MS
    key: str = ""


def pages(
    bucket: Bucket, action: LifecycleAction, now: datetime, after: Position
) -> Iterator[list[Position]]:
    """Yield the keys of a bucket that are due, those that have waited longest first."""
    for (schedule_id,) in database.fetch_all(_SCHEDULE, (bucket.pk, action.value)):
        yield from pages_of_schedule(schedule_id, clock.to_ms(now), after)


def pages_of_schedule(schedule_id: int, until_ms: int, after: Position) -> Iterator[list[Position]]:
    while found := database.fetch_all(_DUE, (schedule_id, *after, until_ms, PAGE_KEYS)):
        page = list(map(Position._make, found))
        yield page
        after = page[-1]


def count(bucket: Bucket, action: LifecycleAction) -> int:
    """Return how many keys of a bucket are due."""
    current = LifecycleSchedule.objects.filter(action=action, bucket_id=bucket.pk)
    due = DueKey.objects.filter(schedule__in=current.values("pk"), due_ms__lte=clock.now_ms())
    return due.count()


def unfinished_passes() -> dict[str, int]:
    """Return the buckets that are being read for changed rules, with the keys read so far."""
    begun = LifecycleSchedule.objects.filter(read_keys__gt=0, unread__isnull=False)
    counts = dict(begun.order_by("-read_keys").values_list("bucket_id", "read_keys"))
    buckets = selectors.served_buckets(None).filter(pk__in=list(filter(None, counts)))
    return {name: counts[pk] for pk, name in buckets.values_list("pk", "name")}
