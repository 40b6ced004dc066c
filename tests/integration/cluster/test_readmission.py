"""The members of a region confirm a restored member, but never beside the original."""

from dataclasses import replace

import pytest

from cluster import selectors
from cluster.core.membership import Membership, Status
from cluster.core.node import NodeState
from cluster.services import joining
from replication.log.errors import WriteRefused
from replication.log.sending.worker_wakeup import WorkerNotifier
from replication.log.writes import bucket_consistency, bucket_writes
from replication.regions.agreed import region_instance
from rs3gw.backup import confirming
from rs3gw.common import node_confirmation
from rs3gw.common.node_confirmation import CannotConfirm
from rs3gw.monitoring.health_checks import why_not_ready
from rs3gw.storage import clock_shards
from rs3gw.storage.models import Bucket
from tests.helpers import starts


@pytest.fixture
def member(seeded, settings):
    """Another member; this node has been restored, and starts at a new address."""
    [peer] = seeded("node-2")
    peer.received.clear()
    node_confirmation.mark_unconfirmed()
    settings.RS3GW_CLUSTER_ADVERTISE_ADDR = "elsewhere:9001"
    starts.start()
    joining.start()
    return peer


@pytest.fixture
def bucket(monkeypatch):
    """A bucket from the time before the node had other members."""
    monkeypatch.setattr(WorkerNotifier, "notify", lambda *_, **__: None)
    clock_shards.init_clock()
    joining.start()
    return bucket_writes.create_bucket(name="photos")


def report(peer, status):
    peer.learn(replace(peer.table.get("node-1"), status=status))


def test_node_restored_from_backup_activates_once_original_has_failed(member, ticker, state_of):
    ticker.gossip()
    assert not node_confirmation.is_confirmed() and why_not_ready()
    assert member.table.get("node-1").facts.address == "node-1:9001"
    report(member, Status.FAILED)
    ticker.run(3)
    assert node_confirmation.is_confirmed() and state_of() is NodeState.ACTIVE


@pytest.mark.parametrize("is_region_down", [False, True])
def test_confirmation_begins_an_instance_only_if_no_member_runs(member, is_region_down):
    member.is_down = is_region_down
    confirming.confirm(author="olga")
    assert bool(region_instance.own().id) is is_region_down


def test_trial_restore_never_displaces_original_node(member, network, ticker):
    original = network.add("node-1")
    ticker.gossip()
    assert (
        "restored or copied" in selectors.read_fresh_snapshot().closed_because
        and why_not_ready() == ""
    )
    with pytest.raises(CannotConfirm, match="still runs at node-1:9001"):
        confirming.confirm(author="olga")

    original.is_down = True
    report(member, Status.FAILED)
    starts.start()
    ticker.gossip()

    assert not node_confirmation.is_confirmed()
    assert member.table.get("node-1").facts.address == "node-1:9001"
    confirming.confirm(author="olga")
    assert [node.node_id for node in selectors.peers()] == ["node-2"]


def test_restored_node_is_not_confirmed_by_an_unconfirmed_peer(member, ticker):
    report(member, Status.FAILED)
    member.refusal = (503, b'{"code": "NodeUnconfirmed"}')
    ticker.gossip()
    assert "confirm one of them" in node_confirmation.unconfirmed_mark().obstacle
    member.refusal = None
    ticker.gossip()
    assert node_confirmation.is_confirmed()


def test_isolated_restored_node_refuses_object_writes_but_not_settings(bucket, member, ticker):
    member.is_down = True
    ticker.gossip()
    assert selectors.read_fresh_snapshot().is_apart
    with pytest.raises(WriteRefused):
        bucket_consistency.preflight(bucket)
    bucket_writes.put_bucket_setting(bucket=bucket, name="versioning", value="Enabled")
    assert Bucket.objects.get().versioning == "Enabled"


def test_restored_non_member_needs_manual_confirmation(member, ticker):
    member.table = Membership([member.own])
    ticker.gossip()
    assert "do not have it as a member" in node_confirmation.unconfirmed_mark().obstacle


@pytest.mark.parametrize("is_original_up", [True, False])
def test_clone_at_new_address_needs_confirmation_only_if_original_is_up(
    seeded, network, settings, is_original_up
):
    clock_shards.init_clock()
    seeded("node-2")
    network.add("node-1").is_down = not is_original_up
    settings.RS3GW_CLUSTER_ADVERTISE_ADDR = "elsewhere:9001"
    starts.start()
    assert node_confirmation.has_unconfirmed_mark() == is_original_up
