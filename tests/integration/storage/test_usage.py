"""The usage of buckets is kept with each write, and a recount fills and checks it."""

import random
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
from django.db import connection
from django.db.models import F

from rs3gw.common import cache, clock, database, process_state
from rs3gw.storage import commit, live_usage, tasks, usage, usage_recount
from rs3gw.storage.core.quotas import Amount
from rs3gw.storage.core.usage_tally import Contents
from rs3gw.storage.live_usage import LiveUsage
from rs3gw.storage.models import (
    Bucket,
    BucketUsage,
    ObjectVersion,
    UsageChange,
    UsageState,
    UsageSum,
)
from rs3gw.storage.usage_triggers import SPAN_ROWS
from tests.helpers.large_data import add_buckets, add_objects, add_small_objects, add_versions


def measure():
    """Run without the limit on a turn, which a busy machine may reach."""
    usage.measure(seconds_max=60)


def listed(bucket):
    return Contents(*BucketUsage.objects.values_list(*Contents._fields).get(bucket=bucket))


def counted(bucket):
    found = ObjectVersion.objects.filter(bucket=bucket).exclude(state="tombstone")
    live = [one for one in found if one.state == "live"]
    return sum(one.is_latest for one in live), len(found), sum(one.size_bytes for one in live)


def held(account="root"):
    return LiveUsage("account", account).read()


def drop_triggers():
    table = "" if connection.vendor == "sqlite" else " ON storage_objectversion"
    connection.check_constraints()
    with connection.cursor() as cursor:
        for event in ("insert", "delete", "update"):
            cursor.execute(f"DROP TRIGGER storage_objectversion_usage_{event}{table}")


def upgrade(ids_apart=SPAN_ROWS, **old_count):
    """Leave only the figures that the previous release had, with each row in a span of its own."""
    measure()
    drop_triggers()
    for model in (UsageChange, UsageSum, UsageState):
        model.objects.all().delete()
    ObjectVersion.objects.update(id=F("id") * ids_apart)
    BucketUsage.objects.update(**old_count)
    connection.check_constraints()
    usage_recount.install_triggers()


def check_after(**period):
    UsageState.objects.update(turn_at=F("turn_at") - timedelta(**period))
    process_state.reset()
    return usage_recount.check()


@pytest.fixture(autouse=True)
def long_turns(monkeypatch):
    monkeypatch.setattr(usage_recount, "TURN_SECONDS", 60)


def test_usage_is_exact_before_and_after_the_worker_runs(bucket, put):
    put("a")
    put("a", b"longer")
    add_versions(bucket, "b", 3, deleted=2)
    assert usage.of_bucket(bucket)[:3] == (2, 4, 6)
    assert usage.tombstone_count() == 2
    measure()
    assert usage.tombstone_count() == 2
    assert usage.of_bucket(bucket)[:3] == listed(bucket)[:3] == (2, 4, 6)
    others = [one.pk for one in add_buckets(["one", "two"])]
    put("c")
    assert usage.versions_and_bytes([bucket.pk, *others]) == (5, 10)


def test_worker_commits_nothing_without_changes(bucket, put, monkeypatch):
    put("a")
    measure()
    monkeypatch.setattr(commit, "run", pytest.fail)
    tasks.measure_buckets.run()
    assert tasks.check_usage.run().idle_seconds > 80_000


def test_covered_null_version_counts_only_in_a_bucket_with_versions(bucket, put):
    put("a")
    ObjectVersion.objects.update(is_latest=False)
    assert usage.of_bucket(bucket)[:3] == (0, 0, 0)
    add_versions(bucket, "a", 1)
    assert usage.of_bucket(bucket)[:3] == (1, 2, 4)


def test_account_follows_buckets_that_change_their_owner_or_are_deleted(bucket, put):
    [other] = add_buckets(["other"], owner="alice")
    alice = LiveUsage("account", "alice")
    put("a")
    measure()
    put("b", b"1", into=other)
    assert (held(), alice.read()) == (Amount(1, 4), Amount(1, 1))
    Bucket.objects.update(owner="alice")
    assert (held(), alice.read()) == (Amount(), Amount(2, 5))
    other.delete()
    add_buckets(["other"], owner="alice")
    assert alice.read() == Amount(1, 4)
    measure()
    assert alice.read() == Amount(1, 4)


def test_figures_of_the_previous_release_hold_until_the_rows_are_counted(bucket, put, settings):
    for key in "abc":
        put(key)
    ObjectVersion.objects.filter(key="a").update(origin_region="far", hlc=1)
    ObjectVersion.objects.filter(key="b").update(origin_region=settings.RS3GW_REGION)
    upgrade()
    assert not usage.is_exact()
    ObjectVersion.objects.filter(key="c").delete()
    for _ in range(10):
        assert held() == Amount(2, 8)
        usage.measure(seconds_max=0)
        assert listed(bucket) == Contents(2, 2, 8, 1, "far")
    assert usage.is_exact()


