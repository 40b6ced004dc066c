"""Counts the index again: slowly to check the sums of usage, and quickly if there are none yet.

A pass corrects the sum of each span from its rows, and then the sum of each bucket from its spans.
It reads without a lock, and stores a result only if the sums still have the same revision.
"""

import logging
from collections import defaultdict
from collections.abc import Mapping
from datetime import datetime
from functools import cache
from typing import NamedTuple

from django.conf import settings
from django.db import connection
from django.db.models import Max, Q
from django.db.models.functions import Greatest

from rs3gw.common import clock, database, stopping, triggers
from rs3gw.storage import commit, usage_sums, usage_triggers
from rs3gw.storage.core import usage_tally
from rs3gw.storage.core.usage_tally import Contents, Tally, add_up
from rs3gw.storage.models import Bucket, BucketUsage, ObjectVersion, UsageState, UsageSum
from rs3gw.storage.usage_sums import CHANGES_PER_COMMIT, WHOLE, Place
from rs3gw.storage.usage_triggers import SPAN_ROWS

logger = logging.getLogger(__name__)
DAY_SECONDS = 86_400
TURN_SECONDS = 2.0
FILL_TURN_SECONDS = 10.0
# A fill begins with these, because the last count of 0.3.0 lacks the newest rows.
NEWEST_SPANS = 25
# What a step takes of the budget at least: it commits, even if its span is nearly empty.
STEP_ROWS_MIN = 500
_GROUP, _SIZE, _HLC = usage_triggers.row_values("v")
_COUNT_ROWS = (
    f"SELECT {_GROUP}, COUNT(*), SUM({_SIZE}), MIN({_HLC}) FROM storage_objectversion v "  # noqa: S608
    "WHERE id >= %s AND id < %s GROUP BY 1, 2, 3"
)
# One statement sees both tables at one moment, and later writes leave the difference as it is.
_COUNT = (
    f"{_COUNT_ROWS} UNION ALL "  # noqa: S608
    "SELECT bucket_id, origin, kind, -versions, -size_bytes, first_hlc "
    "FROM storage_usagechange WHERE span = %s"
)
_NEXT_SPAN = (
    f"SELECT (SELECT MIN(id) FROM storage_objectversion WHERE id >= %s) / {SPAN_ROWS}, "  # noqa: S608
    "(SELECT MIN(span) FROM storage_usagesum WHERE span >= %s), "
    "(SELECT MIN(span) FROM storage_usagechange WHERE span >= %s)"
)
_ROWS_IN_SPAN = "SELECT COUNT(*) FROM storage_objectversion WHERE id >= %s AND id < %s"
_OF_SPAN = "SELECT bucket_id, tally FROM storage_usagesum WHERE span = %s"
_OF_BUCKET = "SELECT tally FROM storage_usagesum WHERE bucket_id = %s AND span >= 0"


class Progress(NamedTuple):
    """How far the pass has come; `percent` is None between two passes."""

    is_filling: bool
    percent: int | None
    rows_per_day: int
    ended_at: datetime | None


