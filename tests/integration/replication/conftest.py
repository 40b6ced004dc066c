"""A node with members that are rows only, and changes as they would arrive from them."""

import pytest

from cluster import selectors
from cluster.models import Node
from replication.core.events import EventKind, ReplicationEvent
from replication.log.core.batch_encoding import Batch
from replication.log.receiving.applier import Sender, apply_batch
from replication.log.sending.event_transport import bucket_records
from replication.log.sending.worker_wakeup import WorkerNotifier
from replication.log.writes import bucket_writes, object_writes
from replication.models import MemberFrontier
from rs3gw.common import clock, hlc, identity, process_state
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage import clock_shards
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from rs3gw.storage.models import ClockShard


class Region:
    """This node, and members that exist as rows."""

    def __init__(self):
        self.own = identity.load()
        self.told = {}

    def add(self, node_id, actor, **fields):
        values = {
            "region": "us-east-1",
            "address": "127.0.0.2:9",
            "state": "active",
            "is_member": True,
            "incarnation": 3,
            "actor": actor,
            "last_seen": clock.utcnow(),
            "state_changed_at": clock.utcnow(),
        }
        row = Node.objects.create(node_id=node_id, **{**values, **fields})
        selectors.invalidate_cache()
        return row

    def say(self, node_id, frontiers=None, settled=None):
        """Let a member have said how far it is; by default it has all that this node has."""
        row = Node.objects.get(node_id=node_id)
        own = dict(ClockShard.objects.values_list("actor", "seq"))
        MemberFrontier.objects.update_or_create(
            node_id=node_id,
            actor=row.actor,
            defaults={
                "incarnation": row.incarnation,
                "frontiers": {row.actor: 0, **(own if frontiers is None else frontiers)},
                "settled": {row.actor: 0, **(settled or {})},
                "told_at": clock.utcnow(),
            },
        )

    def put(self, bucket, key, text="x"):
        body = blobs.stage([text.encode()])
        return object_writes.put_object(bucket=bucket, key=key, body=body, headers=ObjectHeaders())

    def delete(self, bucket, key):
        object_writes.delete_object(bucket=bucket, key=key)

    def arrive(self, bucket, key, actor, seq, *, context=None, is_delete=False, ms=None):
        """Let a change of a member arrive."""
        event = ReplicationEvent(
            kind=EventKind.DELETE_OBJECT if is_delete else EventKind.PUT_OBJECT,
            bucket=bucket.name,
            key=key,
            bucket_incarnation=str(bucket.incarnation),
            origin_node="node-2",
            origin_region="us-east-1",
            version_id="null",
            payload={} if is_delete else {"etag": "e", "size": 0},
        )
        stamp = hlc.pack(clock.now_ms() if ms is None else ms)
        event = event.stamped(actor=actor, seq=seq, hlc=stamp, context=VectorClock(context or {}))
        batch = Batch(
            sender_node="node-2",
            sender_region="us-east-1",
            cluster_id="c",
            events=(event,),
            bucket_records=bucket_records({str(bucket.incarnation)}),
        )
        (result,) = apply_batch(batch, Sender(node_id="node-2", region="us-east-1"))
        return result.code


@pytest.fixture
def region(db, settings, monkeypatch):
    settings.RS3GW_CLUSTER_ENABLED = True
    settings.RS3GW_CLUSTER_SEED_NODES = []
    settings.RS3GW_EVENT_RETENTION_SECONDS = 0
    settings.RS3GW_TOMBSTONE_MIN_AGE_SECONDS = 0
    monkeypatch.setattr(WorkerNotifier, "notify", lambda *_, **__: None)
    identity.ensure()
    clock_shards.init_clock()
    process_state.reset()
    made = Region()
    made.add(made.own.node_id, made.own.actor, is_self=True)
    return made


@pytest.fixture
def bucket(region):
    return bucket_writes.create_bucket(name="photos")
