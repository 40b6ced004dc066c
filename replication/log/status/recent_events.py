"""Reads the event log for the admin: the newest changes first, each with its state."""

from collections.abc import Sequence
from dataclasses import dataclass

from django.db.models import Max, Q, QuerySet

from replication.models import Delivery, DeliveryState, Lane, ReplicationEventRecord
from rs3gw.common.logs import request_ids

PAGE_ROWS = 50
# A filter that matches nothing must not read a log of any length.
SCAN_ROWS_MAX = 100_000


@dataclass(frozen=True, slots=True, kw_only=True)
class LogFilter:
    """A filter for changes; "" matches all.

    Attributes:
        key: A whole key, or the id of a request that made changes.
        kind: One of `EventKind`.
        before: Only changes with a smaller row number; 0 for the newest.
    """

    bucket: str = ""
    key: str = ""
    kind: str = ""
    node: str = ""
    before: int = 0

    @property
    def is_bounded(self) -> bool:
        """Return whether only the newest part of the log is searched."""
        if self.key:
            return bool(request_ids.event_id_suffix(self.key))
        return bool(self.bucket or self.kind or self.node)


@dataclass(frozen=True, slots=True)
class Change:
    """A change with the worst state of its destinations: parked, retry, waiting or done."""

    event: ReplicationEventRecord
    state: str


@dataclass(frozen=True, slots=True)
class LogPage:
    """Changes, the newest first; the next page begins at `before`, which is 0 for the last."""

    changes: Sequence[Change]
    before: int


def read_page(wanted: LogFilter) -> LogPage:
    """Return a page of the log, with a constant number of queries."""
    rows = list(_filtered_events(wanted).order_by("-pk")[: PAGE_ROWS + 1])
    shown = rows[:PAGE_ROWS]
    failed_states: dict[int, set[str]] = {}
    failed = Delivery.objects.filter(
        event__in=[row.pk for row in shown], state__in=[DeliveryState.PARKED, DeliveryState.RETRY]
    )
    for event_id, state in failed.values_list("event_id", "state"):
        failed_states.setdefault(event_id, set()).add(state)
    cursors: dict[int, int] = {}
    for shard, cursor in Lane.objects.values_list("shard", "cursor"):
        cursors[shard] = min(cursor, cursors.get(shard, cursor))
    changes = [
        Change(row, _delivery_state(row, failed_states.get(row.pk, set()), cursors))
        for row in shown
    ]
    return LogPage(changes, shown[-1].pk if len(rows) > PAGE_ROWS else 0)


def _filtered_events(wanted: LogFilter) -> QuerySet[ReplicationEventRecord]:
    rows = ReplicationEventRecord.objects.all()
    if wanted.before:
        rows = rows.filter(pk__lt=wanted.before)
    given = {
        "bucket": wanted.bucket,
        "key": wanted.key,
        "kind": wanted.kind,
        "origin_node": wanted.node,
    }
    given = {name: value for name, value in given.items() if value}
    event_id_end = request_ids.event_id_suffix(wanted.key)
    if event_id_end:
        rows = rows.filter(Q(key=given.pop("key")) | Q(event_id__endswith=event_id_end))
    if wanted.is_bounded:
        newest = ReplicationEventRecord.objects.aggregate(newest=Max("pk"))["newest"] or 0
        rows = rows.filter(pk__gt=newest - SCAN_ROWS_MAX)
    return rows.filter(**given)


def _delivery_state(
    row: ReplicationEventRecord, failed_states: set[str], cursors: dict[int, int]
) -> str:
    for state in (DeliveryState.PARKED, DeliveryState.RETRY):
        if state in failed_states:
            return state.value
    return "waiting" if cursors.get(row.shard, row.position) < row.position else "done"


def recent_origin_nodes() -> list[str]:
    """Return the nodes that wrote the newest part of the log."""
    newest = ReplicationEventRecord.objects.order_by("-pk").values_list("origin_node", flat=True)
    return sorted(set(newest[:1000]))
