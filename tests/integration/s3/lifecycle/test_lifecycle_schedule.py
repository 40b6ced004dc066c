"""Lifecycle runs read only the keys that are due or have changed, and miss none."""

import random
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace
from datetime import timedelta
from threading import Event
from types import SimpleNamespace

import pytest
from django.db import OperationalError, connection, transaction

from replication.log.writes import bucket_writes, object_writes
from replication.regions.expiry.expiry_waits import ExpiryWaits
from rs3gw.common import clock, database, hlc, process_state, table_locks
from rs3gw.s3 import tasks
from rs3gw.s3.lifecycle import due_keys, key_triggers, schedule_updates
from rs3gw.s3.lifecycle.core.expiry_decisions import (
    Expiration,
    LifecycleFilter,
    NoncurrentExpiration,
)
from rs3gw.s3.lifecycle.version_groups import lifecycle_rules, scan_version_groups
from rs3gw.s3.models import ChangedKey, DueKey, LifecycleAction, LifecycleSchedule
from rs3gw.storage import clock_shards, commit, listing, rows, selectors
from rs3gw.storage.core.attribute_merging import LEGAL_HOLD, TAGGING
from rs3gw.storage.core.version_at_time import History
from rs3gw.storage.models import ObjectVersion
from rs3gw.storage.versions import merge_replica
from tests.helpers import large_data
from tests.integration.s3.lifecycle.ruled_buckets import (
    EXPIRES,
    TIDIES,
    keys,
    make,
    put,
    set_rules,
    versions,
    walk,
)

PATIENT = replace(EXPIRES, expiration=Expiration(days=1000))
BY_TAG = replace(EXPIRES, rule_id="tag", filter=LifecycleFilter(tags=(("old", "yes"),)))


@pytest.fixture(autouse=True)
def _node(db, settings):
    settings.RS3GW_LIFECYCLE_DAY_SECONDS = 10
    clock_shards.init_clock()


@pytest.fixture
def read_keys(monkeypatch):
    """The key of each index entry that is read."""
    found, to_entry = [], rows.to_entry
    monkeypatch.setattr(rows, "to_entry", lambda row: found.append(row[2]) or to_entry(row))
    return found


def change(bucket, entry, name, value):
    object_writes.set_attribute(
        bucket=bucket, key=entry.key, version_id=entry.version_id, name=name, value=lambda _: value
    )


def due(bucket, days):
    now = clock.utcnow() + timedelta(seconds=10 * days)
    pages = due_keys.pages(bucket, LifecycleAction.EXPIRE, now, due_keys.Position())
    return sorted(one.key for page in pages for one in page)


def test_run_reads_only_keys_that_are_due_or_have_changed(read_keys):
    bucket = make("photos", PATIENT, BY_TAG)
    put(bucket, "resting")
    put(bucket, "due", tags={"old": "yes"})
    walk(days=0)
    put(bucket, "changed")
    read_keys.clear()
    walk()
    assert set(read_keys) == {"changed", "due"}
    walk()
    assert list(DueKey.objects.order_by("key").values_list("key", flat=True)) == keys(bucket)


def test_node_that_takes_over_reads_only_what_is_due(read_keys):
    bucket = make("photos", PATIENT, BY_TAG)
    put(bucket, "resting")
    put(bucket, "due", tags={"old": "yes"})
    walk(is_acting=False)
    read_keys.clear()
    walk()
    assert set(read_keys) == {"due"}
    assert keys(bucket) == ["resting"]


def test_old_object_that_arrives_late_expires_at_the_next_run():
    bucket = make("photos", PATIENT)
    new = put(bucket, "new")
    walk()
    old = replace(new, key="late", row_id=None, actor=7, hlc=new.hlc - hlc.pack(86_400_000))
    commit.run(lambda: merge_replica(old))
    assert keys(bucket) == ["late", "new"]
    walk()
    assert keys(bucket) == ["new"]


def test_changed_tags_decide():
    bucket = make("photos", BY_TAG)
    gains, loses = put(bucket, "gains"), put(bucket, "loses", tags={"old": "yes"})
    walk(days=0)
    change(bucket, gains, TAGGING, {"old": "yes"})
    change(bucket, loses, TAGGING, {})
    walk()
    assert keys(bucket) == ["loses"]


def test_locked_versions_are_not_due_until_their_locks_end():
    bucket = make("photos", TIDIES, versioning="Enabled")
    until = f"{clock.utcnow() + timedelta(seconds=1000):%FT%T}.000Z"
    held = put(bucket, "held", lock={"hold": "ON"})
    put(bucket, "retained", lock={"mode": "COMPLIANCE", "until": until})
    put(bucket, "held")
    put(bucket, "retained")
    walk()
    assert due(bucket, 50) == []
    walk(days=101)
    assert [one[0] for one in versions(bucket)] == ["held", "held", "retained"]
    change(bucket, held, LEGAL_HOLD, {"hold": "OFF"})
    walk()
    assert len(versions(bucket)) == 2


