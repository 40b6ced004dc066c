"""Lifecycle rules carried out on the database of one node."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
from django.conf import settings

from cluster import conf as cluster_conf
from cluster import selectors as cluster_selectors
from replication.log.errors import WriteRefused
from replication.log.writes import bucket_consistency, bucket_writes, object_writes
from rs3gw.common import clock
from rs3gw.s3 import tasks
from rs3gw.s3.lifecycle import due_keys, expiry_run, version_groups
from rs3gw.s3.lifecycle.core.expiry_decisions import (
    LifecycleFilter,
    LifecycleRule,
    NoncurrentExpiration,
    Transition,
)
from rs3gw.s3.lifecycle.expiry_run import Checkpoint
from rs3gw.s3.lifecycle.version_groups import group_by_key
from rs3gw.storage import clock_shards, listing, multipart_parts
from rs3gw.storage.core.objects import Entry, ObjectHeaders
from rs3gw.storage.errors import StorageBusy
from rs3gw.storage.models import MultipartUpload
from tests.integration.s3.lifecycle.ruled_buckets import (
    ABORTS,
    EXPIRES,
    TIDIES,
    keys,
    make,
    put,
    versions,
    walk,
)


@pytest.fixture(autouse=True)
def _node(db):
    clock_shards.init_clock()
    yield
    expiry_run._checkpoint_path().unlink(missing_ok=True)


def test_objects_expire_when_they_are_due_and_not_before():
    bucket = make("photos", EXPIRES)
    other = make("other")
    for held in (bucket, other):
        put(held, "a")
    assert walk(days=0.5) == Checkpoint()
    assert keys(bucket) == ["a"]
    walk(days=1.5)
    assert keys(bucket) == []
    assert keys(other) == ["a"]


@pytest.mark.parametrize(
    ("name", "value", "left"), [("tagging", '{"team": "a"}', []), ("versioning", "Enabled", ["a"])]
)
def test_only_a_setting_that_decides_about_deletes_stops_a_run(name, value, left):
    bucket = make("photos", EXPIRES)
    put(bucket, "a")

    def change_meanwhile():
        bucket_writes.put_bucket_setting(bucket=bucket, name=name, value=value)
        return False

    walk(is_late=change_meanwhile)
    assert keys(bucket) == left


def test_run_with_a_delete_that_may_succeed_later_does_not_count_as_done(monkeypatch):
    def refuse(*_):
        raise StorageBusy

    bucket = make("photos", EXPIRES)
    put(bucket, "a")
    later = clock.utcnow() + timedelta(days=3)
    monkeypatch.setattr(clock, "utcnow", lambda: later)
    with monkeypatch.context() as patch:
        patch.setattr(object_writes, "delete_objects", refuse)
        assert not expiry_run.run()
    assert expiry_run.run()
    assert keys(bucket) == []


def test_lifecycle_run_is_idempotent():
    bucket = make("photos", EXPIRES, versioning="Enabled")
    put(bucket, "a")
    walk()
    after = versions(bucket)
    assert [is_marker for _, _, is_marker in after] == [True, False]
    walk()
    assert versions(bucket) == after


def test_noncurrent_versions_expire_before_their_delete_marker():
    bucket = make("photos", TIDIES, versioning="Enabled")
    for _ in range(3):
        put(bucket, "a")
    object_writes.delete_object(bucket=bucket, key="a")
    put(bucket, "b")
    walk(days=0.5)
    assert len(versions(bucket)) == 5
    walk()
    assert [(key, is_marker) for key, _, is_marker in versions(bucket)] == [
        ("a", True),
        ("b", False),
    ]
    walk()
    assert [key for key, _, _ in versions(bucket)] == ["b"]


def test_locked_versions_do_not_expire():
    bucket = make("photos", TIDIES, versioning="Enabled")
    until = "2999-01-01T00:00:00.000Z"
    held = put(bucket, "a", lock={"hold": "ON"}).version_id
    retained = put(bucket, "a", lock={"mode": "GOVERNANCE", "until": until}).version_id
    put(bucket, "a")
    current = put(bucket, "a").version_id
    walk()
    assert [version_id for _, version_id, _ in versions(bucket)] == [current, retained, held]


def test_lifecycle_run_stops_when_it_is_late_and_next_run_resumes(monkeypatch):
    monkeypatch.setattr(due_keys, "PAGE_KEYS", 2)
    first, second = make("bucket-1", EXPIRES), make("bucket-2", EXPIRES)
    for bucket in (first, second):
        for key in ("a", "b", "c"):
            put(bucket, key)
    position = walk(is_late=lambda: "a" not in keys(first))
    assert position.bucket == "bucket-1"
    assert keys(first) == ["c"]
    position = walk(position, is_late=lambda: "a" not in keys(second))
    assert position.bucket == "bucket-2"
    assert (keys(first), keys(second)) == ([], ["c"])
    assert walk(position) == Checkpoint()
    assert keys(second) == []


def test_lifecycle_run_stops_at_its_deadline():
    bucket = make("photos", EXPIRES)
    put(bucket, "a")
    assert walk(is_late=lambda: True) == Checkpoint("photos")
    assert keys(bucket) == ["a"]


def test_lifecycle_deletes_nothing_while_writes_are_refused(monkeypatch):
    bucket = make("photos", EXPIRES)
    put(bucket, "a")

    def refuse(_bucket):
        raise WriteRefused

    monkeypatch.setattr(bucket_consistency, "preflight", refuse)
    assert walk() == Checkpoint("photos")
    assert keys(bucket) == ["a"]


def test_concurrently_overwritten_object_does_not_expire(monkeypatch):
    bucket = make("photos", EXPIRES)
    put(bucket, "a")
    renewed = []
    monkeypatch.setattr(bucket_consistency, "preflight", lambda _: renewed.append(put(bucket, "a")))
    walk()
    assert [entry.seq for entry in listing.list_keys(bucket=bucket).entries] == [renewed[0].seq]


def upload(bucket, key):
    return multipart_parts.create_upload(
        bucket=bucket, new=multipart_parts.NewUpload(key=key, headers=ObjectHeaders())
    )


def test_every_node_aborts_its_own_old_uploads():
    bucket = make("photos", ABORTS, EXPIRES)
    put(bucket, "a")
    upload(bucket, "u")
    walk(days=0.5, is_acting=False)
    assert MultipartUpload.objects.count() == 1
    walk(is_acting=False)
    assert MultipartUpload.objects.count() == 0
    assert keys(bucket) == ["a"]


@pytest.mark.parametrize(
    ("reachable", "is_acting"), [(["node-1", "node-2"], True), (["node-0", "node-1"], False),
                                 (["node-2"], False), ([], False)]
)  # fmt: skip
def test_first_reachable_member_runs_lifecycle(monkeypatch, reachable, is_acting):
    class Member:
        def __init__(self, node_id):
            self.node_id = node_id

    monkeypatch.setattr(cluster_conf, "is_enabled", lambda: True)
    monkeypatch.setattr(cluster_selectors, "self_info", lambda: Member("node-1"))
    monkeypatch.setattr(cluster_selectors, "routable", lambda: [Member(n) for n in reachable])
    assert expiry_run.is_lifecycle_leader() == is_acting


def test_standalone_node_runs_lifecycle():
    assert expiry_run.is_lifecycle_leader()


def test_lifecycle_task_saves_and_resumes_checkpoint(monkeypatch):
    monkeypatch.setattr(settings, "RS3GW_LIFECYCLE_DAY_SECONDS", 0)
    monkeypatch.setattr(settings, "RS3GW_LIFECYCLE_RUN_MAX_SECONDS", -1.0)
    bucket = make("photos", EXPIRES)
    put(bucket, "a")
    tasks.expire_objects()
    assert expiry_run._load_checkpoint() == Checkpoint("photos")
    assert keys(bucket) == ["a"]
    monkeypatch.setattr(settings, "RS3GW_LIFECYCLE_RUN_MAX_SECONDS", 60.0)
    tasks.expire_objects()
    assert expiry_run._load_checkpoint() == Checkpoint()
    assert keys(bucket) == []


def test_corrupt_checkpoint_restarts_scan():
    expiry_run._checkpoint_path().write_text('{"bucket": "pho')
    assert expiry_run._load_checkpoint() == Checkpoint()


START = datetime(2026, 1, 1, tzinfo=UTC)


def entry(key, number, *, is_latest):
    return Entry(
        bucket_id=1,
        key=key,
        version_id=str(number),
        actor=1,
        seq=number,
        hlc=number,
        is_latest=is_latest,
        last_modified=START + timedelta(seconds=number),
    )


def test_noncurrent_versions_report_transitioned_storage_class(monkeypatch):
    monkeypatch.setattr(settings, "RS3GW_LIFECYCLE_DAY_SECONDS", 1e-9)
    step = Transition(storage_class="GLACIER", days=1, newer_versions=1)
    rule = LifecycleRule(rule_id="t", filter=LifecycleFilter(), noncurrent_transitions=(step,))
    bucket = make("photos", rule, versioning="Enabled")
    for _ in range(3):
        put(bucket, "a")
    found = listing.list_versions(bucket=bucket).entries
    shown = version_groups.with_storage_classes(bucket, found)
    classes = [entry.headers.storage_class for entry in shown]
    assert classes == ["STANDARD", "STANDARD", "GLACIER"]
    assert version_groups.with_storage_classes(make("other", EXPIRES), found) is found


def test_versions_are_batched_by_key_and_count():
    entries = [
        entry("a", 9, is_latest=True),
        *(entry("b", number, is_latest=number == 5) for number in (5, 4, 3, 2, 1)),
        entry("c", 8, is_latest=False),
    ]
    parts = list(group_by_key(iter(entries), now=START, versions_max=2))
    assert [
        (
            "".join(found.version_id for found in part.facts),
            part.newer_noncurrent,
            part.is_first,
            part.is_last,
        )
        for part in parts
    ] == [
        ("9", 0, True, True),
        ("54", 0, True, False),
        ("32", 1, False, False),
        ("1", 3, False, True),
        ("8", 0, True, True),
    ]
    replaced = [
        found.became_noncurrent_at and found.became_noncurrent_at.second
        for part in parts
        for found in part.facts
    ]
    assert replaced == [None, None, 5, 4, 3, 2, None]


def test_version_is_not_noncurrent_since_an_expiry_that_it_has_beaten():
    def version(day, **more):
        written = datetime(2020, 1, day, tzinfo=UTC)
        return Entry(
            bucket_id=1,
            key="k",
            actor=day,
            seq=1,
            last_modified=written,
            is_latest=day == 9,
            **more,
        )

    expiry = version(2, is_delete_marker=True, headers=ObjectHeaders(cause="expiry"))
    [group] = group_by_key(iter([version(9), expiry, version(1)]), now=clock.utcnow())
    assert group.facts[-1].became_noncurrent_at.day == 9


@pytest.mark.parametrize("null_at", [None, 2, 3])
@pytest.mark.parametrize("deleted_at", [2, 3, 4])
def test_newer_noncurrent_versions_stay_when_a_client_deletes_one_before_the_commit(
    monkeypatch, deleted_at, null_at
):
    keeps = replace(TIDIES, noncurrent_expiration=NoncurrentExpiration(newer_versions=2))
    bucket, written = make("photos", keeps), []
    for number in range(5):
        state = "Suspended" if number == null_at else "Enabled"
        bucket_writes.put_bucket_setting(bucket=bucket, name="versioning", value=state)
        written.append(put(bucket, "a").version_id)
    delete_objects = object_writes.delete_objects

    def delete_after_client(*arguments):
        object_writes.delete_object(bucket=bucket, key="a", version_id=written.pop(deleted_at))
        delete_objects(*arguments)

    monkeypatch.setattr(object_writes, "delete_objects", delete_after_client)
    walk()
    assert [one[1] for one in reversed(versions(bucket))] == written[1:]