@pytest.mark.parametrize("ids_apart", [1, SPAN_ROWS])
@pytest.mark.parametrize("was_counted", [True, False])
def test_rows_after_the_previous_releases_count_are_added_first(
    bucket, put, ids_apart, was_counted
):
    first, *_ = (put(key).row_id for key in "abcd")
    old_count = Contents()._asdict() | {"measured_at": None}
    if was_counted:
        old_count = Contents(1, 1, 4)._asdict() | {"counted_to_id": first * ids_apart}
    upgrade(ids_apart, **old_count)
    ObjectVersion.objects.filter(key="c").delete()
    for _ in range(10):
        usage.measure(seconds_max=0)
        assert held() == Amount(3, 12)
    assert usage.is_exact()


def test_account_follows_an_owner_that_another_machine_has_changed(bucket, put, monkeypatch):
    put("a")
    measure()
    monkeypatch.setattr(live_usage, "TOTAL_SECONDS_MAX", 0)
    monkeypatch.setattr(cache, "version", lambda: b"")
    alice = LiveUsage("account", "alice")
    assert alice.read() == Amount()
    Bucket.objects.update(owner="alice")
    assert alice.read() == Amount(1, 4)


@pytest.mark.parametrize("seed", range(3))
def test_changes_and_restarts_during_the_first_count_are_counted_once(bucket, put, seed):
    chance, buckets = random.Random(seed), [bucket, *add_buckets(["other"])]
    add_small_objects(bucket, map(str, range(20)))
    measure()
    BucketUsage.objects.update(object_count=7, size_bytes=999)
    upgrade()
    for number in range(60):
        put(f"new-{chance.randrange(5)}", b"x" * number)
        old = ObjectVersion.objects.filter(key=str(chance.randrange(40)))
        old.delete() if number % 3 == 0 else old.update(bucket=chance.choice(buckets))
        process_state.reset()
        usage.measure(seconds_max=0)
    assert usage.is_exact()
    assert [listed(one)[:3] for one in buckets] == list(map(counted, buckets))


@pytest.mark.parametrize("spans", [{"span": -1}, {"span__gte": 0}, {}])
@pytest.mark.parametrize("text", ['[["", 1, 9, 9, 0]]', "damaged"])
def test_check_corrects_wrong_sums(bucket, put, spans, text):
    put("a")
    measure()
    UsageSum.objects.filter(**spans).update(tally=text)
    put("b")
    check_after(days=1)
    assert usage.of_bucket(bucket)[:3] == (2, 2, 8)


def test_check_keeps_to_its_budget_and_goes_on_after_a_restart(bucket, settings, caplog):
    settings.RS3GW_USAGE_CHECK_ROWS_PER_DAY = 1000
    add_objects(bucket, "abcd")
    upgrade()
    measure()
    ObjectVersion.objects.update(size_bytes=1)
    UsageChange.objects.all().delete()
    sizes = []
    # The last wait ends with a clock that was set back.
    for hours in (1, 24, 1, -100):
        assert 0 < check_after(hours=hours) <= 86_400
        sizes.append(listed(bucket).size_bytes)
    assert sizes == [0, 2, 2, 4]
    assert "corrected the usage of the bucket photos" in caplog.text


def test_deleting_a_row_with_a_damaged_size_leaves_the_right_usage(bucket, put):
    put("a")
    put("b")
    measure()
    damaged = ObjectVersion.objects.filter(key="a")
    damaged.update(size_bytes=2**40)
    UsageChange.objects.all().delete()
    damaged.delete()
    measure()
    assert listed(bucket)[:3] == (1, 1, 4)


def test_check_brings_back_lost_triggers(bucket, put):
    measure()
    drop_triggers()
    put("a")
    connection.check_constraints()
    check_after(days=1)
    put("b")
    measure()
    assert held() == Amount(2, 8)


@pytest.mark.django_db(transaction=True)
def test_writers_beside_the_worker_and_the_check_need_no_correction(bucket, put, caplog):
    def repeat(work):
        for number in range(40):
            work(number)
            database.release_connections()
        connection.close()

    def check(_):
        commit.run(lambda: UsageState.objects.update(turn_at=clock.utcnow() - timedelta(days=2)))
        usage_recount.check()

    writers = [lambda number: put(str(number % 7), b"x" * number)] * 3
    with ThreadPoolExecutor(5) as pool:
        list(pool.map(repeat, [*writers, lambda _: measure(), check]))
    assert usage.of_bucket(bucket)[:3] == counted(bucket)
    assert "corrected" not in caplog.text
