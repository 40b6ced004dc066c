"""When scheduled backups are due and overdue."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from rs3gw.backup_status.core.backup_plans import Plan
from rs3gw.backup_status.core.backup_states import (
    BackupState,
    Checked,
    Order,
    Report,
    due_at,
    is_overdue,
)

HOUR = 3600
NOON = datetime(2027, 3, 3, 12, tzinfo=UTC).timestamp()
LAST = Checked(destination="/b", file="f", started_at=NOON, ended_at=NOON, size_bytes=1)
DONE = Report(since=0, state=BackupState.DONE, started_at=NOON, ended_at=NOON, last=LAST)


@pytest.mark.parametrize(
    ("changes", "seconds"),
    [
        ({}, 14 * HOUR),
        ({"state": BackupState.STOPPED}, 14 * HOUR),
        ({"state": BackupState.FAILED, "attempts": 1}, 60),
        ({"state": BackupState.FAILED, "attempts": 4}, 480),
        ({"started_at": NOON + 999 * HOUR}, 0),
    ],
)
def test_next_backup_follows_from_the_last_attempt(changes, seconds):
    assert due_at(Plan(), replace(DONE, **changes), None, NOON) == NOON + seconds


def test_weekly_backup_is_on_sunday():
    start = Plan(interval_seconds=7 * 24 * HOUR).next_start(NOON)
    assert datetime.fromtimestamp(start, UTC) == datetime(2027, 3, 7, 2, tzinfo=UTC)


@pytest.mark.parametrize("report", [DONE, Report(since=NOON), None])
def test_daily_backup_is_overdue_after_36_hours(report):
    order = Order(id="", at=NOON, is_stop=False)
    assert [is_overdue(Plan(), report, order, NOON + n * HOUR) for n in (35, 37)] == [False, True]
