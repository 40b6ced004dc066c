"""Nodes of different releases: changes that a peer does not understand wait, with a reason."""

import json
from dataclasses import replace
from datetime import timedelta

import pytest

from cluster import conf, selectors
from cluster import transport as cluster_transport
from cluster.core import announced_levels
from cluster.models import Node
from replication.core.events import EventKind, ReplicationEvent
from replication.log.core.batch_encoding import Batch, decode_batch, encode_batch, encode_results
from replication.log.core.batch_encoding import ItemResult as Result
from replication.log.receiving import copy_on_join
from replication.log.receiving.applier import Sender, apply_batch
from replication.log.sending import drain, lanes, link_breakers
from replication.log.status import failures
from replication.models import Delivery, Lane, PeerLink
from replication.models.register import Register
from replication.regions.connections import region_writes
from rs3gw.common import clock
from rs3gw.common.vector_clock import VectorClock
from tests.integration.cluster.peer_caller import PeerCaller

OTHER = 0x2200


class Peer:
    """A member that may refuse what it does not know."""

    def __init__(self):
        self.refuses = ""

    def request(self, client, method, path, *, body=b"", **_):
        answer = b"{}"
        if path == "/_cluster/events":
            code = "parked" if self.refuses else "applied"
            answer = encode_results(
                [
                    Result(actor=event.actor, seq=event.seq, code=code, reason=self.refuses)
                    for event in decode_batch(body).events
                ]
            )
        return cluster_transport.PeerResponse(200, {}, answer)


@pytest.fixture
def peer(region, bucket, monkeypatch):
    region.add("node-2", OTHER)
    lanes.ensure_lanes()
    made = Peer()
    monkeypatch.setattr(
        cluster_transport.PeerClient,
        "request",
        lambda client, *words, **more: made.request(client, *words, **more),
    )
    link_breakers.clear_cache()
    yield made
    link_breakers.clear_cache()


def send():
    """Let all lanes try now, as they do when their rest is over."""
    past = clock.utcnow() - timedelta(seconds=1)
    PeerLink.objects.update(probe_at=past, probed_at=None)
    Lane.objects.update(next_attempt_at=None)
    link_breakers.clear_cache()
    for pk in Lane.objects.values_list("pk", flat=True):
        drain.drain(pk)


def test_change_unknown_to_peer_is_resent_after_its_upgrade(peer):
    peer.refuses = "needs_upgrade: it knows no changes of kind 'x'"
    sent_at = clock.utcnow()
    send()
    (failure,) = failures.failures()
    assert (failure.cause, failure.state) == ("needs_upgrade", "retry")
    assert Delivery.objects.filter(next_attempt_at__gt=sent_at).exists()

    peer.refuses = ""
    lanes.wake_lanes("node-2")
    send()
    assert not failures.failures()


def test_register_of_unknown_scope_is_parked_as_needs_upgrade(region):
    event = ReplicationEvent(
        kind=EventKind.PUT_REGISTER, payload={"scope": "mood", "name": "n", "value": {}}
    ).stamped(actor=OTHER, seq=1, hlc=1 << 16, context=VectorClock())
    batch = Batch(sender_node="node-2", sender_region="us-east-1", cluster_id="c", events=(event,))

    (result,) = apply_batch(batch, Sender(node_id="node-2", region="us-east-1"))

    assert result.code == "parked" and result.reason.startswith("needs_upgrade: ")
    assert not Register.objects.filter(scope="mood").exists()


def test_page_of_unknown_entries_does_not_end_backfill(region):
    event = ReplicationEvent.create_bucket(bucket="b")
    page = Batch(
        sender_node="n", sender_region="r", cluster_id="c", events=(event,), through={0: 5}
    )
    unknown = encode_batch(page).replace(b"create_bucket", b"create_bubble")
    asked = []

    class Member:
        name = "there"

        def request(self, method, path, **_):
            asked.append(path)
            body = (
                unknown if len(asked) == 1 else encode_batch(replace(page, events=(), through={}))
            )
            return cluster_transport.PeerResponse(200, {}, body)

    assert copy_on_join.copy_entries(Member()) == 0
    assert asked == ["/_cluster/entries?after=0", "/_cluster/entries?after=5"]


def test_node_announces_its_level(region, settings):
    settings.ROOT_URLCONF = "rs3gw.peer_urls"
    caller = PeerCaller("node-2", settings.RS3GW_CLUSTER_SECRET)

    refused = caller.send("POST", "/_cluster/events", b"\x09\x00")

    assert json.loads(refused.content)["code"] == "MalformedBatch"
    for answer in (caller.send("GET", "/_cluster/ping"), refused):
        assert answer["X-Rs3gw-Level"] == "9"
    assert conf.configured_labels()["rs3gw.level"] == "9"


def test_node_that_is_too_old_does_not_become_a_member(region, settings):
    settings.ROOT_URLCONF = "rs3gw.peer_urls"
    caller = PeerCaller("node-9", settings.RS3GW_CLUSTER_SECRET, level=7)

    for path in ("join", "gossip", "heartbeat"):
        refused = caller.post(path, {})
        assert refused.status_code == 503
        assert "runs 0.5.0" in refused.json()["message"]
        assert "Install 0.6.0 on node-9 first" in refused.json()["message"]


@pytest.mark.parametrize(
    ("level", "row"),
    [(None, {"version": "0.2.0", "metadata": {}}), (7, {"metadata": {"rs3gw.level": "7"}})],
)
def test_member_that_is_too_old_may_only_keep_the_membership(region, settings, level, row):
    settings.ROOT_URLCONF = "rs3gw.peer_urls"
    region.add("node-2", OTHER)
    Node.objects.filter(node_id="node-2").update(**row)
    selectors.invalidate_cache()
    caller = PeerCaller("node-2", settings.RS3GW_CLUSTER_SECRET, level=level)
    path = "/_cluster/frontier"

    refused = caller.send("GET", path)

    assert refused.status_code == 503
    assert "Install 0.6.0 on node-2 first" in refused.json()["message"]
    assert caller.post("heartbeat", {}).status_code == 200
    assert "node-2" not in [node.node_id for node in selectors.routable()]
    # It has been upgraded, and gossip has not said so yet.
    upgraded = caller.headers("GET", path) | announced_levels.own_headers()
    assert caller.send("GET", path, headers=upgraded).status_code == 200


@pytest.mark.parametrize(
    ("level", "status"), [(None, 503), (7, 503), (8, 200), (9, 200), (10, 200)]
)
def test_region_may_send_changes_unless_it_is_too_old(region, settings, level, status):
    settings.ROOT_URLCONF = "rs3gw.peer_urls"
    region_writes.save_region(name="eu-west-1", endpoints=["127.0.0.2:9"], pairing_key="p" * 43)
    caller, path = PeerCaller("far-1", "p" * 43, level=level), "/_cluster/events"
    batch = encode_batch(Batch(sender_node="far-1", sender_region="eu-west-1", cluster_id="c"))
    headers = caller.headers("POST", path, batch, scope="pair:eu-west-1")

    assert caller.send("POST", path, batch, headers).status_code == status
