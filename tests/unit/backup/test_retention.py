"""Which backups expire."""

import random
from datetime import UTC, datetime, timedelta

import pytest

from rs3gw.backup.core.backup_names import Series
from rs3gw.backup_status.core import retention
from rs3gw.backup_status.core.backup_plans import Plan
from rs3gw.backup_status.core.backup_states import Report, begun_at
from rs3gw.backup_status.core.retention import Losses, Promise, Rule

DAY = 86_400


def test_clock_that_is_behind_deletes_no_later_backup():
    assert not retention.expired({"a": 1, "b": 50, "c": 51}, Rule(keep=1), newest="a", now=1)


def test_name_with_an_impossible_date_is_no_backup():
    names = [f"a-1970{day}T000000Z-index-01.rs3gw-backup" for day in ("0102", "1399")]
    assert Series("a", "index", "01").of_all_lines(names) == names[:1]


@pytest.mark.parametrize(("now", "gone"), [(69, "c"), (70, "ca"), (80, "cba")])
def test_promise_keeps_only_earlier_backups_and_only_until_their_time(now, gone):
    made_at, promises = {"a": 0, "b": 10, "c": 16, "d": 17}, [Promise(at=15, age_seconds=70)]
    assert retention.expired(made_at, Rule(keep=1, promises=promises), newest="d", now=now) == list(
        gone
    )


@pytest.mark.parametrize("seed", range(5))
def test_no_run_of_changes_breaks_a_promise(seed):
    chance, given, kept = random.Random(seed), [], []
    for step in range(80):
        # The clocks of the nodes differ.
        at = step + chance.randint(-3, 3)
        given.append(Promise(at=at, age_seconds=1000 - 10 * step + chance.randrange(30)))
        kept = retention.with_promise(kept, given[-1], at)
    assert len(kept) <= retention.PROMISES_MAX
    for one in given:
        assert any(other.covers(one.at, one.at + one.age_seconds - 1) for other in kept)


@pytest.mark.parametrize("count", [1, 1000])
def test_backup_before_each_loss_is_spared_until_nothing_is_lost(count):
    first, losses = [str(number) for number in range(count)], Losses()
    for previous, lacking in {"a": first, "b": first, "c": [*first[1:], "another"]}.items():
        losses = retention.losses_after(losses, lacking, previous=previous)
    assert losses.spared == ["a", "c"] and len(losses.bodies) == 1
    assert retention.losses_after(losses, [], previous="d") == Losses()


def test_first_backup_of_each_day_week_and_month_stays_also_after_a_change():
    made_at, start = {}, datetime(2027, 1, 1, tzinfo=UTC)
    for moment in (start + timedelta(hours=12 * step) for step in range(200)):
        name, now = f"{moment:%m-%d %H}", moment.timestamp()
        made_at[name], rule = now, Rule(keep=1, periods=(3, 2, 3))
        for old in retention.expired(made_at, rule, newest=name, now=now):
            del made_at[old]
    days = ["02-01", "03-01", "03-29", "04-01", "04-05", "04-08", "04-09", "04-10"]
    assert list(made_at) == [*(f"{day} 00" for day in days), "04-10 12"]

    former = Promise(at=now, age_seconds=0, periods=rule.periods)
    promises = retention.with_promise([former], Promise(at=now + 1, age_seconds=60), now + 1)
    assert not retention.expired(
        made_at, Rule(keep=1, promises=promises), newest=name, now=now + 99
    )


def kept_after(days, rule, kept=()):
    """Make a backup on each of these days since 1970; return the days of those that stay."""
    made_at = {day: day * DAY for day in kept}
    for day in days:
        made_at[day] = day * DAY
        for old in retention.expired(made_at, rule, newest=day, now=day * DAY):
            del made_at[old]
    return set(made_at)


@pytest.mark.parametrize("jump", [40, 730, -730])
def test_weeks_with_a_wrong_clock_release_nothing(jump):
    rule = Rule(keep=2, periods=(7, 4, 12))
    before = kept_after(range(1000, 1500), rule)
    during = kept_after(range(1500 + jump, 1520 + jump), rule, before)
    assert during >= before
    assert kept_after([1520], rule, during) >= kept_after([1520], rule, before)


def test_backups_from_before_a_real_pause_expire_a_month_later():
    assert kept_after([1, 2, *range(700, 731)], Rule(keep=2)) == {729, 730}


def test_time_of_promises_follows_no_jump_and_catches_up_after_a_pause():
    report = Report(since=0, started_at=100 * DAY)

    def steady_day(day):
        nonlocal report
        report = begun_at(Plan(), report, day * DAY)
        return report.steady_time / DAY

    assert list(map(steady_day, [101, 830, 830, 1, 104])) == [101, 103, 103, 103, 104]
    assert list(map(steady_day, [108, 109, 110, 111])) == [106, 108, 110, 111]
    assert list(map(steady_day, range(900, 932)))[-2:] == [173, 931]
