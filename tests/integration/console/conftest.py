"""A node with an operator, and a log of any size."""

from datetime import timedelta

import pytest
from django.contrib.auth import get_user_model
from django.test import Client

from cluster import selectors as cluster
from replication.log.sending.worker_wakeup import Doorbell
from replication.log.writes import bucket_writes, object_writes
from replication.models import (
    Delivery,
    DeliveryState,
    Lane,
    ReplicationEventRecord,
)
from replication.regions.connections import region_writes
from rs3gw.common import clock, identity
from rs3gw.people import services as people
from rs3gw.storage import blobs, clock_shards
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.models import Bucket

PASSWORD = "open sesame 42"


@pytest.fixture(autouse=True)
def _nobody_drains(monkeypatch):
    """There is no worker to wake, and the waking thread would hold a connection."""
    monkeypatch.setattr(Doorbell, "ring", lambda *_, **__: None)


@pytest.fixture
def node(db):
    identity.ensure()
    clock_shards.init_clock()
    cluster.forget()
    yield identity.load()
    cluster.forget()


@pytest.fixture
def operator(node):
    return get_user_model().objects.create_superuser("olga", password=PASSWORD)


@pytest.fixture
def api(operator):
    """A REST client authenticated as the operator."""
    _, token = people.make_token(operator)
    return Client(headers={"Authorization": f"Token {token}"})


@pytest.fixture
def console(client, operator):
    client.force_login(operator)
    return client


@pytest.fixture
def bucket(node):
    return bucket_writes.create_bucket(name="photos", owner="root")


@pytest.fixture
def region(node):
    return region_writes.save_region(
        name="eu-west-1", endpoints=["127.0.0.5:9"], pairing_key="p" * 40, author="olga"
    )


@pytest.fixture
def lane(node):
    return Lane.objects.create(destination_kind="member", destination="node-2", shard=0)


@pytest.fixture
def make_events(node):
    def make(count, *, key="a/{}", age_seconds=0, start=1000):
        now = clock.utcnow() - timedelta(seconds=age_seconds)
        photos = Bucket.objects.filter(name="photos").first()
        events = ReplicationEventRecord.objects.bulk_create(
            ReplicationEventRecord(
                shard=0,
                position=start + index,
                actor=77,
                seq=start + index,
                hlc=clock.now_ms() << 16,
                event_id=f"event-{start + index}",
                kind="put_object",
                origin_node="node-1",
                origin_region="us-east-1",
                bucket="photos",
                bucket_incarnation=str(photos.incarnation) if photos else "",
                key=key.format(index),
                body_size_bytes=1024,
                created_at=now,
            )
            for index in range(count)
        )
        # SQLite 3.34 does not return the ids of new rows.
        stored = ReplicationEventRecord.objects.filter(event_id__in=[e.event_id for e in events])
        return list(stored.order_by("position"))

    return make


@pytest.fixture
def park(lane):
    def make(events, reason="node-2 refused: AccessDenied", state=DeliveryState.PARKED):
        Delivery.objects.bulk_create(
            Delivery(
                lane=lane,
                event=event,
                state=state,
                reason=reason,
                attempts=9,
                created_at=clock.utcnow(),
            )
            for event in events
        )
        return list(Delivery.objects.filter(lane=lane, event__in=events).order_by("pk"))

    return make


@pytest.fixture
def put_object(node):
    def put(bucket, key, data=b"hello"):
        return object_writes.put_object(
            bucket=bucket, key=key, body=blobs.stage([data]), headers=ObjectHeaders()
        )

    return put
