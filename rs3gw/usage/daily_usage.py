"""Write the usage history: this node's traffic, bucket sizes, and the counts of other nodes.

Only its source node increases a traffic count, so the higher of two is newer. Nodes pass on each
other's rows, and the history survives the loss of a node.
"""

import operator
from collections import Counter, defaultdict
from datetime import date, datetime, timedelta
from functools import partial
from typing import Any, TypedDict

from django.db.models import Max

from cluster import selectors as cluster
from cluster import transport
from cluster.core.node import NodeInfo
from cluster.peer.serving import Caller, serve
from cluster.rpc import Endpoint, call, json_of, query_of
from rs3gw.common import (
    cache,
    check_hours,
    clock,
    commit_detection,
    database,
    identity,
    process_state,
)
from rs3gw.storage import commit, selectors, short_transactions
from rs3gw.storage.models import BucketUsage
from rs3gw.usage import spool
from rs3gw.usage.models import KEY_FIELDS, SIZE_FIELDS, SIZES, TRAFFIC_FIELDS, PeerCursor, UsageDay

RETENTION_DAYS = 800
_READ_TRAFFIC = (
    "SELECT id, requests, bytes_in, bytes_out FROM usage_usageday "
    'WHERE day = %s AND source = %s AND bucket = %s AND "user" = %s'
)
_INSERT = (
    'INSERT INTO usage_usageday (day, source, bucket, "user", requests, bytes_in, bytes_out, '
    "object_count, size_bytes, growth_bytes) VALUES (%s, %s, %s, %s, %s, %s, %s, %s, %s, %s)"
)
_DELETE = (
    'DELETE FROM usage_usageday WHERE day = %s AND source = %s AND bucket = %s AND "user" = %s'
)
ROWS_PER_COMMIT = 200
PAGE_ROWS = 1000
FETCH_SECONDS_MAX = 5.0
_FIELDS = (*KEY_FIELDS, *TRAFFIC_FIELDS, *SIZE_FIELDS)


class UsageQuery(TypedDict, total=False):
    source: str
    after: int


class UsagePage(TypedDict):
    source: int
    rows: list[dict[str, Any]]


#: Answers up to 1000 `rows` of the usage history `after` an id of `source`, and the writer id
#: (`source`) that their ids belong to.
USAGE = Endpoint(
    "GET",
    "/_cluster/usage",
    request=query_of(UsageQuery),
    answer=json_of(UsagePage),
    timeout_seconds=FETCH_SECONDS_MAX,
)


# By node: its writer id and the last of its rows that was seen. It is stored along with new rows.
_cursors: dict[str, tuple[int, int]] = process_state.resettable({})
# The last day for which sizes were recorded, with the commit marker from before.
_recorded: dict[date, object] = process_state.resettable({})
# When the newest count was made that those sizes include.
_sizes_until: dict[object, datetime | None] = process_state.resettable({})


def update() -> None:
    today, mark = clock.utcnow().date(), commit_detection.quiet_marker()
    peers = [peer for peer in cluster.routable() if peer.node_id != identity.load().node_id]
    if _is_up_to_date(today, mark) and not any(map(_has_new_rows, peers)):
        return
    with spool.try_lock(spool.TRAFFIC) as is_alone:
        if not is_alone:
            return
        with spool.consume(spool.TRAFFIC) as counts:
            if counts:
                commit.run(partial(_add_traffic, counts))
        for peer in peers:
            _fetch_from_peer(peer, today)
        _record_sizes(today)
        old = UsageDay.objects.filter(day__lt=today - timedelta(RETENTION_DAYS))
        short_transactions.delete_in_batches(old)
    _recorded.clear()
    _recorded[today] = mark


def _is_up_to_date(today: date, mark: object | None) -> bool:
    """Return whether nothing has changed here. A new day alone waits for the check hours."""
    marks = [_recorded.get(today)] if check_hours.is_now() else list(_recorded.values())
    return mark is not None and mark in marks and not spool.has_batches(spool.TRAFFIC)


def _replace_rows(rows: list[dict[str, Any]]) -> None:
    def replace(some: list[dict[str, Any]]) -> None:
        for row in some:
            values = (str(row["day"]), *(row[name] for name in _FIELDS[1:]))
            database.execute(_DELETE, values[: len(KEY_FIELDS)])
            database.execute(_INSERT, values)

    for start in range(0, len(rows), ROWS_PER_COMMIT):
        commit.run(partial(replace, rows[start : start + ROWS_PER_COMMIT]))


def _add_traffic(counts: list[Any]) -> None:
    sums: dict[tuple[str, int, str, str], Counter[str]] = defaultdict(Counter)
    for day, bucket, user, *numbers in counts:
        added = dict(zip(TRAFFIC_FIELDS, numbers, strict=True))
        sums[day, identity.load().actor, bucket, user].update(added)
    # One transaction, so that nothing is counted twice. The ORM would take seconds for thousands.
    for key, traffic in sums.items():
        if before := database.fetch_one(_READ_TRAFFIC, key):
            traffic.update(dict(zip(TRAFFIC_FIELDS, before[1:], strict=True)))
            database.execute("DELETE FROM usage_usageday WHERE id = %s", before[:1])
        database.execute(_INSERT, (*key, *(traffic[name] for name in TRAFFIC_FIELDS), 0, 0, 0))


