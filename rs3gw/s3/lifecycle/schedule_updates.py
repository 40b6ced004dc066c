"""Keeps a schedule for each bucket with rules: when each of its keys is next due.

New rules cost one pass over their keys. After that, only the keys that `key_triggers` have noted
are read. Every node keeps its own schedules, also at a standby, so any of them can take over.
"""

import logging
import math
from collections import defaultdict, deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from itertools import chain

from django.conf import settings
from django.db import OperationalError

from rs3gw.common import clock, database, stopping
from rs3gw.common.named_locks import NamedLock
from rs3gw.s3.lifecycle import due_keys, key_triggers
from rs3gw.s3.lifecycle.due_keys import PAGE_KEYS, UNKNOWN_MS, Position
from rs3gw.s3.lifecycle.due_times import Plan, plans_of
from rs3gw.s3.lifecycle.version_groups import groups_of_keys, key_pages
from rs3gw.s3.models import LifecycleSchedule
from rs3gw.storage import commit, listing, selectors, short_transactions
from rs3gw.storage.disks.body_locations import LOCK_NAME

logger = logging.getLogger(__name__)
CHANGE_ROWS = 1000
# Older changes are dropped, and their buckets get a new pass.
CHANGES_MAX = 10_000_000
DELETE_ROWS = 1000
CHANGES_SECONDS_MAX = 20.0
_CHANGES = "SELECT id, bucket_id, key FROM s3_changedkey ORDER BY id LIMIT %s"
_EXCESS_CHANGES = (
    "SELECT id, bucket_id FROM s3_changedkey WHERE id <= (SELECT MAX(id) FROM s3_changedkey) - %s "
    "ORDER BY id LIMIT %s"
)
# Not by range: on PostgreSQL, a row with a lower ID may be committed later.
_DELETE_CHANGE = "DELETE FROM s3_changedkey WHERE id = %s"
_SET_DUE = (
    "INSERT INTO s3_duekey AS d (schedule, key, due_ms) VALUES (%s, %s, %s) "
    "ON CONFLICT (schedule, key) DO UPDATE SET due_ms = excluded.due_ms "
    "WHERE d.due_ms <> excluded.due_ms"
)
_SET_NEVER = "DELETE FROM s3_duekey WHERE schedule = %s AND key = %s"
_DELETE_SOME = (
    "DELETE FROM s3_duekey WHERE id IN (SELECT id FROM s3_duekey WHERE schedule = %s LIMIT %s)"
)
# Does a short piece of work for each item.
_Steps = Iterator[None]
# In milliseconds since 1970, by key; None for never.
_DueTimes = Mapping[str, int | None]


def update(day_seconds: float, seconds_max: float) -> bool:
    """Bring all schedules up to date, for a limited time; return whether they are."""
    with _lock(timeout_seconds=min(seconds_max, 2 * CHANGES_SECONDS_MAX)) as is_locked:
        if not is_locked:
            return False
        is_late = _time_limit(seconds_max)
        current, missing = _current_schedules(day_seconds)
        added = _add_schedules(missing)
        current += added
        work = [_take_changes(day_seconds), _delete_retired()]
        work += [_read_unread(one, plan) for one, plan in current if one.unread]
        has_read = _take_turns(work, is_late) and len(added) == len(missing)
        return _take_turns([_read_unknown(current)], is_late) and has_read


def take_changes() -> bool:
    """Schedule the keys that have changed, for a limited time; return whether none is left."""
    if not database.fetch_all(_CHANGES, (1,)):
        return True
    with _lock(timeout_seconds=0.0) as is_locked:
        steps = chain(_drop_excess_changes(), _take_changes(settings.RS3GW_LIFECYCLE_DAY_SECONDS))
        return is_locked and _take_turns([steps], _time_limit(CHANGES_SECONDS_MAX))


@contextmanager
def _lock(*, timeout_seconds: float) -> Iterator[bool]:
    """With two writers, an older reading of a key could replace a newer one."""
    lock = NamedLock(LOCK_NAME, "lifecycle")
    try:
        yield lock.acquire(timeout_seconds)
    finally:
        lock.release()


def _time_limit(seconds: float) -> Callable[[], bool]:
    deadline = clock.monotonic() + seconds
    return lambda: clock.monotonic() >= deadline or stopping.is_stopping()


def _take_turns(work: Sequence[_Steps], is_late: Callable[[], bool]) -> bool:
    """Take a step of each in turn, so that a large bucket delays no other; return if all ended."""
    waiting = deque(work)
    while waiting:
        steps = waiting.popleft()
        if next(steps, "ended") is None:
            if is_late():
                return False
            waiting.append(steps)
    return True


def _current_schedules(
    day_seconds: float, bucket_ids: Sequence[int] | None = None
) -> tuple[list[tuple[LifecycleSchedule, Plan]], list[Plan]]:
    """Replace outdated schedules; return those of some or all buckets, and the plans without."""
    rows = LifecycleSchedule.objects.filter(bucket_id__isnull=False)
    buckets = selectors.served_buckets(None)
    if bucket_ids is not None:
        rows, buckets = rows.filter(bucket_id__in=bucket_ids), buckets.filter(pk__in=bucket_ids)
    stored = {(row.bucket_id, row.action): row for row in rows}
    current, outdated, missing = [], [], []
    for plan in plans_of(list(buckets), day_seconds):
        schedule = stored.pop((plan.bucket.pk, plan.action), None)
        if schedule is None:
            missing.append(plan)
        elif schedule.basis != plan.basis:
            outdated.append((schedule, plan))
        else:
            current.append((schedule, plan))
    short_transactions.run_each(list(stored.values()), _retire)
    current += short_transactions.run_each(outdated, lambda one: (_replace(*one), one[1]))
    return current, missing


