"""Keeps sums of the index and of each bucket, so that comparisons need not read the entries.

`triggers` record each change for `apply_pending_changes`. `recount` computes sums from
the index itself. That gives an old database its sums, and reveals rows that a disk lost or changed.
"""

import logging
import uuid
from collections.abc import Iterable, Mapping, Sequence

from replication.models import IndexSumState
from replication.repair.anti_entropy.database_triggers import COPIED_ATTRIBUTES, SOURCES, install
from replication.repair.core.sum_arithmetic import (
    MODULUS,
    SECTION_SPANS,
    SPAN_ENTRIES,
    WHOLE_INDEX,
    BucketSpan,
    Range,
    consecutive_runs,
    sum_by_span,
    with_sections,
)
from rs3gw.common import clock, stopping
from rs3gw.common.database import Row, execute, execute_many, fetch_all, fetch_where_in
from rs3gw.common.prepared_query import prepared
from rs3gw.storage import commit
from rs3gw.storage.models import Bucket

logger = logging.getLogger(__name__)
START: Range = (0, 0)
FOLD_ROWS = 2000
RECOUNT_ROWS = 10_000
# Each comparison recounts about this many entries: all of a small index, a part of a large one.
COMPARISON_ROWS = 10_000
TURN_SECONDS = 3.0
_LAST_SPAN = 2**63 // SPAN_ENTRIES - 1

_COLUMNS = "bucket_id, actor, seq, text FROM replication_indexchange t"
_CHANGES = f"SELECT id, sign, {_COLUMNS} ORDER BY id LIMIT %s"
_DELETE_CHANGES = "DELETE FROM replication_indexchange WHERE id BETWEEN %s AND %s"
_ADD = (
    "INSERT INTO replication_indexsum (bucket_id, is_section, actor, number, total) "
    "VALUES (%s, %s, %s, %s, %s) ON CONFLICT (bucket_id, is_section, actor, number) "
    "DO UPDATE SET total = (replication_indexsum.total + excluded.total) %% %s"
)
_DELETE_EMPTY = "DELETE FROM replication_indexsum WHERE total = 0"
_SUMS = "SELECT bucket_id, actor, number, total FROM replication_indexsum WHERE is_section ="
_SECTIONS = f"{_SUMS} TRUE AND bucket_id IN"
_SPANS = f"{_SUMS} FALSE AND actor = %s AND number BETWEEN %s AND %s"
# The index minus the changes that wait. It is one statement, so it sees both at the same moment.
_RECOUNT = " UNION ALL ".join(
    f"{select} WHERE t.actor = %s AND t.seq BETWEEN %s AND %s"
    for select in (
        *(f"SELECT 1, {source.values('t')} FROM {source.table} t" for source in SOURCES),  # noqa: S608
        f"SELECT 1, {COPIED_ATTRIBUTES}",
        f"SELECT -sign, {_COLUMNS}",
    )
)
_END_OF_STEP = (
    "SELECT seq FROM storage_objectversion WHERE actor = %s AND seq >= %s "
    "ORDER BY seq LIMIT 1 OFFSET %s"
)
_NEXT_ACTORS = " UNION ALL ".join(
    f"SELECT MIN(actor) FROM {table} WHERE actor > %s"  # noqa: S608
    for table in (*(s.table for s in SOURCES), "replication_indexsum", "replication_indexchange")
)


def section_sums(bucket_id: int = WHOLE_INDEX) -> list[Row]:
    """Return (writer, section, sum) as of the last `update`."""
    return section_sums_by_bucket([bucket_id])[bucket_id]


def section_sums_by_bucket(bucket_ids: Sequence[int]) -> dict[int, list[Row]]:
    """Return the sorted (writer, section, sum) of up to a few hundred buckets."""
    found: dict[int, list[Row]] = {bucket_id: [] for bucket_id in bucket_ids}
    for bucket_id, actor, section, total in sorted(fetch_where_in(_SECTIONS, (), bucket_ids)):
        found[bucket_id].append((actor, section, total))
    return found


def span_sums(sections: Iterable[Range], bucket_id: int = WHOLE_INDEX) -> list[Row]:
    """Return the current (writer, span, sum) within some sections."""
    apply_pending_changes()
    bounds = ((a, n * SECTION_SPANS, (n + 1) * SECTION_SPANS - 1, bucket_id) for a, n in sections)
    return [
        (actor, span, total)
        for parameters in bounds
        for _, actor, span, total in fetch_all(f"{_SPANS} AND bucket_id = %s", parameters)
    ]


