"""A batch of a member leaves the same rows as its events one by one."""

from dataclasses import replace

import pytest
from django.conf import settings
from django.db import transaction

from replication.core.events import EventKind, ReplicationEvent
from replication.log.core.batch_encoding import Batch
from replication.log.receiving import applier
from replication.log.writes import bucket_writes, object_writes
from replication.models import AppliedActor
from rs3gw.common import clock, hlc, identity
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage import clock_shards
from rs3gw.storage.core.attribute_merging import TAGGING
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from rs3gw.storage.models import ObjectVersion, VersionAttribute

ACTOR, THIRD_ACTOR = 5 << 8, 6 << 8


def apply(*events):
    region = settings.RS3GW_REGION
    batch = Batch(sender_node="east-2", sender_region=region, cluster_id="", events=events)
    return applier.apply_batch(batch, applier.Sender(node_id="east-2", region=region))


def stored_after(batches):
    with transaction.atomic():
        results = [result for events in batches for result in apply(*events)]
        versions = ObjectVersion.objects.values_list("key", "actor", "seq", "state", "is_latest")
        frontier = AppliedActor.objects.get(actor=ACTOR).frontier
        found = results, sorted(versions), VersionAttribute.objects.count(), frontier
        transaction.set_rollback(True)
    return found


@pytest.mark.parametrize("transaction_events_max", [3, 100])
def test_batch_of_deletes_equals_single_deletes(db, monkeypatch, transaction_events_max):
    monkeypatch.setattr(applier, "TRANSACTION_EVENTS_MAX", transaction_events_max)
    identity.ensure()
    clock_shards.init_clock()
    bucket, seen = bucket_writes.create_bucket(name="photos"), {}
    for key in ("plain", "tagged", "twice", "in conflict", "unseen"):
        entry = object_writes.put_object(
            bucket=bucket, key=key, body=blobs.stage([b"x"]), headers=ObjectHeaders()
        )
        seen[key] = VectorClock({} if key == "unseen" else {entry.actor: entry.seq})
    object_writes.set_attribute(
        bucket=bucket, key="tagged", version_id=None, name=TAGGING, value=lambda _: {"a": "b"}
    )
    deletes = [
        ReplicationEvent(
            kind=EventKind.DELETE_OBJECT,
            bucket=bucket.name,
            bucket_incarnation=str(bucket.incarnation),
            key=key,
            version_id="null",
            actor=ACTOR,
            seq=seq,
            hlc=hlc.pack(clock.now_ms() + 100) + seq,
            context=seen.get(key, VectorClock()),
            origin_node="east-2",
            origin_region=settings.RS3GW_REGION,
        )
        for seq, key in enumerate(["twice", "twice", "new", *seen], start=1)
    ]
    apply(replace(deletes[0], key="in conflict", actor=THIRD_ACTOR, context=VectorClock()))

    together = stored_after([deletes])

    assert together == stored_after([[event] for event in deletes])
    assert {result.code for result in together[0]} == {"applied"}
    assert [row[3] for row in together[1] if row[0] == "plain"] == ["tombstone"]