def _add_schedules(plans: Sequence[Plan]) -> list[tuple[LifecycleSchedule, Plan]]:
    try:
        return short_transactions.run_each(plans, lambda plan: (_replace(None, plan), plan))
    except OperationalError as error:
        # A long write has kept the lock. The other buckets must not wait for that.
        logger.warning("new lifecycle rules wait for the next run: %s", error)
        return []


def _replace(former: LifecycleSchedule | None, plan: Plan) -> LifecycleSchedule:
    if former is None:
        key_triggers.wait_for_writers()
    else:
        _retire(former)
    # Rules that change more often than a pass takes must still reach every key.
    start = former.unread[0][0] if former and former.unread else ""
    return LifecycleSchedule.objects.create(
        bucket_id=plan.bucket.pk,
        action=plan.action,
        basis=plan.basis,
        unread=[[start, None], ["", start]] if start else [["", None]],
    )


def _retire(schedule: LifecycleSchedule) -> None:
    LifecycleSchedule.objects.filter(pk=schedule.pk).update(bucket_id=None)


def _delete_retired() -> _Steps:
    retired = LifecycleSchedule.objects.filter(bucket_id=None)
    for pk in list(retired.values_list("pk", flat=True)):
        while commit.run(partial(database.execute, _DELETE_SOME, (pk, DELETE_ROWS))) == DELETE_ROWS:
            yield
        commit.run(retired.filter(pk=pk).delete)


def _drop_excess_changes() -> _Steps:
    while changes := database.fetch_all(_EXCESS_CHANGES, (CHANGES_MAX, DELETE_ROWS)):
        if commit.run(partial(_drop_changes, changes)):
            logger.warning("too many changes were waiting, so lifecycle rules read a bucket again")
        yield


def _drop_changes(changes: Sequence[database.Row]) -> int:
    """Delete changes unread; return how many schedules that has outdated."""
    database.execute_many(_DELETE_CHANGE, [change[:1] for change in changes])
    schedules = LifecycleSchedule.objects.filter(bucket_id__in={pk for _, pk in changes})
    return schedules.exclude(basis="").update(basis="")


def _take_changes(day_seconds: float) -> _Steps:
    while changes := database.fetch_all(_CHANGES, (CHANGE_ROWS,)):
        changed: dict[int, set[str]] = defaultdict(set)
        for _, bucket_id, key in changes:
            changed[bucket_id].add(key)
        found = []
        for schedule, plan in _current_schedules(day_seconds, list(changed))[0]:
            valid = filter(listing.is_valid_key, changed[plan.bucket.pk])
            found.append((schedule, _due_times(plan, sorted(filter(plan.rules.for_key, valid)))))
        commit.run(partial(_store_changes, found, [change[:1] for change in changes]))
        if len(changes) < CHANGE_ROWS:
            return
        yield


def _store_changes(
    found: Sequence[tuple[LifecycleSchedule, _DueTimes]], change_ids: Sequence[database.Row]
) -> None:
    for schedule, times in found:
        _store(schedule, times)
    database.execute_many(_DELETE_CHANGE, change_ids)


def _read_unread(schedule: LifecycleSchedule, plan: Plan) -> _Steps:
    """Continue the pass of a schedule."""
    while schedule.unread:
        (after, last), *later = schedule.unread
        keys = next(key_pages(plan.bucket, plan.rules, after), [])
        keys = [key for key in keys if last is None or key <= last]
        schedule.unread = [[keys[-1], last], *later] if keys else later or None
        schedule.read_keys += len(keys)
        if not commit.run(partial(_store_page, schedule, _due_times(plan, keys))):
            return
        if keys:
            yield


def _store_page(schedule: LifecycleSchedule, times: _DueTimes) -> bool:
    """Store a page of a pass with its cursor; return False if the schedule was replaced."""
    row = LifecycleSchedule.objects.filter(pk=schedule.pk, bucket_id__isnull=False)
    if not row.update(unread=schedule.unread, read_keys=schedule.read_keys):
        return False
    _store(schedule, times)
    return True


def _read_unknown(current: Sequence[tuple[LifecycleSchedule, Plan]]) -> _Steps:
    """Read the keys with very many versions: once for all their changes since the last run."""
    for schedule, plan in current:
        for page in due_keys.pages_of_schedule(schedule.pk, UNKNOWN_MS, Position()):
            for _, key in page:
                times = _due_times(plan, [key], reads_all=True)
                if times[key] != UNKNOWN_MS:
                    commit.run(partial(_store, schedule, times))
                    yield


def _due_times(plan: Plan, keys: Sequence[str], *, reads_all: bool = False) -> _DueTimes:
    times, unknown, now = dict.fromkeys(keys, math.inf), set[str](), clock.utcnow()
    for start in range(0, len(keys), PAGE_KEYS):
        some = keys[start : start + PAGE_KEYS]
        for group in groups_of_keys(plan.bucket, plan.rules, now, some, skipped=unknown):
            times[group.key] = min(times[group.key], plan.due_at(group))
            if not group.is_last and not reads_all:
                unknown.add(group.key)
    known = {k: None if at == math.inf else max(0, int(at * 1000)) for k, at in times.items()}
    return known | dict.fromkeys(unknown, UNKNOWN_MS)


def _store(schedule: LifecycleSchedule, times: _DueTimes) -> None:
    pk = schedule.pk
    database.execute_many(_SET_DUE, [(pk, key, ms) for key, ms in times.items() if ms is not None])
    database.execute_many(_SET_NEVER, [(pk, key) for key, ms in times.items() if ms is None])
