"""A node with a new disk becomes a member only after copying all confirmed writes."""

import pytest

from cluster import selectors
from cluster.core.membership import Status
from cluster.core.node import Lifecycle, Liveness, NodeState
from cluster.models import Node, NodeTransition
from cluster.peer import views
from cluster.services import joining, leaving, member_table
from cluster.services.errors import ClusterConflict
from cluster.transport import PeerUnreachable
from rs3gw.common import identity
from tests.integration.cluster.network import deliver
from tests.unit.cluster.nodes import record


@pytest.fixture
def copied(hooks):
    """Return what was copied: from whom, and whether it was all or only what was lacking."""
    found = []
    hooks.copy_from = lambda node: found.append(("all", node.node_id))
    hooks.catch_up_from = lambda node: found.append(("rest", node.node_id))
    return found


@pytest.fixture
def replaced(settings, network, copied):
    """Return a function that starts node-1 with an empty disk, beside members that knew it."""

    def make(*names, down=()):
        settings.RS3GW_CLUSTER_SEED_NODES = [f"{name}:9001" for name in names]
        peers = {name: network.add(name) for name in names}
        network.introduce()
        for peer in peers.values():
            peer.learn(record("node-1", 40, actor=512))
            peer.is_down = peer.node_id in down
        joining.start()
        return peers

    return make


def own():
    return selectors.read_fresh_snapshot().own


def test_new_disk_copies_from_both_peers_before_becoming_active(replaced, ticker, copied):
    replaced("node-2", "node-3")

    ticker.run(3)

    assert [how for how, _ in copied] == ["all", "rest"]
    assert {name for _, name in copied} == {"node-2", "node-3"}
    assert own().state is NodeState.ACTIVE
    assert own().waits_because == ""


def test_new_disk_waits_for_member_that_may_hold_confirmed_writes(replaced, ticker, copied, client):
    peers = replaced("node-2", "node-3", down=["node-3"])

    ticker.run(4)

    assert copied == [("all", "node-2")]
    assert (own().state, own().is_member) == (NodeState.JOINING, False)
    assert own().waits_because.startswith("It waits for node-3, which")
    assert "remove it" in own().waits_because
    assert peers["node-2"].own and peers["node-2"].knows("node-1") is Lifecycle.JOINING
    told = peers["node-2"].table.get("node-1").facts.metadata
    assert (told["rs3gw.counted"], told["rs3gw.awaits"]) == ("yes", "1:node-3")
    assert "waits for node-3" in NodeTransition.objects.first().reason
    assert not selectors.electorate().is_reached({"node-1", "node-2"})

    peers["node-3"].is_down = False
    ticker.run(2)
    assert copied == [("all", "node-2"), ("rest", "node-3")]
    assert own().state is NodeState.ACTIVE
    assert "rs3gw.awaits" not in own().metadata


def test_new_disk_among_five_members_copies_from_three(replaced, ticker, copied, settings):
    settings.RS3GW_WRITE_TIMEOUT_SECONDS = 0
    peers = replaced("node-2", "node-3", "node-4", "node-5", down=["node-4", "node-5"])

    ticker.run(3)
    assert own().waits_because.startswith("It waits for 1 of node-4, node-5, which")

    peers["node-5"].is_down = False
    ticker.run(2)
    assert own().state is NodeState.ACTIVE
    assert len(copied) == 3


def test_new_disk_in_large_cluster_waits_for_write_timeout(replaced, ticker, copied, settings):
    settings.RS3GW_WRITE_TIMEOUT_SECONDS = 3600
    replaced("node-2", "node-3", "node-4")

    ticker.run(3)
    assert len(copied) == 2
    assert own().state is NodeState.JOINING

    settings.RS3GW_WRITE_TIMEOUT_SECONDS = 0
    ticker.run(1)
    assert own().state is NodeState.ACTIVE


def test_initial_copy_skips_member_unaware_of_the_disk_replacement(replaced, ticker, copied):
    peers = replaced("node-2", "node-3")
    three = peers["node-3"]
    answer = three.on_heartbeat
    three.on_heartbeat = lambda data: {**answer(data), "agrees": False}

    ticker.run(3)
    assert copied == [("all", "node-2")]

    three.on_heartbeat = answer
    ticker.run(2)
    assert own().state is NodeState.ACTIVE


def test_initial_copy_waits_for_members_known_only_to_peers(replaced, ticker, copied):
    peers = replaced("node-2")
    peers["node-2"].members = "node-1,node-2,node-3;;node-1"

    ticker.run(3)

    assert own().waits_because.startswith("It waits for node-3, which")


def test_initial_copy_skips_member_whose_disk_was_also_replaced(replaced, ticker, copied):
    peers = replaced("node-2", "node-3")
    peers["node-3"].members = "node-1,node-2,node-3;;node-1,node-3"

    ticker.run(3)

    assert copied == [("all", "node-2")]
    assert own().waits_because.startswith("It waits for node-3, which")


def test_removing_lost_member_unblocks_new_disk(replaced, ticker, copied):
    peers = replaced("node-2", "node-3", down=["node-3"])
    ticker.run(3)
    gone = record("node-3", 99, is_member=False, metadata={"forced": "yes"}, status=Status.LEFT)

    deliver(views.receive_gossip, "node-2", {"records": [gone.to_json()]})
    peers["node-2"].learn(gone)
    ticker.run(3)

    assert own().state is NodeState.ACTIVE
    assert copied == [("all", "node-2")]


