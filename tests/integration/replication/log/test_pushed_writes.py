"""What a member answers to a pushed write, and what the writer's lanes make of it."""

import hashlib

import pytest

from replication.core.events import EventKind, ReplicationEvent
from replication.log import event_log
from replication.log.core.batch_encoding import Batch
from replication.log.receiving.applier import Sender, apply_batch
from replication.log.sending import lanes
from replication.models import Lane
from rs3gw.common import clock, hlc
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage.models import ClockShard

PEER = 512
BODIES = [hashlib.sha256(data).hexdigest() for data in (b"a" * 50_000, b"b" * 50_000)]


def push(bucket, *, are_placed=False):
    """Apply two objects and a delete; return their codes and the reported frontiers."""
    events = [
        ReplicationEvent(
            kind=EventKind.PUT_OBJECT if name else EventKind.DELETE_OBJECT,
            bucket=bucket.name,
            key=f"key-{seq}",
            bucket_incarnation=str(bucket.incarnation),
            origin_node="node-2",
            origin_region="us-east-1",
            version_id="null",
            body_sha256=name,
            body_size_bytes=50_000 if name else 0,
            payload={"etag": "e", "size": 50_000} if name else {},
        ).stamped(actor=PEER, seq=seq, hlc=hlc.pack(clock.now_ms()), context=VectorClock())
        for seq, name in enumerate([*BODIES, ""], 1)
    ]
    batch = Batch(
        sender_node="node-2",
        sender_region="us-east-1",
        cluster_id="c",
        events=tuple(events),
        are_placed=are_placed,
    )
    frontiers, sender = {}, Sender(node_id="node-2", region="us-east-1")
    results = apply_batch(batch, sender, on_frontiers=frontiers.update)
    return [result.code for result in results], frontiers


def test_holder_confirms_an_entry_whose_body_was_placed_on_others(bucket):
    assert push(bucket, are_placed=True) == (["applied"] * 3, {PEER: 3})


def test_holder_confirms_no_entry_without_its_body_but_takes_deletes(bucket):
    assert push(bucket) == (["need_body", "need_body", "applied"], {PEER: 0})


@pytest.fixture
def lane(region, bucket):
    """A lane to a member, with the creation of the bucket still to send."""
    region.add("node-2", PEER)
    for _ in range(2):
        lanes.ensure_lanes()
    return Lane.objects.get(pk=lanes.due_lane_ids()[0])


def test_sweep_leaves_young_events_to_their_writers(lane, monkeypatch):
    assert lanes.due_lane_ids(head_start_seconds=600) == []
    later_ms = clock.now_ms() + 601_000
    monkeypatch.setattr(clock, "now_ms", lambda: later_ms)
    assert lane.pk in lanes.due_lane_ids(head_start_seconds=600)


@pytest.mark.parametrize("disk", [PEER, 2 * PEER])
def test_progress_counts_only_for_the_disk_that_reported_it(lane, disk):
    frontiers = dict(ClockShard.objects.values_list("actor", "seq"))
    lanes.confirm_frontiers("node-2", frontiers, peer_actor=disk)

    lane.refresh_from_db()
    assert lane.cursor == (event_log.last_position(lane.shard) if disk == PEER else 0)
