"""A removed node is fenced by its writer id and rejoins with a new one."""

import json

import pytest

from cluster import selectors
from cluster.core.node import Lifecycle, NodeState
from cluster.core.removed_nodes import Removal
from cluster.models import Node, NodeTransition, RemovedNode
from cluster.peer import views
from cluster.services import joining, leaving, member_table, removal
from cluster.services.errors import ClusterConflict
from rs3gw.common import identity
from tests.integration.cluster.network import deliver
from tests.integration.cluster.peer_caller import PeerCaller
from tests.unit.cluster.nodes import record


def _removal(actor=None, epoch=4, node_id="node-1"):
    actor = identity.load().actor if actor is None else actor
    return Removal(
        node_id=node_id, actor=actor, epoch=epoch, removed_by="ann on node-2", at_ms=1_000
    )


_ALWAYS = {
    "rs3gw.size",
    "rs3gw.disks",
    "rs3gw.drives",
    "rs3gw.level",
    "rs3gw.settings",
    "rs3gw.commit",
}


def own_labels(metadata):
    """Return what a node says of itself beside what it always tells."""
    return {name: text for name, text in metadata.items() if name not in _ALWAYS}


def _write_next_identity(old):
    identity.write(identity.Identity(node_id="node-1", actor=old.actor + 256))


def _refusal(removal):
    return json.dumps({"code": "removed", "message": "gone", "removal": removal.to_json()}).encode()


@pytest.fixture
def removed(seeded, ticker, hooks):
    """A region from which node-2 was removed while it was away; return it and node-3."""
    two, three = seeded("node-2", "node-3")
    Node.objects.filter(node_id="node-2").update(actor=512)
    hooks.declared_sections = lambda: [removal.SECTION]
    two.is_down = True
    ticker.run(20)
    three.received.clear()
    leaving.remove("node-2", removed_by="ann")
    return two, three


def test_removal_increments_epoch_and_notifies_peers(removed):
    _, three = removed

    (row,) = RemovedNode.objects.all()
    assert (row.node_id, row.actor, row.epoch, row.removed_by) == (
        "node-2",
        512,
        1,
        "ann on node-1",
    )
    assert selectors.snapshot().removals.epoch == 1
    told = [data["sections"]["removals"] for name, data in three.received if name == "gossip"]
    assert [entry["node_id"] for entry in told[0]] == ["node-2"]
    assert NodeTransition.objects.first().reason == "removed by ann on node-1, epoch 1"


@pytest.mark.parametrize("path", ["heartbeat", "gossip", "join", "leave"])
def test_removed_writer_id_is_refused(removed, settings, path):
    caller = PeerCaller("node-2", settings.RS3GW_CLUSTER_SECRET)
    body = b"{}"
    url = f"/_cluster/{path}"

    answer = caller.send("POST", url, body, caller.headers("POST", url, body, actor=512))

    assert answer.status_code == 421
    assert answer.json()["code"] == "removed"
    assert answer.json()["removal"]["epoch"] == 1
    assert "rs3gw join" in answer.json()["message"]


def test_removed_legacy_node_without_writer_id_is_refused(removed, settings):
    caller = PeerCaller("node-2", settings.RS3GW_CLUSTER_SECRET)

    assert caller.send("GET", "/_cluster/ping").status_code == 421


def test_removed_node_may_rejoin_with_new_writer_id(removed, settings):
    caller = PeerCaller("node-2", settings.RS3GW_CLUSTER_SECRET)
    back = record("node-2", 9, lifecycle=Lifecycle.STARTING, is_member=False, actor=768)
    body = json.dumps({"record": back.to_json()}).encode()
    headers = caller.headers("POST", "/_cluster/join", body, actor=768)

    answer = caller.send("POST", "/_cluster/join", body, headers)

    assert answer.status_code == 200
    assert selectors.read_fresh_snapshot().rows["node-2"].state == Lifecycle.STARTING


def test_node_leaves_when_notified_of_its_removal(seeded, ticker, state_of):
    (two,) = seeded("node-2")

    removal.handle_removed_response(_refusal(_removal()))

    assert member_table.own_row().state == Lifecycle.LEFT
    assert "was removed from the cluster by ann on node-2" in selectors.write_refusal_reason()
    assert NodeTransition.objects.first().reason == "was removed by ann on node-2, epoch 4"
    two.received.clear()
    ticker.run(6)
    assert two.received == []


def test_node_leaves_when_gossip_reports_its_removal(seeded):
    seeded("node-2")

    removal.SECTION.receive("node-2", [_removal().to_json()])

    assert member_table.own_row().state == Lifecycle.LEFT


def test_removal_response_for_another_node_or_writer_id_is_ignored(seeded):
    seeded("node-2")

    removal.handle_removed_response(_refusal(_removal(actor=512)))
    removal.handle_removed_response(b"421 Misdirected Request")
    removal.handle_removed_response(_refusal(_removal(node_id="node-7")))

    assert member_table.own_row().state == Lifecycle.ACTIVE
    assert selectors.write_refusal_reason() == ""


def test_restart_does_not_bring_a_removed_node_back(seeded, ticker):
    seeded("node-2")
    removal.handle_removed_response(_refusal(_removal()))

    joining.start()
    ticker.run(3)

    assert member_table.own_row().state == Lifecycle.LEFT


