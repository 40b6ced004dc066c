"""Leaving the cluster, and removing failed nodes."""

import pytest

from cluster import selectors
from cluster.core.node import Lifecycle, NodeState
from cluster.models import Node
from cluster.peer import views
from cluster.services import joining, leaving, member_table
from cluster.services.errors import ClusterConflict
from tests.integration.cluster.network import deliver


def test_leaving_node_notifies_peers_and_exits_quorum(seeded, ticker):
    two, three = seeded("node-2", "node-3")

    assert sorted(leaving.leave()) == ["node-2", "node-3"]

    assert two.knows("node-1") is three.knows("node-1") is Lifecycle.LEFT
    assert member_table.own_row().state == Lifecycle.LEFT
    assert selectors.peers() == []
    assert selectors.registered_members() == []
    said = [data["record"]["state"] for name, data in two.received if name == "leave"]
    assert said == ["leaving", "left"]
    two.received.clear()
    ticker.run(6)
    assert two.received == []


def test_leave_hooks_run_before_node_has_left(seeded, hooks):
    seeded("node-2")
    states = []
    hooks.on_leaving.append(lambda _: states.append(member_table.own_row().state))

    leaving.leave()

    assert states == ["leaving"]


def test_failing_leave_hook_blocks_leave(seeded, hooks):
    seeded("node-2")

    def fail(_):
        leaving.refuse_writes()
        joining.announce_stop()
        assert "is leaving" in selectors.write_refusal_reason()
        raise ClusterConflict("5 events are not delivered yet.")

    hooks.on_leaving.append(fail)
    with pytest.raises(ClusterConflict, match="5 events"):
        leaving.leave()
    assert selectors.read_fresh_snapshot().own.state is NodeState.LEAVING
    assert not selectors.write_refusal_reason()
    hooks.on_leaving.clear()

    assert leaving.leave() == ["node-2"]
    assert "has left" in selectors.write_refusal_reason()
    joining.start()
    assert not selectors.read_fresh_snapshot().is_closed_by_leave


def test_only_node_leaves_without_notifying_peers():
    joining.start()

    assert leaving.leave() == []
    assert member_table.own_row().state == Lifecycle.LEFT
    assert leaving.leave() == []


def test_leave_fails_when_no_peer_is_reachable(seeded):
    (two,) = seeded("node-2")
    two.is_down = True

    with pytest.raises(ClusterConflict):
        leaving.leave()

    assert member_table.own_row().state != Lifecycle.LEFT
    assert member_table.own_row().is_member


def test_node_that_left_joins_again_from_scratch(seeded, ticker, hooks, state_of):
    (two,) = seeded("node-2")
    leaving.leave()
    copied = []
    hooks.copy_from = copied.append

    joining.join()
    ticker.run(1)

    assert state_of() is NodeState.ACTIVE
    assert [node.node_id for node in copied] == ["node-2"]
    assert two.knows("node-1") is Lifecycle.ACTIVE


def test_departed_peer_is_excluded_from_quorum_size(seeded, ticker, state_of):
    two, _ = seeded("node-2", "node-3")
    left = _leave_record(two, Lifecycle.LEFT)

    deliver(views.receive_leave, "node-2", {"record": left})

    assert state_of("node-2") is None
    assert selectors.quorum_size() == 2
    assert Node.objects.get(node_id="node-2").state == Lifecycle.LEFT


def test_heartbeat_does_not_readmit_departed_peer(seeded, state_of):
    (two,) = seeded("node-2")
    before = two.own.incarnation
    deliver(views.receive_leave, "node-2", {"record": _leave_record(two, Lifecycle.LEFT)})

    answer = deliver(views.receive_heartbeat, "node-2", {"incarnation": before + 1})

    assert answer["agrees"] is False
    assert state_of("node-2") is None


def test_failed_node_can_be_removed_by_a_majority(seeded, ticker, state_of):
    two, three = seeded("node-2", "node-3")
    two.is_down = True
    ticker.run(20)

    leaving.remove("node-2")

    assert state_of("node-2") is None
    assert selectors.quorum_size() == 2
    assert three.knows("node-2") is Lifecycle.LEFT


def test_minority_cannot_remove_node_unless_forced(seeded, ticker):
    two, three = seeded("node-2", "node-3")
    two.is_down = three.is_down = True
    ticker.run(20)

    with pytest.raises(ClusterConflict, match="Less than half"):
        leaving.remove("node-2")
    leaving.remove("node-2", is_forced=True)

    assert selectors.member("node-2") is None


@pytest.mark.parametrize("node_id", ["node-1", "node-2", "node-9"])
def test_only_failed_peers_can_be_removed(seeded, node_id):
    seeded("node-2")

    with pytest.raises(ClusterConflict):
        leaving.remove(node_id)


def test_leave_fails_when_clustering_is_off(settings):
    settings.RS3GW_CLUSTER_ENABLED = False
    joining.start()

    for change in (leaving.leave, joining.join, lambda: leaving.remove("node-2")):
        with pytest.raises(ClusterConflict, match="RS3GW_CLUSTER_ENABLED"):
            change()


def _leave_record(peer, lifecycle):
    word = {**peer.own.to_json(), "incarnation": peer.own.incarnation + 1}
    return {**word, "state": lifecycle.value, "status": "left", "is_member": False}