def update(*, recount_rows: int = 0) -> bool:
    """Work on the sums for a few seconds at most; return whether they match the index now.

    Incomplete sums are recounted to the end, complete ones for the next `recount_rows` entries.
    """
    if recount_rows:
        install()
    if not apply_pending_changes():
        return False
    ends_at = clock.monotonic() + TURN_SECONDS
    state = _state_row()
    while (recount_rows > 0 or not state.is_complete) and _has_time_left(ends_at):
        position = {"next_actor": state.next_actor, "next_span": state.next_span}
        following, count = recount((state.next_actor, state.next_span))
        actor, span = following or START
        IndexSumState.objects.filter(**position, is_complete=state.is_complete).update(
            next_actor=actor, next_span=span, is_complete=state.is_complete or not following
        )
        recount_rows = recount_rows - count if following else 0
        state = _state_row()
    return state.is_complete


def is_current() -> bool:
    """Return whether the stored checksums of the index are up to date, without updating them."""
    return _state_row().is_complete and not fetch_all(_CHANGES, (1,))


def apply_pending_changes() -> bool:
    """Add recorded changes to the sums, for a few seconds at most; return whether all are added."""
    ends_at = clock.monotonic() + TURN_SECONDS
    while _has_time_left(ends_at):
        state = _state_row()
        records = fetch_all(_CHANGES, (FOLD_ROWS,))
        changes = [tuple(change) for _id, *change in records]
        buckets = _incarnations(changes)
        if records and not _add_to_sums(
            state, sum_by_span(changes, buckets), [row[0] for row in records]
        ):
            continue
        # The hash of an entry cannot be computed any more once its bucket's row is gone.
        orphaned_spans = {
            (actor, seq // SPAN_ENTRIES)
            for _sign, bucket_id, actor, seq, _text in changes
            if bucket_id > 0 and bucket_id not in buckets
        }
        for actor, span in orphaned_spans:
            _recount_spans(actor, span, span, warns=False)
        if len(records) < FOLD_ROWS:
            return True
    return False


def recount(start: Range) -> tuple[Range | None, int]:
    """Recompute sums from the index; return the next span (None at the end) and the rows read."""
    actor, first = start
    end = fetch_all(_END_OF_STEP, (actor, first * SPAN_ENTRIES, RECOUNT_ROWS))
    last = max(first, end[0][0] // SPAN_ENTRIES) if end else _LAST_SPAN
    count = _recount_spans(actor, first, last, warns=True)
    if count is None:
        return start, 0
    if last < _LAST_SPAN:
        return (actor, last + 1), count
    actors = [a for (a,) in fetch_all(_NEXT_ACTORS, (actor,) * 4) if isinstance(a, int)]
    return ((min(actors), 0) if actors else None), count


def _recount_spans(actor: int, first: int, last: int, *, warns: bool) -> int | None:
    """Correct sums; return the number of rows read, or None if another process interfered."""
    state = _state_row()
    entries = fetch_all(_RECOUNT, (actor, first * SPAN_ENTRIES, (last + 1) * SPAN_ENTRIES - 1) * 4)
    errors = sum_by_span(entries, _incarnations(entries))
    for bucket_id, writer, span, total in fetch_all(_SPANS, (actor, first, last)):
        errors[bucket_id, writer, span] = errors.get((bucket_id, writer, span), 0) - total
    if not any(errors.values()):
        return len(entries) if _state_row().revision == state.revision else None
    if not _add_to_sums(state, errors):
        return None
    if warns and state.is_complete:
        logger.warning(
            "index entries of writer %s did not match their sums: check the database's disk. "
            "The next comparison repairs entries that differ from another node's",
            actor,
        )
    return len(entries)


def _add_to_sums(
    state: IndexSumState, amounts: Mapping[BucketSpan, int], change_ids: Sequence[int] = ()
) -> bool:
    """Add to sums and delete the changes, unless another process has changed sums since `state`."""
    values = [(*row, MODULUS) for row in with_sections(amounts)]
    # On PostgreSQL a gap between ids may be a change that is not committed yet.
    id_runs = consecutive_runs(change_ids)

    def write() -> bool:
        unchanged = IndexSumState.objects.filter(revision=state.revision)
        if not unchanged.update(revision=uuid.uuid4().hex):
            return False
        execute_many(_ADD, values)
        execute(_DELETE_EMPTY, ())
        execute_many(_DELETE_CHANGES, id_runs)
        return True

    return commit.run(write)


def _incarnations(changes: Iterable[Row]) -> dict[int, str]:
    buckets = Bucket.objects.filter(pk__in={change[1] for change in changes})
    return {pk: value.hex for pk, value in buckets.values_list("pk", "incarnation")}


_stored_state = prepared(IndexSumState.objects.filter(pk=1))


def _state_row() -> IndexSumState:
    return next(iter(_stored_state()), None) or IndexSumState.objects.get_or_create(pk=1)[0]


def _has_time_left(ends_at: float) -> bool:
    return clock.monotonic() < ends_at and not stopping.is_stopping()
