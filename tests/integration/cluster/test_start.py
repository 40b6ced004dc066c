"""Node startup, up to active membership."""

import pytest

from cluster import selectors
from cluster.core.node import Lifecycle, NodeState
from cluster.models import Node, NodeTransition, SeedContact
from cluster.services import joining, member_table
from cluster.transport import PeerUnreachable
from rs3gw.common import identity


@pytest.fixture
def with_seeds(settings):
    settings.RS3GW_CLUSTER_SEED_NODES = ["node-2:9001", "node-3:9001", "node-1:9001"]


def test_node_without_seeds_is_active_immediately():
    node = joining.start()

    assert node.state is NodeState.ACTIVE
    assert node.is_self
    assert selectors.quorum_size() == 1
    assert selectors.is_quorum_available()


def test_state_before_first_start_is_starting():
    assert selectors.self_info().state is NodeState.STARTING
    assert selectors.registered_members() == []


def test_standalone_node_is_active_with_quorum_of_one(settings, ticker):
    settings.RS3GW_CLUSTER_ENABLED = False
    settings.RS3GW_CLUSTER_SEED_NODES = ["node-2:9001"]
    before = [node.state for node in selectors.members()]

    node = joining.start()
    ticker.run(5)

    assert before == [NodeState.ACTIVE]
    assert node.state is NodeState.ACTIVE
    assert [n.node_id for n in selectors.members()] == ["node-1"]
    assert selectors.quorum_size() == 1
    assert joining.start().state is NodeState.ACTIVE


def test_node_with_unreachable_seeds_stays_starting(with_seeds, network, ticker, state_of):
    joining.start()
    ticker.run(10)

    assert state_of() is NodeState.STARTING
    assert selectors.quorum_size() == 3
    assert not selectors.is_quorum_available()


def test_node_retries_until_seed_is_reachable(with_seeds, network, ticker, state_of):
    joining.start()
    ticker.run(3)
    seed = network.add("node-2")
    ticker.run(1)

    assert state_of() is NodeState.ACTIVE
    assert seed.knows("node-1") is Lifecycle.ACTIVE
    assert selectors.quorum_size() == 3


def test_nodes_that_start_together_do_not_wait_for_each_other(
    with_seeds, network, ticker, state_of
):
    for name in ("node-2", "node-3"):
        network.add(name, lifecycle=Lifecycle.STARTING)
    joining.start()
    ticker.run(1)

    assert state_of() is NodeState.ACTIVE


def test_node_learns_all_members_from_seed(with_seeds, network, ticker):
    network.add("node-2")
    network.add("node-4")
    network.introduce()
    joining.start()
    ticker.run(1)

    assert {n.node_id for n in selectors.members()} == {"node-1", "node-2", "node-4"}
    assert SeedContact.objects.get().node_id == "node-2"


def test_new_node_copies_data_before_becoming_active(with_seeds, network, ticker, hooks):
    network.add("node-2")
    seen = []

    def copy(node):
        own = member_table.own_row()
        seen.append((node.node_id, own.state, own.is_member))

    hooks.copy_from = copy
    joining.start()
    ticker.run(1)

    assert seen == [("node-2", "joining", False)]
    assert selectors.read_fresh_snapshot().own.state is NodeState.ACTIVE


def test_interrupted_copy_is_retried_from_next_member(with_seeds, network, ticker, hooks, state_of):
    network.add("node-2")
    network.add("node-3")
    network.introduce()
    asked = []

    def copy(node):
        asked.append(node.node_id)
        if len(asked) == 1:
            raise PeerUnreachable("gone")

    hooks.copy_from = copy
    joining.start()
    ticker.run(1)
    assert state_of() is NodeState.JOINING
    ticker.run(1)

    assert state_of() is NodeState.ACTIVE
    assert sorted(asked) == ["node-2", "node-3"]


def test_restarted_node_skips_copy_and_refutes_failure_rumour(
    seeded, network, ticker, hooks, state_of
):
    (seed,) = seeded("node-2")
    before = member_table.own_row().incarnation
    hooks.copy_from = lambda node: pytest.fail("copied again")

    assert joining.start().state is NodeState.STARTING
    ticker.run(1)

    assert state_of() is NodeState.ACTIVE
    assert member_table.own_row().incarnation > before
    assert seed.table.get("node-1").incarnation == member_table.own_row().incarnation


def test_restart_does_not_change_quorum_size(seeded):
    seeded("node-2", "node-3", "node-4", "node-5")
    assert selectors.quorum_size() == 5

    joining.start()

    assert selectors.self_info().state is NodeState.STARTING
    assert selectors.quorum_size() == 5
    assert len(selectors.registered_members()) == 5
    assert len(selectors.routable()) == 4


def test_member_restarts_while_all_peers_are_down(seeded, network, ticker, state_of):
    peers = seeded("node-2", "node-3")
    for peer in peers:
        peer.is_down = True
    joining.start()
    ticker.run(1)
    assert state_of() is NodeState.ACTIVE
    ticker.run(20)

    assert selectors.quorum_size() == 3
    assert not selectors.is_quorum_available()


def test_node_with_new_disk_rejoins_with_higher_incarnation(
    seeded, network, ticker, hooks, state_of
):
    (seed,) = seeded("node-2")
    remembered = seed.table.get("node-1").incarnation
    old_actor = identity.load().actor
    Node.objects.all().delete()
    identity.write(identity.Identity(node_id="node-1", actor=old_actor + 256))
    copied = []
    hooks.copy_from = copied.append

    joining.start()
    ticker.run(2)

    assert state_of() is NodeState.ACTIVE
    assert [node.node_id for node in copied] == ["node-2"]
    assert seed.table.get("node-1").incarnation > remembered
    assert seed.table.get("node-1").facts.actor == old_actor + 256


def test_seed_known_by_another_name_is_counted_once(settings, network, ticker):
    settings.RS3GW_CLUSTER_SEED_NODES = ["alias:9001"]
    seed = network.add("node-2", address="127.0.0.2:9")
    network.peers["alias:9001"] = seed
    joining.start()
    assert selectors.quorum_size() == 2

    ticker.run(1)

    assert selectors.quorum_size() == 2
    assert SeedContact.objects.get().node_id == "node-2"


def test_seed_refuses_duplicate_node_id(with_seeds, network, ticker, state_of):
    seed = network.add("node-2")
    seed.refusal = (409, b'{"code": "NodeIdTaken"}')
    joining.start()
    ticker.run(2)

    assert state_of() is NodeState.STARTING


def test_seed_with_malformed_response_is_ignored(with_seeds, network, ticker, state_of):
    seed = network.add("node-2")
    seed.handle = lambda path, data: ["what?"]
    joining.start()
    ticker.run(2)

    assert state_of() is NodeState.STARTING


def test_every_state_transition_is_recorded(with_seeds, network, ticker):
    network.add("node-2")
    joining.start()
    ticker.run(1)

    steps = NodeTransition.objects.filter(node__node_id="node-1").order_by("id")
    assert [step.new for step in steps] == ["starting", "joining", "active"]


def test_worker_starts_node_if_it_runs_first(with_seeds, network, ticker, state_of):
    network.add("node-2")
    ticker.run(1)

    assert state_of() is NodeState.ACTIVE