def _record_sizes(today: date) -> None:
    """Record the buckets that were counted since the last time; all on a new day."""
    # The cache has another version when a bucket was deleted or has another owner.
    basis = today, cache.version()
    since = _sizes_until.get(basis)
    newest = BucketUsage.objects.aggregate(at=Max("measured_at"))["at"]
    is_whole = since is None or since > clock.utcnow()
    _replace_rows(_changed_sizes(today, None if is_whole else since))
    _sizes_until.clear()
    _sizes_until[basis] = newest


def _changed_sizes(today: date, counted_since: datetime | None) -> list[dict[str, Any]]:
    """Return today's rows of sizes that are missing or out of date."""
    sizes, buckets = UsageDay.objects.filter(source=SIZES), selectors.served_buckets(None)
    last_day = sizes.filter(day__lt=today).aggregate(day=Max("day"))["day"]
    if counted_since is not None:
        buckets = buckets.filter(usage__measured_at__gte=counted_since)
        sizes = sizes.filter(bucket__in=buckets.values("name"))
    known = {(row["bucket"], row["user"]): row for row in sizes.filter(day=today).values(*_FIELDS)}
    before = {name: row["size_bytes"] - row["growth_bytes"] for name, row in known.items()}
    for last in sizes.filter(day=last_day):
        before[last.bucket, last.user] = last.size_bytes
    # A deleted bucket gets a last row, in which it shrinks to nothing.
    now = {name: (0, 0) for name, size_bytes in before.items() if size_bytes or name in known}
    for bucket in buckets.select_related("usage"):
        name, usage = (bucket.name, bucket.owner), selectors.usage_of(bucket)
        if usage is None:
            now.pop(name, None)
            continue
        now[name] = usage.object_count, usage.size_bytes
        # What a bucket held before the history began is no growth.
        is_new = bucket.created_at.date() >= (last_day or today)
        before.setdefault(name, 0 if is_new else usage.size_bytes)
    changed = []
    for name, (object_count, size_bytes) in now.items():
        numbers = (0, 0, 0, object_count, size_bytes, size_bytes - before[name])
        row = dict(zip(_FIELDS, (today, SIZES, *name, *numbers), strict=True))
        if row != known.get(name):
            changed.append(row)
    return changed


@serve(USAGE)
def handle_usage_request(_: Caller, query: UsageQuery) -> UsagePage:
    """Return the rows after an id, or from the start if that id belongs to an earlier disk."""
    source = identity.load().actor
    after = query.get("after", 0) if query.get("source") == str(source) else 0
    return {"source": source, "rows": _cached_rows_after(after)}


def _rows_after(after: int) -> list[dict[str, Any]]:
    rows = UsageDay.objects.filter(pk__gt=after).order_by("pk").values("id", *_FIELDS)
    return [dict(row) for row in rows[:PAGE_ROWS]]


_cached_rows_after = commit_detection.cached_while_quiet(_rows_after, is_lasting=operator.not_)


def _next_page(peer: NodeInfo) -> UsagePage:
    if peer.node_id not in _cursors:
        stored = PeerCursor.objects.filter(node_id=peer.node_id).first() or PeerCursor()
        _cursors[peer.node_id] = stored.source, stored.row_id
    source, row_id = _cursors[peer.node_id]
    try:
        return call(peer, USAGE, UsageQuery(source=str(source), after=row_id))
    except transport.PeerError:
        # It is down. Its rows wait there.
        return {"source": source, "rows": []}


def _has_new_rows(peer: NodeInfo) -> bool:
    return bool(_next_page(peer)["rows"])


def _fetch_from_peer(peer: NodeInfo, today: date) -> None:
    deadline = clock.monotonic() + FETCH_SECONDS_MAX
    while clock.monotonic() < deadline and (page := _next_page(peer))["rows"]:
        newer = [row for row in page["rows"] if _is_newer_than_local(row, today)]
        _replace_rows(newer)
        source, row_id = _cursors[peer.node_id] = page["source"], page["rows"][-1]["id"]
        if newer or len(page["rows"]) == PAGE_ROWS:
            save = PeerCursor.objects.update_or_create
            commit.run(partial(save, {"source": source, "row_id": row_id}, node_id=peer.node_id))


def _is_newer_than_local(row: dict[str, Any], today: date) -> bool:
    local = database.fetch_one(_READ_TRAFFIC, [row[name] for name in KEY_FIELDS])
    if row["source"] == SIZES:
        # Each node measures sizes itself, and takes those of days that it has missed.
        return local is None and bool(row["day"] < today.isoformat())
    return local is None or bool(local[1] < row["requests"])