def test_removed_node_joins_with_a_new_writer_id(seeded, ticker, hooks, state_of):
    (two,) = seeded("node-2")
    old = identity.load()
    removal.handle_removed_response(_refusal(_removal()))
    with pytest.raises(ClusterConflict, match="writer id"):
        joining.join()
    hooks.renew_writer_id = lambda: _write_next_identity(old)

    joining.join()
    ticker.run(2)

    assert state_of() is NodeState.ACTIVE
    assert selectors.write_refusal_reason() == ""
    assert two.table.get("node-1").facts.actor == old.actor + 256


def test_removed_node_rejoins_automatically_if_configured(seeded, ticker, hooks, settings):
    seeded("node-2")
    settings.RS3GW_REJOIN_REMOVED = True
    old = identity.load()
    hooks.renew_writer_id = lambda: _write_next_identity(old)

    removal.handle_removed_response(_refusal(_removal()))
    ticker.run(3)

    assert member_table.own_row().state == Lifecycle.ACTIVE


def test_restarted_member_refuses_writes_until_it_has_tried_its_peers(seeded, ticker):
    (two,) = seeded("node-2")
    joining.start()

    assert "has just started" in selectors.write_refusal_reason()
    two.is_down = True
    ticker.run(2)
    selectors.invalidate_cache()
    assert selectors.write_refusal_reason() == ""


def test_joining_node_reports_initial_copy_until_active(seeded, ticker):
    assert not selectors.is_copying()
    (two,) = seeded("node-2")
    Node.objects.filter(is_self=True).update(state=Lifecycle.JOINING, is_member=False)
    selectors.invalidate_cache()
    assert selectors.is_copying()
    assert selectors.write_refusal_reason() == ""
    ticker.run(3)
    selectors.invalidate_cache()
    assert not selectors.is_copying()


def test_node_with_stale_data_rejoins_and_stays_in_quorum_size(seeded, ticker, hooks):
    (two,) = seeded("node-2")
    hooks.is_old_copy = lambda peers: identity.load().actor == old.actor
    old = identity.load()
    hooks.renew_writer_id = lambda: _write_next_identity(old)

    joining.start()
    ticker.run(3)

    said = [data["record"] for name, data in two.received if name == "join"]
    assert said[-1]["metadata"]["rs3gw.counted"] == "yes"
    assert said[-1]["is_member"] is False
    reasons = [step.reason for step in NodeTransition.objects.all()[:6]]
    assert "was restored from an old copy of its data" in reasons
    facts = two.table.get("node-1").facts
    assert (facts.lifecycle, facts.is_member) == (Lifecycle.ACTIVE, True)
    assert own_labels(facts.metadata) == {}


@pytest.mark.parametrize(("metadata", "size"), [({"rs3gw.counted": "yes"}, 3), ({}, 2)])
def test_member_with_new_disk_counts_in_quorum_size_but_cannot_confirm(seeded, metadata, size):
    seeded("node-3")
    member_table.merge_peer_records([record("node-2", 1, is_member=True, actor=512)])
    assert selectors.read_fresh_snapshot().quorum_size == 3
    again = record(
        "node-2",
        6,
        lifecycle=Lifecycle.JOINING,
        is_member=False,
        actor=768,
        metadata=metadata,
    )

    deliver(views.receive_join, "node-2", {"record": again.to_json()})

    now = selectors.read_fresh_snapshot()
    assert now.quorum_size == size
    assert "node-2" not in [node.node_id for node in now.registered]


def test_node_with_new_disk_advertises_that_it_counts_in_quorum_size(settings, network, ticker):
    settings.RS3GW_CLUSTER_SEED_NODES = ["node-2:9001"]
    two = network.add("node-2")
    two.learn(record("node-1", 40, actor=512, is_member=True))
    two.is_down = False
    joining.start()

    member_table.merge_peer_records(tuple(two.table))

    assert own_labels(member_table.own_row().metadata) == {"rs3gw.counted": "yes"}
    ticker.run(3)
    assert own_labels(member_table.own_row().metadata) == {}
    assert member_table.own_row().state == Lifecycle.ACTIVE


def test_shutdown_is_announced_to_peers_and_cleared_on_restart(seeded):
    (two,) = seeded("node-2")

    joining.announce_stop()
    told = two.table.get("node-1").facts
    assert told.lifecycle == Lifecycle.ACTIVE
    assert own_labels(told.metadata) == {"rs3gw.stopping": "yes"}
    assert [node.node_id for node in selectors.read_fresh_snapshot().routable] == [
        "node-1",
        "node-2",
    ]

    joining.start()
    assert own_labels(member_table.own_row().metadata) == {}


def test_stopping_peer_counts_in_quorum_size_but_is_not_routable(seeded):
    two, _ = seeded("node-2", "node-3")
    stops = record("node-2", two.own.incarnation + 1, metadata={"rs3gw.stopping": "yes"})

    deliver(views.receive_gossip, "node-2", {"incarnation": 2, "records": [stops.to_json()]})

    now = selectors.read_fresh_snapshot()
    assert now.quorum_size == 3
    assert [node.node_id for node in now.routable] == ["node-1", "node-3"]


def test_stale_data_detected_at_start_is_recorded_in_history(seeded, hooks):
    seeded("node-2")
    joining.start()

    joining.rejoin_as_new()

    step = NodeTransition.objects.first()
    assert (step.old, step.new) == ("starting", "starting")
    assert step.reason == "was restored from an old copy of its data"