def progress() -> Progress:
    state, ids = usage_sums.read_state(), ObjectVersion.objects.values_list("pk", flat=True)
    first, last = ids.order_by("pk").first() or 0, ids.order_by("pk").last() or 0
    percent = min(99, 100 * max(0, state.next_span * SPAN_ROWS - first) // max(1, last - first))
    return Progress(
        state.is_filling,
        None if state.is_between_passes and not state.is_filling else percent,
        settings.RS3GW_USAGE_CHECK_ROWS_PER_DAY,
        state.ended_at,
    )


def install_triggers(**_: object) -> None:
    """Create missing triggers; if any was missing, the worker counts all rows."""
    if UsageState._meta.db_table in connection.introspection.table_names():
        triggers.install(usage_triggers.definitions(), _begin_fill)


def _begin_fill() -> None:
    """Start a quick pass. Until it ends, changes are added to the last known figures."""
    if not ObjectVersion.objects.exists() and not UsageSum.objects.exists():
        return
    usage_sums.next_revision()
    UsageState.objects.update(is_filling=True, next_span=0, next_bucket=None)
    known = BucketUsage.objects.exclude(bucket__sums__span=WHOLE)
    rows = list(known.values_list("bucket", *Contents._fields))
    for start in range(0, len(rows), CHANGES_PER_COMMIT):
        estimates = {
            (pk, WHOLE): usage_tally.estimate(Contents(*figures), settings.RS3GW_REGION)
            for pk, *figures in rows[start : start + CHANGES_PER_COMMIT]
        }
        usage_sums.save(estimates, is_counted=False)


def fill(ends_at: float) -> None:
    """Go on with a quick pass, if there is one, until a monotonic time."""
    while (state := usage_sums.read_state()).is_filling:
        if state.is_between_passes:
            _count_newest_spans()
        _take_step(usage_sums.read_state())
        if clock.monotonic() >= ends_at or stopping.is_stopping():
            return


def _count_newest_spans() -> None:
    last = ObjectVersion.objects.aggregate(last=Max("pk", default=0))["last"] // SPAN_ROWS
    for span in range(last, max(0, last - NEWEST_SPANS), -1):
        correct_span(span)


def check() -> float:
    """Go on with the slow pass within its budget; return the seconds until more is due."""
    budget, state = settings.RS3GW_USAGE_CHECK_ROWS_PER_DAY, usage_sums.read_state()
    if state.is_filling or not state.revision:
        return DAY_SECONDS
    if wait_seconds := _wait_seconds(state):
        return wait_seconds
    install_triggers()
    rows, ends_at = 0, clock.monotonic() + TURN_SECONDS
    while True:
        rows += _take_step(state)
        state = usage_sums.read_state()
        if rows >= budget or state.is_between_passes or clock.monotonic() >= ends_at:
            break
    commit.run(lambda: UsageState.objects.update(turn_at=clock.utcnow(), turn_rows=rows))
    return _wait_seconds(usage_sums.read_state())


def _wait_seconds(state: UsageState) -> float:
    days: float = state.turn_rows / settings.RS3GW_USAGE_CHECK_ROWS_PER_DAY
    if state.is_between_passes:
        days = max(1, days)
    passed = (clock.utcnow() - state.turn_at).total_seconds()
    # The clock may have been set back.
    return 0.0 if passed < 0 else max(0.0, days * DAY_SECONDS - passed)


def correct_span(span: int) -> None:
    """Count one span out of turn."""
    state = usage_sums.read_state()
    _store(state, _corrections(state, span))


def _take_step(state: UsageState) -> int:
    """Count the next span, or add up the next buckets; return how many rows that has read."""
    if state.next_bucket is not None:
        return max(STEP_ROWS_MIN, _add_up_buckets(state, state.next_bucket))
    start = state.next_span
    [found] = database.fetch_all(_NEXT_SPAN, (start * SPAN_ROWS, start, start))
    span = min((one for one in found if one is not None), default=None)
    if span is None:
        _store(state, {}, next_bucket=0)
        return STEP_ROWS_MIN
    _store(state, _corrections(state, span), next_span=span + 1)
    return max(STEP_ROWS_MIN, int(database.fetch_all(_ROWS_IN_SPAN, _ids_of(span))[0][0]))


def _ids_of(span: int) -> tuple[int, int]:
    return span * SPAN_ROWS, (span + 1) * SPAN_ROWS


def _corrections(state: UsageState, span: int) -> dict[Place, Tally]:
    """Return the sums that must change to agree with the rows of a span."""
    counted: dict[int, Tally] = defaultdict(list)
    for bucket_id, *values in database.fetch_all(_COUNT, (*_ids_of(span), span)):
        counted[bucket_id].append(usage_sums.to_group(values))
    kept = {pk: usage_sums.parse(text) for pk, text in database.fetch_all(_OF_SPAN, (span,))}
    sums, found = {}, {}
    for pk in counted.keys() | kept.keys():
        right, stored = add_up(counted[pk]), kept.get(pk, [])
        if right != stored:
            sums[pk, span] = right
        if usage_tally.have_same_sums(right, stored):
            continue
        if not state.is_filling:
            others = database.fetch_all(f"{_OF_BUCKET} AND span <> %s", (pk, span))
            sums[pk, WHOLE] = add_up(right + _total(others))
        elif state.ended_at is None:
            found[pk] = right + usage_tally.negated(stored)
    return sums | _raised_estimates(span, found)


def _raised_estimates(span: int, found: Mapping[int, Tally]) -> dict[Place, Tally]:
    """Add the rows that the first fill has found in a span, unless 0.3.0 had counted them."""
    first, end = _ids_of(span)
    counts = BucketUsage.objects.annotate(last_id=Greatest("counted_to_id", "through_id"))
    # A count that does not say where it ended is taken to be complete.
    lacking = counts.filter(Q(last_id__gt=0) | Q(measured_at=None), last_id__lt=end)
    rows_before = cache(lambda stop: database.fetch_all(_COUNT_ROWS, (first, stop)))
    sums = {}
    for pk, last_id in lacking.filter(bucket__in=found).values_list("bucket", "last_id"):
        known = [
            usage_sums.to_group(values)
            for bucket_id, *values in rows_before(last_id + 1)
            if bucket_id == pk
        ]
        added = found[pk] + usage_tally.negated(known)
        sums[pk, WHOLE] = add_up(usage_sums.read((pk, WHOLE)) + added)
    return sums


def _total(spans: list[database.Row]) -> Tally:
    return add_up(group for (text,) in spans for group in usage_sums.parse(text))


def _add_up_buckets(state: UsageState, first_id: int) -> int:
    """Set the sums of some buckets from their spans, or end the pass; return the rows read."""
    buckets = Bucket.objects.filter(pk__gte=first_id).order_by("pk").values_list("pk", flat=True)
    sums, rows = {}, 0
    for pk in buckets[:CHANGES_PER_COMMIT]:
        spans = database.fetch_all(_OF_BUCKET, (pk,))
        sums[pk, WHOLE] = _total(spans)
        rows += 1 + len(spans)
        if rows >= SPAN_ROWS:
            break
    if sums:
        _store(state, sums, next_bucket=max(sums)[0] + 1)
    else:
        now = clock.utcnow()
        _store(
            state, {}, next_span=0, next_bucket=None, is_filling=False, ended_at=now, turn_at=now
        )
    return rows


def _store(state: UsageState, sums: Mapping[Place, Tally], **cursor: object) -> None:
    """Save sums and move the cursor, unless any sum has changed since `state` was read."""

    def store() -> list[int]:
        unchanged = UsageState.objects.filter(revision=state.revision)
        if not unchanged.update(revision=state.revision + 1, **cursor):
            return []
        wrong = [
            pk
            for (pk, span), tally in sums.items()
            if span == WHOLE and not usage_tally.have_same_sums(tally, usage_sums.read((pk, span)))
        ]
        usage_sums.save(sums, is_counted=not state.is_filling or state.next_bucket is not None)
        return wrong

    if (wrong := commit.run(store)) and not state.is_filling:
        for name in Bucket.objects.filter(pk__in=wrong).values_list("name", flat=True):
            logger.warning("a recount has corrected the usage of the bucket %s", name)
