"""An event that hits a full database is retried; an invalid event is parked."""

import pytest
from django.db import OperationalError

from replication.core.events import EventKind, ReplicationEvent
from replication.log.core.batch_encoding import Batch
from replication.log.receiving import applier
from rs3gw.common import identity
from rs3gw.storage import clock_shards


@pytest.fixture
def node(db):
    identity.ensure()
    clock_shards.init_clock()


@pytest.mark.parametrize(
    ("error", "code"),
    [(OperationalError("database or disk is full"), "retry"), (ValueError("nonsense"), "parked")],
    ids=["no room", "nonsense"],
)
def test_apply_error_maps_to_retry_or_parked(node, monkeypatch, error, code):
    def fail(*_):
        raise error

    monkeypatch.setitem(applier._HANDLERS, EventKind.PUT_BUCKET_POLICY, fail)
    event = ReplicationEvent(kind=EventKind.PUT_BUCKET_POLICY, bucket="b", actor=5 << 8, seq=1)
    sender = applier.Sender(node_id="node-2", region="us-east-1")
    batch = Batch(
        sender_node="node-2", sender_region="us-east-1", cluster_id="a-cluster", events=(event,)
    )
    results = applier.apply_batch(batch, sender)
    assert [result.code for result in results] == [code]
