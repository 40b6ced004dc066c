"""A region turns to another member when the one that it sends to leaves or refuses it."""

import json

import pytest

from cluster import transport
from cluster.core.node import Lifecycle
from cluster.services import leaving, member_table
from replication.log.core.batch_encoding import Batch, encode_batch
from replication.log.receiving import applier
from replication.log.sending import event_transport
from replication.regions.connections import region_writes
from tests.helpers.answers import peers_answer
from tests.integration.cluster.peer_caller import PeerCaller

KEY, PING, EVENTS = "p" * 43, "/_cluster/ping", "/_cluster/events"
BATCH = encode_batch(Batch(sender_node="far-1", sender_region="eu-west-1", cluster_id="c"))
FIRST, SECOND = "127.0.0.2:9", "127.0.0.3:9"
DESTINATION = event_transport.Destination(name="eu-west-1", addresses=(FIRST, SECOND))


@pytest.fixture
def send(region, settings):
    settings.ROOT_URLCONF = "rs3gw.peer_urls"
    region_writes.save_region(name="eu-west-1", endpoints=["127.0.0.2:9"], pairing_key=KEY)
    region.add("node-2", 0x2200)
    member_table.update_own_state(Lifecycle.LEAVING, is_member=True, reason="asked to leave")
    caller = PeerCaller("far-1", KEY)
    return lambda *request: caller.send(*request, caller.headers(*request, scope="pair:eu-west-1"))


def test_node_refuses_other_regions_only_at_the_end_of_its_leave(send, settings):
    offer = "POST", "/_cluster/blobs/wanted", b'{"bodies": []}'
    requests = [("GET", PING, b""), ("POST", EVENTS, BATCH), offer]
    assert [send(*one).status_code for one in requests] == [200] * 3

    leaving.refuse_writes()

    assert [send(*one).json()["code"] for one in requests] == ["NodeLeaves"] * 3
    assert PeerCaller("node-2", settings.RS3GW_CLUSTER_SECRET).send("GET", PING).status_code == 200


def test_batch_that_outlasts_the_leave_is_not_confirmed(send, monkeypatch):
    monkeypatch.setattr(applier, "apply_batch", lambda *_, **__: leaving.refuse_writes() or [])

    assert send("POST", EVENTS, BATCH).status_code == 503


def refusing(status, code):
    def refuse(_):
        body = json.dumps({"code": code, "message": "No."}).encode()
        raise transport.PeerRefused(FIRST, status, body)

    return refuse


@pytest.mark.parametrize(
    ("status", "code"), [(503, "NodeLeaves"), (503, "NodeUnconfirmed"), (401, "NotAPeer")]
)
def test_sender_skips_a_node_that_takes_nothing(region, monkeypatch, status, code):
    peers_answer(monkeypatch, PING, refusing(status, code), address=FIRST)
    peers_answer(monkeypatch, PING, lambda _: {"node_id": "far-2"}, address=SECOND)

    assert event_transport.reachable_client(DESTINATION).address == SECOND


def test_refused_signature_is_reported_although_a_later_node_is_down(region, monkeypatch):
    def be_down(_):
        raise transport.PeerUnreachable("The node does not answer.")

    peers_answer(monkeypatch, PING, refusing(401, "NotAPeer"), address=FIRST)
    peers_answer(monkeypatch, PING, be_down, address=SECOND)

    with pytest.raises(transport.PeerRefused) as refusal:
        event_transport.reachable_client(DESTINATION)
    assert refusal.value.peer_code == "NotAPeer"


def test_node_that_has_not_heard_of_a_pairing_refuses_the_signature(region, settings):
    settings.ROOT_URLCONF = "rs3gw.peer_urls"
    caller, request = PeerCaller("far-1", KEY), ("GET", PING, b"")

    answer = caller.send(*request, caller.headers(*request, scope="pair:eu-west-1"))

    assert (answer.status_code, answer.json()["code"]) == (401, "NotAPeer")
