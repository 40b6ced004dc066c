"""A write whose body is gone everywhere is accepted if a newer change has superseded it.

Its sender was cut off for longer than it keeps bodies that nothing needs, or its clock jumped.
"""

import hashlib

import pytest

from replication.core.events import EventKind
from replication.log import event_log
from replication.log.core.batch_encoding import Batch
from replication.log.receiving.applier import Sender, apply_batch
from replication.log.sending.event_transport import bucket_records
from replication.log.writes import bucket_writes
from replication.models import AppliedActor, ReplicationEventRecord
from rs3gw.storage import clock_shards
from rs3gw.storage.models import Bucket, InlineBody, ObjectVersion

pytestmark = pytest.mark.usefixtures("one_shard")


@pytest.fixture
def change(region, bucket):
    """Return a function that makes a change here and returns its event."""
    seen = set()

    def make(function, *args):
        function(bucket, *args)
        (event,) = (
            entry.event
            for shard in range(clock_shards.shard_count())
            for entry in event_log.read_after(shard, 0, 100)
            if entry.event.kind != EventKind.CREATE_BUCKET and entry.event.seq not in seen
        )
        seen.add(event.seq)
        return event

    return make


@pytest.fixture
def records(bucket):
    """What a node that has never heard of the bucket is told about it."""
    return bucket_records({str(bucket.incarnation)})


def arrive(event, records, *, text=""):
    """Let a change arrive from a member, with its body or without."""
    bodies = {hashlib.sha256(text.encode()).hexdigest(): text.encode()} if text else {}
    batch = Batch(
        sender_node="node-2",
        sender_region="us-east-1",
        cluster_id="c",
        events=(event,),
        inline_bodies=bodies,
        bucket_records=records,
    )
    (result,) = apply_batch(batch, Sender(node_id="node-2", region="us-east-1"))
    return result.code


def become_another_node():
    """Forget everything that the changes left here, and their bodies."""
    for model in (ObjectVersion, InlineBody, AppliedActor, ReplicationEventRecord, Bucket):
        model.objects.all().delete()


def test_overwritten_put_is_acknowledged_without_its_body(region, change, records):
    first, second = change(region.put, "k", "one"), change(region.put, "k", "two")
    become_another_node()
    assert arrive(first, records) == "need_body"
    assert arrive(second, records, text="two") == "applied"
    assert arrive(first, records) == "superseded"
    assert arrive(first, records) == "duplicate"


def test_put_of_since_deleted_object_is_acknowledged_without_its_body(region, change, records):
    written, deleted = change(region.put, "k", "one"), change(region.delete, "k")
    become_another_node()
    assert arrive(deleted, records) == "applied"
    assert arrive(written, records) == "superseded"


def test_put_to_deleted_bucket_is_acknowledged_without_its_body(region, bucket, change, records):
    written, _ = change(region.put, "k", "one"), change(region.delete, "k")
    gone = change(lambda bucket: bucket_writes.delete_bucket(bucket=bucket))
    become_another_node()
    assert arrive(gone, records) == "applied"
    assert arrive(written, records) == "stale_bucket"


def test_receiver_requests_body_of_put_concurrent_with_local_version(
    region, bucket, change, records
):
    written = change(region.put, "k", "one")
    for model in (ObjectVersion, InlineBody):
        model.objects.all().delete()
    assert region.arrive(bucket, "k", actor=7 << 8, seq=1) == "applied"
    assert arrive(written, records) == "need_body"