def test_member_stuck_in_initial_copy_can_be_removed_by_force(seeded, network):
    seeded("node-2", "node-3")
    labels = {"rs3gw.counted": "yes", "rs3gw.awaits": "1:node-3"}
    waits = record("node-2", 9, lifecycle=Lifecycle.JOINING, actor=768, metadata=labels)
    deliver(views.receive_gossip, "node-2", {"records": [waits.to_json()]})
    assert Node.objects.get(node_id="node-2").liveness == Liveness.ALIVE

    with pytest.raises(ClusterConflict, match="only a failed node can be removed"):
        leaving.remove("node-3")
    leaving.remove("node-2", is_forced=True)

    assert selectors.member("node-2") is None


def test_new_node_runs_catch_up_copy_after_full_copy(settings, network, ticker, copied):
    settings.RS3GW_CLUSTER_SEED_NODES = ["node-2:9001", "node-3:9001"]
    peers = [network.add(name) for name in ("node-2", "node-3")]
    network.introduce()
    joining.start()

    ticker.run(1)

    assert [how for how, _ in copied] == ["all", "rest"]
    said = [data for name, data in peers[0].received if name == "gossip" and "records" in data]
    members = [r["is_member"] for m in said for r in m["records"] if r["node_id"] == "node-1"]
    assert members == sorted(members)
    assert own().state is NodeState.ACTIVE


def test_manual_rejoin_completes_with_one_of_two_peers_down(seeded, ticker, copied):
    peers = seeded("node-2", "node-3")
    peers[1].is_down = True
    copied.clear()

    joining.join()
    ticker.run(3)

    assert copied == [("all", "node-2")]
    assert own().state is NodeState.ACTIVE


def test_restart_during_initial_copy_starts_over(replaced, ticker, copied):
    replaced("node-2", "node-3", down=["node-3"])
    ticker.run(3)
    before = identity.load()

    joining.start()

    assert identity.load() == before
    assert member_table.own_row().metadata["rs3gw.counted"] == "yes"
    assert "rs3gw.awaits" not in member_table.own_row().metadata
    ticker.run(3)
    assert copied == [("all", "node-2")] * 2
    assert own().state is NodeState.JOINING


def let_wait(peer):
    labels = {"rs3gw.counted": "yes", "rs3gw.awaits": "1:node-1"}
    peer.learn(
        record(peer.node_id, 9, lifecycle=Lifecycle.JOINING, is_member=False, metadata=labels)
    )


def test_nodes_that_wait_only_for_each_other_go_on(replaced, ticker, copied):
    let_wait(replaced("node-2", "node-3")["node-3"])

    ticker.run(4)

    assert copied == [("all", "node-2"), ("rest", "node-3")]
    assert own().state is NodeState.ACTIVE


def test_waiting_node_does_not_stand_in_for_a_member_that_is_down(replaced, ticker, copied):
    let_wait(replaced("node-2", "node-3", "node-4", down=["node-4"])["node-3"])

    ticker.run(4)

    assert copied == [("all", "node-2")]
    assert own().waits_because.startswith("It waits for 1 of node-3, node-4")


def test_node_that_joins_again_gets_what_any_member_has(seeded, ticker, copied):
    seeded("node-2", "node-3")
    copied.clear()

    joining.join()
    ticker.run(3)

    assert copied == [("all", "node-2"), ("rest", "node-3")]


def test_review_begins_again_when_its_member_has_failed(seeded, ticker, copied, hooks):
    two, _ = seeded("node-2", "node-3")

    def review(source):
        if source.node_id == "node-2":
            two.is_down = True
            raise PeerUnreachable

    hooks.review_old_data = review
    joining.join()
    ticker.run(40)

    assert copied[-1] == ("all", "node-3")
    assert own().state is NodeState.ACTIVE


def test_copy_of_a_disk_that_was_replaced_since_joins_again(seeded, ticker, copied):
    (two,) = seeded("node-2")
    two.learn(record("node-1", 40, actor=512))
    copied.clear()

    joining.start()
    ticker.run(3)

    assert copied == [("all", "node-2")]
    assert own().state is NodeState.ACTIVE


@pytest.mark.parametrize("is_starting", [True, False])
def test_node_with_an_ended_secret_waits_for_the_new_one(seeded, ticker, copied, is_starting):
    (two,) = seeded("node-2")
    copied.clear()
    # So answers a node from the past, which must not stop this one.
    two.refusal = (401, b'{"code": "NotAPeer", "message": "Refused.", "facts": {"fault": "key"}}')
    joining.start()
    ticker.run(5)
    assert own().state is NodeState.ACTIVE

    two.refusal = (401, b'{"code": "SecretReplaced", "message": "It was replaced."}')
    if is_starting:
        joining.start()
    ticker.run(2 if is_starting else 6)
    assert (own().state, selectors.is_copying()) == (NodeState.STARTING, True)

    two.refusal = None
    ticker.run(10)
    assert (own().state, copied) == (NodeState.ACTIVE, [("all", "node-2")])
