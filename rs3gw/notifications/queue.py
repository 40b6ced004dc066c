"""This node's copy of the queue of each target.

Writers number their notifications without gaps, so a few ranges say which ones are done. These
ranges only grow, and nodes merge them in any order.
"""

import logging
from collections.abc import Iterable, Mapping
from functools import partial
from typing import Any, NamedTuple, TypedDict

from django.db.models import F, Max, QuerySet

from replication.log.core.applied_sequences import AppliedRanges
from rs3gw.common import clock, database, hlc
from rs3gw.notifications.models import Notification, NotificationTarget, Stream
from rs3gw.notifications.target_register import TARGETS
from rs3gw.storage import commit, short_transactions

logger = logging.getLogger(__name__)
HEAD_ROWS = 200
GAPS_MAX = 1000
# Ends the name of a stream of reads, which only the node that answered them has.
READS_SUFFIX = "-reads"
HEALTHY = {"failures": 0, "error": "", "next_attempt_at": 0.0}
_NEXT_NUMBER = database.Returning(
    "INSERT INTO notifications_stream AS s (target, name, last_number, last_hlc) "
    "VALUES (%s, %s, 1, %s) ON CONFLICT (target, name) DO UPDATE SET "
    "last_number = s.last_number + 1, last_hlc = CASE WHEN excluded.last_hlc > s.last_hlc "
    "THEN excluded.last_hlc ELSE s.last_hlc + 1 END",
    "last_hlc, last_number",
    source="notifications_stream WHERE target = %s AND name = %s",
)
_INSERT = (
    "INSERT INTO notifications_notification (target, hlc, stream, number, rule_id, facts) "
    "VALUES (%s, %s, %s, %s, %s, %s) ON CONFLICT DO NOTHING"
)


class Ranges(TypedDict):
    """The numbers of a stream that are done, as `AppliedRanges.to_json` writes them."""

    frontier: int
    islands: list[tuple[int, int]]


class Item(NamedTuple):
    """A waiting notification. Items sort in the order in which they are sent."""

    hlc: int
    stream: str
    number: int
    rule_id: str
    facts: str


def append(target: str, stream: str, earliest_hlc: int, rule_id: str, facts: str) -> Item:
    """Number and queue a new notification, in the caller's transaction."""
    row = _NEXT_NUMBER.run((target, stream, earliest_hlc), key=(target, stream))
    assert row is not None
    item = Item(row[0], stream, row[1], rule_id, facts)
    add(target, [item])
    return item


def add(target: str, items: Iterable[Item]) -> None:
    """Queue notifications in the caller's transaction, unless their target was deleted.

    A target that is unknown here has not been replicated here yet.
    """
    if _is_deleted(target):
        return
    for item in items:
        database.execute(_INSERT, (target, *item))


def _is_deleted(target: str) -> bool:
    return bool(TARGETS.last_delete_hlc(target)) and TARGETS.read(target) is None


def pending_rows(target: str) -> QuerySet[Notification]:
    return Notification.objects.filter(target=target)


def oldest_pending(target: str) -> list[Item]:
    rows = pending_rows(target).order_by("hlc", "stream").values_list(*Item._fields)
    return [Item(*row) for row in rows[:HEAD_ROWS]]


def done_ranges(target: str) -> dict[str, Ranges]:
    streams = Stream.objects.filter(target=target, done__isnull=False)
    return {stream.name: stream.done for stream in streams if stream.done}


def ranges_through_pending(target: str) -> dict[str, Ranges]:
    """Return for each stream all numbers up to its last waiting notification."""
    streams = pending_rows(target).order_by().values_list("stream").annotate(last=Max("number"))
    return {name: {"frontier": last, "islands": []} for name, last in streams}


def mark_done(target: str, items: list[Item]) -> None:
    """Record that notifications were delivered or skipped."""
    numbers: dict[str, list[int]] = {}
    for item in items:
        numbers.setdefault(item.stream, []).append(item.number)
    merge_done_ranges(
        target, [{name: AppliedRanges().add_all(numbers[name]).to_json() for name in numbers}]
    )


def merge_done_ranges(
    target: str, reports: Iterable[Mapping[str, Mapping[str, Any]]]
) -> dict[str, AppliedRanges]:
    """Merge reported done ranges, delete their rows, and return all done ranges."""
    known = {name: AppliedRanges.from_json(value) for name, value in done_ranges(target).items()}
    for report in reports:
        for name, value in report.items():
            if name not in known or _union(known[name], value) != known[name]:
                known[name] = commit.run(partial(_save_done_ranges, target, name, value))
    for name, ranges in known.items():
        rows = pending_rows(target).filter(stream=name)
        first = rows.order_by("number").values_list("number", flat=True).first()
        for low, high in [(1, ranges.frontier), *ranges.islands]:
            if first is not None and first <= high:
                short_transactions.delete_in_batches(rows.filter(number__range=(low, high)))
    return known


def _union(ranges: AppliedRanges, other: Mapping[str, Any]) -> AppliedRanges:
    for low, high in {(1, other["frontier"]), *map(tuple, other["islands"])} - {*ranges.islands}:
        ranges = ranges.add_through(low, high) if high else ranges
    # Dropped notifications leave gaps that never close.
    if len(ranges.islands) > GAPS_MAX:
        return ranges.add_through(1, ranges.islands[-GAPS_MAX][1])
    return ranges


def _save_done_ranges(target: str, name: str, more: Mapping[str, Any]) -> AppliedRanges:
    stream, _ = Stream.objects.select_for_update().get_or_create(target=target, name=name)
    ranges = _union(AppliedRanges.from_json(stream.done or more), more)
    stream.done = ranges.to_json()
    stream.save(update_fields=["done"])
    NotificationTarget.objects.filter(name=target, failures__gt=0).update(**HEALTHY)
    return ranges


def trim(target: NotificationTarget) -> None:
    """Drop expired notifications, and the oldest when the queue is over its limit."""
    rows, limit = pending_rows(target.name), target.queue_limit
    too_old = hlc.pack(clock.now_ms() - target.retention_days * 86_400_000)
    too_many = rows.order_by("-hlc").values_list("hlc", flat=True)[limit : limit + 1]
    if count := short_transactions.delete_in_batches(
        rows.filter(hlc__lte=max([too_old, *too_many]))
    ):
        count_dropped(target.name, count, "they waited too long, or too many waited")


def count_dropped(target: str, count: int, reason: str) -> None:
    logger.error("dropped %d events for the target %s: %s", count, target, reason)
    NotificationTarget.objects.filter(name=target).update(
        dropped=F("dropped") + count, dropped_at=clock.now()
    )
