"""Which backups expire."""

import random
from datetime import UTC, datetime, timedelta

import pytest

from rs3gw.backup.core.backup_names import Series
from rs3gw.backup_status.core import retention
from rs3gw.backup_status.core.retention import Losses, Promise


def test_newest_backup_stays_although_others_have_later_dates():
    assert retention.expired({"a": 1, "b": 50, "c": 51}, newest="a", keep=2, now=1) == ["b"]


def test_name_with_an_impossible_date_is_no_backup():
    names = [f"a-1970{day}T000000Z-index-01.rs3gw-backup" for day in ("0102", "1399")]
    assert Series("a", "index", "01").times_of(names) == {names[0]: 86_400}


@pytest.mark.parametrize(("now", "gone"), [(69, "c"), (70, "ca"), (80, "cba")])
def test_promise_keeps_only_earlier_backups_and_only_until_their_time(now, gone):
    made_at, promises = {"a": 0, "b": 10, "c": 16, "d": 17}, [Promise(at=15, age_seconds=70)]
    assert retention.expired(made_at, newest="d", keep=1, now=now, promises=promises) == list(gone)


@pytest.mark.parametrize("seed", range(5))
def test_no_run_of_changes_breaks_a_promise(seed):
    chance, given, kept = random.Random(seed), [], []
    for step in range(80):
        # The clocks of the nodes differ.
        at = step + chance.randint(-3, 3)
        given.append(Promise(at=at, age_seconds=1000 - 10 * step + chance.randrange(30)))
        kept = retention.with_promise(kept, given[-1])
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
        made_at[name], rule = now, Promise(at=now, age_seconds=0, periods=(3, 2, 3))
        for old in retention.expired(made_at, newest=name, keep=1, now=now, promises=[rule]):
            del made_at[old]
    days = ["02-01", "03-01", "03-29", "04-01", "04-05", "04-08", "04-09", "04-10"]
    assert list(made_at) == [*(f"{day} 00" for day in days), "04-10 12"]

    promises = retention.with_promise([rule], Promise(at=now + 1, age_seconds=60))
    assert not retention.expired(made_at, newest=name, keep=1, now=now + 99, promises=promises)
