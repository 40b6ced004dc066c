"""A batch of events from a member that was evicted or has left is refused, and changes nothing."""

from inspect import unwrap
from types import SimpleNamespace

import pytest
from django.db import connection

from cluster import selectors as cluster_selectors
from cluster.models import Node
from replication.core.events import UNKEPT, EventKind, ReplicationEvent
from replication.log import peer_views, region_hooks
from replication.log.sending.event_transport import pack_batch
from replication.log.status import member_progress
from replication.models import AppliedActor
from replication.repair import eviction
from rs3gw.common import clock, hlc
from rs3gw.storage.models import ObjectVersion

PEER = 7 << 8


@pytest.fixture
def send_delete(region, bucket):
    """Return a function that lets node-2 send a delete, and returns the status of the answer."""
    region.add("node-2", PEER)

    def send(**payload):
        event = ReplicationEvent(
            kind=EventKind.DELETE_OBJECT,
            bucket=bucket.name,
            bucket_incarnation=str(bucket.incarnation),
            key="photo",
            version_id="null",
            payload=payload,
            actor=PEER,
            seq=1,
            hlc=hlc.pack(clock.now_ms()),
            origin_node="node-2",
            origin_region="us-east-1",
        )
        request = SimpleNamespace(
            method="POST",
            peer=SimpleNamespace(node_id="node-2", scope="cluster"),
            peer_body=pack_batch([event]).data,
            content_type="",
            META={},
        )
        return unwrap(peer_views.events)(request).status_code

    return send


def evict():
    eviction.evict_member("node-2", reason="", author="olga")


def leave():
    Node.objects.filter(node_id="node-2").update(state="left")
    cluster_selectors.invalidate_cache()


@pytest.mark.parametrize("end_membership", [evict, leave])
@pytest.mark.parametrize("payload", [{}, {UNKEPT: "eu-west-1"}])
def test_batch_of_former_member_is_refused(send_delete, monkeypatch, end_membership, payload):
    kept = []
    monkeypatch.setattr(region_hooks, "keep_deleted", kept.extend)
    end_membership()

    assert send_delete(**payload) == 421
    assert not kept
    assert not ObjectVersion.objects.exists()
    assert not AppliedActor.objects.filter(actor=PEER).exists()


def test_eviction_is_looked_up_only_in_the_transaction_of_the_batch(send_delete, monkeypatch):
    depth_outside, depths = len(connection.atomic_blocks), []
    monkeypatch.setattr(
        member_progress, "is_evicted", lambda _: depths.append(len(connection.atomic_blocks))
    )

    assert send_delete() == 200
    assert ObjectVersion.objects.count() == 1
    assert depths == [depth_outside + 1]