def test_version_is_not_due_while_the_history_needs_it():
    bucket = make("photos", TIDIES, versioning="Enabled")
    bucket_writes.put_bucket_setting(bucket=bucket, name="history", value=History(100).to_text())
    put(bucket, "a")
    put(bucket, "a")
    walk()
    assert (due(bucket, 50), due(bucket, 100.1)) == ([], ["a"])
    bucket_writes.put_bucket_setting(bucket=bucket, name="history", value=History(10).to_text())
    walk()
    assert due(bucket, 50) == ["a"]


def test_wrong_schedule_deletes_nothing_early():
    bucket = make("photos", PATIENT)
    put(bucket, "a")
    walk()
    assert DueKey.objects.update(due_ms=0)
    walk()
    assert keys(bucket) == ["a"]


def test_pass_continues_after_a_restart_and_reads_each_key_once(
    monkeypatch, admin_client, read_keys
):
    monkeypatch.setattr(listing, "PAGE_ROWS", 2)
    bucket = make("photos", EXPIRES)
    large_data.add_objects(bucket, "abcde")
    assert not schedule_updates.update(10, seconds_max=0)
    assert "Lifecycle rules are reading photos" in admin_client.get("/admin/").text
    process_state.reset()
    assert schedule_updates.update(10, seconds_max=600)
    set_rules(bucket, replace(EXPIRES, rule_id="renamed", abort_days=3))
    assert schedule_updates.update(10, seconds_max=600)
    assert (read_keys, due_keys.unfinished_passes()) == (list("abcde"), {})


def test_rules_that_change_during_a_pass_apply_to_all_keys(monkeypatch, read_keys):
    monkeypatch.setattr(listing, "PAGE_ROWS", 2)
    bucket = make("photos", PATIENT)
    large_data.add_objects(bucket, "abcde")
    schedule_updates.update(10, seconds_max=0)
    set_rules(bucket, EXPIRES)
    schedule_updates.update(10, seconds_max=600)
    assert (read_keys, due(bucket, 2)) == (list("abcdeab"), list("abcde"))
    assert DueKey.objects.count() == 5


def test_write_while_a_rule_was_removed_for_a_moment_expires():
    bucket = make("photos", EXPIRES)
    walk()
    put(set_rules(bucket), "a")
    tasks.schedule_lifecycle()
    set_rules(bucket, EXPIRES)
    walk()
    assert keys(bucket) == []


def test_bucket_that_is_made_again_without_rules_has_no_schedule():
    bucket = make("photos", EXPIRES)
    put(bucket, "a")
    walk()
    bucket_writes.delete_bucket(bucket=bucket)
    bucket = bucket_writes.create_bucket(name="photos")
    put(bucket, "a")
    walk()
    put(bucket, "b")
    assert keys(bucket) == ["a", "b"]
    assert not any(model.objects.exists() for model in (ChangedKey, DueKey, LifecycleSchedule))


def test_write_while_a_trigger_was_missing_expires():
    bucket = make("photos", EXPIRES)
    walk()
    table = "" if connection.vendor == "sqlite" else "ON storage_objectversion"
    database.execute(f"DROP TRIGGER storage_objectversion_due_insert {table}", ())
    put(bucket, "a")
    key_triggers.install()
    walk()
    assert keys(bucket) == []


def test_changes_beyond_the_limit_are_dropped_and_their_keys_still_expire(monkeypatch, read_keys):
    monkeypatch.setattr(schedule_updates, "CHANGES_MAX", 1)
    early, late = make("early", EXPIRES), make("late", EXPIRES)
    walk()
    put(early, "a")
    put(early, "b")
    put(late, "c")
    tasks.schedule_lifecycle()
    assert (read_keys, ChangedKey.objects.count()) == (["c"], 0)
    walk()
    assert keys(early) == keys(late) == []


def test_damaged_row_holds_up_only_its_own_key():
    bucket = make("photos", EXPIRES)
    for key in "abc":
        put(bucket, key)
    live = ObjectVersion.objects.filter(state="live")
    live.filter(key="b").update(size_bytes=5)
    walk()
    assert [one.key for one in live.all()] == ["b"]
    live.update(size_bytes=4)
    walk()
    assert keys(bucket) == []


def test_key_with_several_pages_of_versions_is_read_only_after_a_change(read_keys):
    keeps = replace(TIDIES, noncurrent_expiration=NoncurrentExpiration(newer_versions=2100))
    bucket = make("photos", keeps, BY_TAG, versioning="Enabled")
    written = large_data.add_versions(bucket, "many", 2101)
    put(bucket, "next", tags={"old": "yes"})
    walk()
    read_keys.clear()
    walk()
    assert "many" not in read_keys
    put(bucket, "many")
    walk()
    assert [bool(selectors.find_version(bucket, "many", one)) for one in written[:2]] == [
        False,
        True,
    ]
    assert keys(bucket) == ["many"]


