"""Mass deletes from another region wait for an operator; other changes do not."""

import pytest

from replication.log.errors import ControlError
from replication.log.sending import drain, lanes
from replication.log.writes import object_writes
from replication.models import DeleteHold, Delivery, HeldDelete, Lane, ReplicationRegion
from replication.regions.delete_guard import held_deletes, hold_registers
from replication.regions.rules import rule_writes
from rs3gw.common import identity
from rs3gw.storage.models import Bucket
from tests.integration.replication.regions.region_pair import EAST, WEST, deliver, put, texts


@pytest.fixture
def paired(regions, west, old, finish, settings):
    """A bucket and its copy, which believes two deletes in an hour."""
    settings.RS3GW_DELETE_GUARD_COUNT = 2
    settings.RS3GW_DELETE_GUARD_PERCENT = 0
    rule_writes.save_rule(name="out", bucket="photos", region=west)
    assert finish("backfill:out").state == "done"
    return old


def delete(bucket, *keys):
    for key in keys:
        object_writes.delete_object(bucket=bucket, key=key)


def test_deletes_below_threshold_are_applied(regions, paired):
    delete(paired, "k0", "k1")
    assert deliver(WEST) == ["applied", "applied"]
    with regions.at(WEST):
        assert sorted(texts("photos")) == ["k2", "k3", "k4"]


def test_deletes_above_threshold_are_held_while_writes_continue(regions, paired):
    put(paired, "new")
    delete(paired, "k0", "k1", "k2")
    put(paired, "newer")
    assert set(deliver(WEST)) == {"applied"}
    with regions.at(WEST):
        assert sorted(texts("photos")) == ["k0", "k1", "k2", "k3", "k4", "new", "newer"]
        hold = DeleteHold.objects.get()
        assert (hold.state, hold.held, hold.sample) == ("held", 3, ["k0", "k1", "k2"])


def test_released_deletes_and_later_ones_are_applied(regions, paired):
    delete(paired, "k0", "k1", "k2")
    deliver(WEST)
    delete(paired, "k3")
    deliver(WEST)
    with regions.at(WEST):
        hold = DeleteHold.objects.get()
        assert hold.held == 4
        held_deletes.release_deletes(hold, author="olga")
        assert (hold.state, hold.decided_by) == ("released", "olga")
        assert sorted(texts("photos")) == ["k4"]
        assert not HeldDelete.objects.exists()
        with pytest.raises(ControlError):
            held_deletes.reject_deletes(hold, author="olga")
    delete(paired, "k4")
    deliver(WEST)
    with regions.at(WEST):
        assert texts("photos") == {}


def test_rejected_deletes_bring_the_objects_back(regions, paired):
    delete(paired, "k0", "k1", "k2")
    deliver(WEST)
    with regions.at(WEST):
        east = ReplicationRegion.objects.get(name=EAST)
        rule_writes.save_rule(name="back", bucket="photos", region=east)
        held_deletes.reject_deletes(DeleteHold.objects.get(), author="olga")
        assert len(texts("photos")) == 5
        deliver(EAST)
    assert len(texts("photos")) == 5
    deliver(WEST)
    with regions.at(WEST):
        assert len(texts("photos")) == 5


def test_bucket_can_raise_delete_guard_threshold(regions, paired):
    with regions.at(WEST):
        copy = Bucket.objects.get(name="photos")
        assert held_deletes.put_delete_guard(copy, {"count": 10}, author="olga") == {"count": 10}
        with pytest.raises(ControlError):
            held_deletes.put_delete_guard(copy, {"count": -1}, author="olga")
    delete(paired, "k0", "k1", "k2")
    deliver(WEST)
    with regions.at(WEST):
        assert len(texts("photos")) == 2
        assert not DeleteHold.objects.filter(state="held").exists()


def test_objects_created_and_deleted_within_window_are_not_counted(regions, paired):
    delete(paired, "k0")
    deliver(WEST)
    for number in range(5):
        put(paired, f"short-{number}")
    deliver(WEST)
    delete(paired, *(f"short-{number}" for number in range(5)))
    deliver(WEST)
    with regions.at(WEST):
        assert len(texts("photos")) == 4


def test_delete_hold_is_replicated_and_any_node_can_decide(regions, paired):
    delete(paired, "k0", "k1", "k2")
    deliver(WEST)
    with regions.at(WEST):
        held_deletes.apply_decisions()
        hold = DeleteHold.objects.get()
        told = hold_registers.HOLDS.read(hold.name)
        assert (told["held"], told["state"]) == (3, "held")
        # On another node the row says who holds them, and deciding is a register too.
        DeleteHold.objects.update(node_id="west-2")
        held_deletes.release_deletes(hold, author="olga")
        assert (hold.state, hold.decision) == ("held", "released")
        assert len(texts("photos")) == 5
        DeleteHold.objects.update(node_id=identity.load().node_id)
        held_deletes.apply_decisions()
        assert len(texts("photos")) == 2
        assert hold_registers.HOLDS.read(hold.name)["state"] == "released"


def test_deletes_may_be_held_before_they_are_sent(regions, paired, settings):
    settings.RS3GW_DELETE_GUARD_SENDING = True
    delete(paired, "k0", "k1", "k2")
    put(paired, "new")
    send_by_lanes()
    with regions.at(WEST):
        assert len(texts("photos")) == 6
    assert Delivery.objects.filter(state="parked").count() == 3
    hold = DeleteHold.objects.get()
    assert (str(hold), hold.held) == ("photos, to eu-west-1", 3)
    held_deletes.release_deletes(hold, author="olga")
    # The region there would count them as well.
    settings.RS3GW_DELETE_GUARD_COUNT = 0
    send_by_lanes()
    with regions.at(WEST):
        assert sorted(texts("photos")) == ["k3", "k4", "new"]


def send_by_lanes():
    lanes.ensure_lanes()
    for lane in Lane.objects.filter(destination=WEST):
        drain.drain(lane.pk)


def test_rejected_deletes_are_not_sent(regions, paired, settings):
    settings.RS3GW_DELETE_GUARD_SENDING = True
    delete(paired, "k0", "k1", "k2")
    send_by_lanes()
    held_deletes.reject_deletes(DeleteHold.objects.get(), author="olga")
    assert set(Delivery.objects.values_list("state", flat=True)) == {"skipped"}
    send_by_lanes()
    with regions.at(WEST):
        assert len(texts("photos")) == 5
