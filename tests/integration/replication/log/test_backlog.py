"""The members' backlog is read once a second; the bucket's policy sets the backpressure."""

from inspect import unwrap
from types import SimpleNamespace

import pytest

from replication.log import peer_views
from replication.log.core.backpressure import Backlog
from replication.log.core.batch_encoding import Batch, encode_batch
from replication.log.errors import BacklogTooLong, ControlError
from replication.log.sending.worker_wakeup import WorkerNotifier
from replication.log.writes import bucket_writes, member_backlog
from replication.models import Lane
from rs3gw import common
from rs3gw.common import identity
from rs3gw.s3 import views
from rs3gw.s3.request import S3Request
from rs3gw.storage import clock_shards

pytestmark = pytest.mark.usefixtures("db")


def put_request(bucket):
    request = S3Request("PUT", "/photos/cat", "", {}, {})
    request.bucket = bucket
    return request


@pytest.fixture(autouse=True)
def no_worker_wakeups(monkeypatch):
    monkeypatch.setattr(WorkerNotifier, "notify", lambda *_, **__: None)


@pytest.fixture
def bucket(db):
    identity.ensure()
    clock_shards.init_clock()
    return bucket_writes.create_bucket(name="photos")


def set_backlog(monkeypatch, **fields):
    monkeypatch.setattr(member_backlog, "current", lambda: Backlog(**fields))


def test_backlog_is_that_of_slowest_member(bucket):
    for shard in range(clock_shards.shard_count()):
        Lane.objects.create(destination_kind="member", destination="node-2", shard=shard)
        Lane.objects.create(
            destination_kind="member", destination="node-3", shard=shard, cursor=10**6
        )
        Lane.objects.create(destination_kind="region", destination="west", shard=shard)
    found = member_backlog.read_backlog()
    assert found.events >= 1
    assert 0 <= found.age_seconds < 60
    Lane.objects.filter(destination="node-2").update(cursor=10**6)
    assert member_backlog.read_backlog() == Backlog()


@pytest.mark.usefixtures("lasting_caches")
def test_backlog_is_queried_at_most_once_a_second(django_assert_num_queries):
    member_backlog.current()
    with django_assert_num_queries(0):
        for _ in range(100):
            member_backlog.current()


def test_write_reports_lag_and_proceeds_by_default(bucket, monkeypatch):
    set_backlog(monkeypatch, age_seconds=3600.0, events=5)
    request = put_request(bucket)
    views.apply_backpressure(request, "PutObject")
    assert request.lag_seconds == "3600.0"
    assert "GetObject" not in views.WRITES


def test_backpressure_rejects_or_delays_writes_but_not_deletes(bucket, monkeypatch):
    set_backlog(monkeypatch, age_seconds=3600.0, events=5)
    bucket_writes.put_backpressure(bucket, {"policy": "reject"}, author="ann")
    bucket.refresh_from_db()
    with pytest.raises(BacklogTooLong):
        views.apply_backpressure(put_request(bucket), "PutObject")
    views.apply_backpressure(put_request(bucket), "DeleteObject")
    naps = []
    monkeypatch.setattr(common.clock, "sleep", naps.append)
    bucket_writes.put_backpressure(bucket, {"policy": "delay"}, author="ann")
    bucket.refresh_from_db()
    views.apply_backpressure(put_request(bucket), "PutObject")
    assert naps == [0.25]


def test_bucket_backpressure_is_unset_by_default_and_validated(bucket):
    assert bucket_writes.get_backpressure(bucket) == {}
    kept = bucket_writes.put_backpressure(
        bucket, {"policy": "delay", "hard_events": 5}, author="ann"
    )
    assert kept == bucket_writes.get_backpressure(bucket) == {"policy": "delay", "hard_events": 5}
    with pytest.raises(ControlError, match="none, delay or reject"):
        bucket_writes.put_backpressure(bucket, {"policy": "perhaps"}, author="ann")
    with pytest.raises(ControlError, match="must be an object"):
        bucket_writes.put_backpressure(bucket, ["reject"], author="ann")


@pytest.mark.usefixtures("bucket")
def test_excess_batches_get_429_and_slots_are_released(settings, monkeypatch):
    batch = Batch(sender_node="node-2", sender_region=settings.RS3GW_REGION, cluster_id="")
    peer = SimpleNamespace(actor=0, node_id="node-2", scope="cluster")
    request = SimpleNamespace(
        method="POST", peer=peer, peer_body=encode_batch(batch), content_type="", META={}
    )
    answers = []

    def send():
        answers.append(unwrap(peer_views.events)(request))

    # While each batch is applied, the next one comes.
    monkeypatch.setattr(peer_views.applier, "apply_batch", lambda *_, **__: send() or [])
    for _ in range(2):
        answers.clear()
        send()
        refused, *others = answers
        assert (refused.status_code, refused["Retry-After"]) == (429, "1")
        assert [answer.status_code for answer in others] == [200] * settings.RS3GW_APPLY_QUEUE_MAX