def test_deletes_share_their_commits(monkeypatch):
    bucket = make("photos", EXPIRES)
    large_data.add_objects(bucket, map(str, range(200)))
    walk(is_acting=False)
    commits, run = [], commit.run
    monkeypatch.setattr(clock, "monotonic", lambda: 0.0)
    monkeypatch.setattr(commit, "run", lambda change: commits.append(change) or run(change))
    walk()
    assert (keys(bucket), len(commits)) == ([], 2 * clock_shards.shard_count())


def test_batch_is_decided_again_after_changes_of_other_nodes_have_arrived(monkeypatch):
    keeps = replace(TIDIES, noncurrent_expiration=NoncurrentExpiration(newer_versions=2))
    bucket = make("photos", keeps, versioning="Enabled")
    large_data.add_versions(bucket, "a", 103)
    written = large_data.add_versions(bucket, "b", 4)

    def catch_up(*_):
        if len(versions(bucket)) == 7:
            object_writes.delete_object(bucket=bucket, key="b", version_id=written.pop(2))

    monkeypatch.setattr(ExpiryWaits, "is_up_to_date", lambda *_: False)
    monkeypatch.setattr(ExpiryWaits, "catch_up", catch_up)
    walk()
    assert [one[1] for one in versions(bucket)[3:]] == written[::-1]


def test_lock_timeout_for_new_rules_delays_only_their_bucket(monkeypatch):
    def time_out():
        raise OperationalError("lock timeout")

    old = make("old", EXPIRES)
    walk()
    new = make("new", EXPIRES)
    put(old, "a")
    put(new, "a")
    with monkeypatch.context() as patch:
        patch.setattr(key_triggers, "wait_for_writers", time_out)
        walk()
        assert not schedule_updates.update(10, seconds_max=600)
    assert (keys(old), keys(new)) == ([], ["a"])
    walk()
    assert keys(new) == []


def random_step(rng, bucket):
    key, stored = rng.choice(["a/1", "a/2", "b"]), list(listing.all_versions(bucket))
    entry, tags = rng.choice([*stored, None]), {"old": rng.choice(["yes", "no"])}
    keeps_two = replace(TIDIES, noncurrent_expiration=NoncurrentExpiration(newer_versions=2))
    rules = [BY_TAG, TIDIES, PATIENT, keeps_two, replace(EXPIRES, filter=None, prefix="a/")]
    match rng.randrange(12):
        case 0:
            set_rules(bucket, *rng.sample(rules, 2))
        case 1:
            state = rng.choice(["Enabled", "Suspended"])
            bucket_writes.put_bucket_setting(bucket=bucket, name="versioning", value=state)
        case 2:
            object_writes.delete_object(bucket=bucket, key=key)
        case 3 if entry:
            object_writes.delete_object(bucket=bucket, key=entry.key, version_id=entry.version_id)
        case 4 if entry and not entry.is_delete_marker:
            change(bucket, entry, TAGGING, tags)
        case 5 if entry and not entry.is_delete_marker:
            change(bucket, entry, LEGAL_HOLD, {"hold": rng.choice(["ON", "OFF"])})
        case 6 if entry:
            rival = replace(entry, actor=rng.getrandbits(40), hlc=entry.hlc + rng.choice([-9, 9]))
            commit.run(lambda: merge_replica(rival))
        case 7:
            walk(days=500)
        case _:
            put(bucket, key, tags=tags)


@pytest.mark.parametrize("seed", range(4))
def test_schedule_names_exactly_the_keys_that_a_full_scan_finds(seed):
    rng, bucket = random.Random(seed), make("photos", BY_TAG, TIDIES)
    for _ in range(100):
        random_step(rng, bucket)
        bucket = selectors.get_bucket("photos")
        schedule_updates.update(10, seconds_max=600)
        for days in (500, 2000):
            now, rules = clock.utcnow() + timedelta(seconds=10 * days), lifecycle_rules(bucket)
            groups = scan_version_groups(bucket, rules, now)
            assert due(bucket, days) == [one.key for one in groups if one.deletions(rules, now, 10)]


@pytest.mark.django_db(transaction=True)
def test_first_schedule_lets_writes_pass_while_it_waits_for_a_long_one(monkeypatch):
    bucket, has_written, may_commit = make("photos", EXPIRES), Event(), Event()

    def write_slowly():
        with closing(connection), transaction.atomic():
            put(bucket, "slow")
            has_written.set()
            # On SQLite, the long write itself holds up all others.
            assert connection.vendor == "sqlite" or may_commit.wait(60)

    def note_change():
        with closing(connection):
            ChangedKey.objects.create(bucket_id=bucket.pk, key="quick")
        may_commit.set()

    with ThreadPoolExecutor(2) as pool, monkeypatch.context() as patch:
        slow = pool.submit(write_slowly)
        assert has_written.wait(60)

        def pause(_):
            pool.submit(note_change).result(60)
            slow.result(60)

        patch.setattr(table_locks, "clock", SimpleNamespace(sleep=pause))
        assert schedule_updates.update(10, seconds_max=600)
    assert due(bucket, 100) == ["slow"]
