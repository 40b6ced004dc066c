"""Versions, delete markers, tags, locks and settings arrive at another node in any order.

A history is made through the front door; its events are then applied to an empty database in
random orders, and the rows must end as they were where the history was made.
"""

import random

import pytest
from django.conf import settings
from django.db import transaction

from replication.log import event_log
from replication.log.core.batch_encoding import Batch
from replication.log.receiving import copy_on_join
from replication.log.receiving.applier import Sender, apply_batch
from replication.log.sending.event_transport import bucket_records
from replication.log.writes import bucket_writes, object_writes
from replication.models import AppliedActor, ReplicationEventRecord
from replication.models.register import Register, RegisterRevision
from rs3gw.common import identity
from rs3gw.storage import clock_shards, listing, selectors
from rs3gw.storage.core.attribute_merging import LEGAL_HOLD, RETENTION, TAGGING, retention_value
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from rs3gw.storage.models import Bucket, ObjectVersion, VersionAttribute

UNTIL = "2040-01-01T00:00:00.000Z"


class Rolled(Exception):
    """Ends a transaction that must leave nothing."""


@pytest.fixture
def node(db):
    identity.ensure()
    clock_shards.init_clock()


def put(bucket, key, text, **headers):
    body = blobs.stage([text.encode()])
    entry = object_writes.put_object(
        bucket=bucket, key=key, body=body, headers=ObjectHeaders(**headers)
    )
    return entry.version_id


def fresh(bucket):
    return selectors.get_bucket(bucket.name)


def history():
    """Make a bucket that has seen everything that can happen to versions."""
    bucket = bucket_writes.create_bucket(name="photos")
    put(bucket, "old", "before versions")
    put(bucket, "gone", "before versions")
    object_writes.delete_object(bucket=bucket, key="gone")
    bucket_writes.put_bucket_setting(bucket=bucket, name="versioning", value="Enabled")
    bucket = fresh(bucket)
    first = put(bucket, "k", "one", tags={"a": "1"})
    second = put(bucket, "k", "two")
    put(bucket, "old", "with versions")
    object_writes.delete_object(bucket=bucket, key="k", version_id=second)
    object_writes.delete_object(bucket=bucket, key="k")
    object_writes.delete_object(bucket=bucket, key="old", version_id="null")
    for name, value in (
        (TAGGING, {"a": "2", "b": "3"}),
        (RETENTION, retention_value("GOVERNANCE", UNTIL, {})),
        (LEGAL_HOLD, {"hold": "ON"}),
        (LEGAL_HOLD, {"hold": "OFF"}),
    ):
        object_writes.set_attribute(
            bucket=bucket, key="k", version_id=first, name=name, value=lambda _, v=value: v
        )
    bucket_writes.put_bucket_setting(bucket=bucket, name="versioning", value="Suspended")
    bucket = fresh(bucket)
    put(bucket, "k", "null again")
    object_writes.delete_object(bucket=bucket, key="k")
    bucket_writes.put_bucket_setting(bucket=bucket, name="cors", value="<CORSConfiguration/>")


def state():
    bucket = Bucket.objects.get(name="photos")
    versions = ObjectVersion.objects.order_by("key", "version_id", "hlc").values_list(
        "key", "version_id", "state", "is_latest", "actor", "seq", "headers", "tags", "etag"
    )
    shown = listing.list_versions(bucket=bucket).entries
    return (
        bucket.versioning,
        bucket_writes.get_bucket_settings(bucket),
        list(versions),
        [(entry.key, entry.version_id, entry.is_latest) for entry in shown],
    )


def arrive(events, records, inline=()):
    batch = Batch(
        sender_node="other",
        sender_region=settings.RS3GW_REGION,
        cluster_id="test",
        events=tuple(events),
        inline_bodies=dict(inline),
        bucket_records=records,
    )
    return apply_batch(batch, Sender(node_id="other", region=settings.RS3GW_REGION))


def state_after(events, records, at_once=1):
    """Return what these events leave in an empty node; small bodies are there already."""
    models = (
        ObjectVersion,
        VersionAttribute,
        AppliedActor,
        RegisterRevision,
        Register,
        ReplicationEventRecord,
        Bucket,
    )
    try:
        with transaction.atomic():
            for model in models:
                model.objects.all().delete()
            for first in range(0, len(events), at_once):
                results = arrive(events[first : first + at_once], records)
                assert {result.code for result in results} <= {"applied", "superseded"}, results
            found = state()
            raise Rolled
    except Rolled:
        return found


def test_replica_matches_source_in_any_arrival_order(node):
    history()
    expected = state()
    assert expected[0] == "Suspended"
    assert [(key, version) for key, version, _ in expected[3]][0] == ("k", "null")
    logged = [
        entry.event
        for shard in range(clock_shards.shard_count())
        for entry in event_log.read_after(shard, 0, 1000)
    ]
    records = bucket_records({event.bucket_incarnation for event in logged})
    logged.sort(key=lambda event: (event.hlc, event.actor))
    assert state_after(logged, records) == expected
    for seed in range(20):
        random.Random(seed).shuffle(logged)
        for at_once in (1, 4, len(logged)):
            assert state_after(logged, records, at_once) == expected, (seed, at_once)


@pytest.mark.usefixtures("lasting_caches")
def test_new_objects_of_a_batch_are_written_together(node, django_assert_max_num_queries):
    bucket = bucket_writes.create_bucket(name="photos")
    for number in range(100):
        put(bucket, f"new/{number}", "text")
    logged = [
        entry.event
        for shard in range(clock_shards.shard_count())
        for entry in event_log.read_after(shard, 0, 1000)
        if entry.event.key
    ]
    records = bucket_records({str(bucket.incarnation)})
    inline = copy_on_join.inline_bodies_of(logged)
    ObjectVersion.objects.all().delete()
    with django_assert_max_num_queries(30):
        results = arrive(logged, records, inline)
    assert [result.code for result in results] == ["applied"] * 100
    assert {entry.key for entry in listing.list_versions(bucket=bucket).entries} == {
        f"new/{number}" for number in range(100)
    }


def test_joining_node_copies_versions_and_their_attributes(node):
    history()
    expected = state()
    snapshot, page = copy_on_join.control_snapshot(), copy_on_join.encode_page(0)
    try:
        with transaction.atomic():
            for model in (ObjectVersion, VersionAttribute, RegisterRevision, Register, Bucket):
                model.objects.all().delete()
            copy_on_join.merge_control_snapshot(snapshot)
            copy_on_join.merge_page(copy_on_join.decode_batch(page))
            assert state() == expected
            assert VersionAttribute.objects.count() == 3
            raise Rolled
    except Rolled:
        pass
