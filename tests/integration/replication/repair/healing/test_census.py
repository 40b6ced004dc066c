"""Each node counts which members have each body."""

import pytest

from replication.log.writes import object_writes
from replication.models import BodyReport, HealingItem, RegionBody
from replication.repair.healing import healing_jobs
from rs3gw.bodies import body_holders, copy_counts
from rs3gw.bodies.census import recording, table_reports
from rs3gw.bodies.core.body_placement import Load
from rs3gw.bodies.core.body_steps import Decision
from rs3gw.bodies.core.node_room import Room
from rs3gw.storage.disks import body_locations
from tests.integration.replication.repair.healing.region import lose


def counted():
    return {" ".join(sorted(nodes)): load.bodies for nodes, load in copy_counts.groups().items()}


def reports_after(last):
    query = {"position": last["position"], "token": last["token"], "range": None}
    return table_reports.handle_table_request.function(None, query)


def test_count_follows_writes_deletes_and_members(region, put, bucket, monkeypatch):
    monkeypatch.setattr(table_reports, "PAGE_ROWS", 2)
    (other,) = region.add("node-2")
    written = [put(f"{number}")[:2] for number in range(7)]
    put("small", 100)
    other.take(*written[:5])
    region.settle()
    assert counted() == {"node-1": 2, "node-1 node-2": 5}
    object_writes.delete_object(bucket=bucket, key="0")
    del other.bodies[written[1][0]]
    region.settle()
    assert counted() == {"node-1": 3, "node-1 node-2": 3}
    region.change("node-2", state="left", is_member=False)
    region.settle()
    assert counted() == {"node-1": 6}


def test_copies_of_a_member_with_a_new_disk_stop_counting_at_once(region):
    region.add("node-2")
    region.settle()
    assert "node-2" in copy_counts.coverage().trusted
    region.change("node-2", actor=2)
    assert "node-2" not in copy_counts.coverage().trusted


def test_reports_have_only_what_has_changed_since(region, put):
    region.add("node-2")
    first, second = put("first")[0], put("second")[0]
    region.settle()
    answer = reports_after({"position": 0, "token": ""})
    assert answer["changes"] == {first: 50_000, second: 50_000}
    lose(first)
    body_locations.confirm(first)
    third = put("third")[0]
    region.settle()
    assert reports_after(answer)["changes"] == {first: 0, third: 50_000}


@pytest.mark.parametrize("cause", ["restored", "trimmed"])
def test_reader_is_told_when_reports_do_not_continue_its_last(region, put, monkeypatch, cause):
    region.add("node-2")
    put("first")
    region.settle()
    answer = reports_after({"position": 0, "token": ""})
    if cause == "restored":
        BodyReport.objects.all().delete()
    else:
        monkeypatch.setattr(recording, "REPORTED_CHANGES_MAX", 0)
    put("second")
    region.settle()
    assert reports_after(answer)["changes"] is None


def count_once(region):
    """Run one round of the census, and none of the steps that it queues."""
    region.gossip()
    healing_jobs.count_round()


def test_healthy_new_bodies_share_one_decision_for_each_set_of_holders(region, put, monkeypatch):
    members = {one.node_id: one for one in region.add("node-2", "node-3", "node-4", "node-5")}
    region.settle()
    expected = {}
    for number in range(60):
        sha256, data, _ = put(f"{number}", 20_000 + number)
        holders = frozenset(body_holders.holder_ids(sha256))
        expected[holders] = expected.get(holders, Load()).plus(Load(1, len(data)))
        for name in holders - {"node-1"}:
            members[name].take((sha256, data))
        if "node-1" not in holders:
            lose(sha256)
            body_locations.confirm(sha256)
    decided, start_decision = [], Decision.__init__

    def count_decision(decision, body, region_state):
        decided.append(body)
        start_decision(decision, body, region_state)

    monkeypatch.setattr(Decision, "__init__", count_decision)
    count_once(region)
    assert copy_counts.groups() == expected
    assert not RegionBody.objects.filter(is_settled=False).exists()
    assert len(decided) == len(expected) == 10


def test_unhealthy_bodies_are_found_in_the_same_round_as_healthy_ones(region, put, place):
    holder, stand_in = region.add("node-2", "node-3")
    place(1, 2, 3)
    region.settle()
    healthy, short, at_stand_in, missing_here = (
        [put(f"{kind}/{number}", 20_000 + number)[:2] for number in range(3)] for kind in "abcd"
    )
    holder.take(*healthy, *missing_here)
    stand_in.take(*at_stand_in)
    for sha256, _ in missing_here:
        lose(sha256)
        body_locations.confirm(sha256)
    count_once(region)
    for bodies, nodes, is_settled in (
        (healthy, "node-1 node-2", True),
        (short, "node-1", False),
        (at_stand_in, "node-1 node-3", False),
        (missing_here, "node-2", False),
    ):
        rows = RegionBody.objects.filter(nodes=nodes, is_settled=is_settled)
        assert dict(rows.values_list("sha256", "size_bytes")) == {n: len(d) for n, d in bodies}
    queued = set(HealingItem.objects.values_list("sha256", "size_bytes", "kind"))
    assert queued == {(sha256, len(data), "fetch") for sha256, data in missing_here}


def test_only_the_body_that_does_not_fit_its_holder_goes_to_a_stand_in(region, put, place, rooms):
    holder, _ = region.add("node-2", "node-3")
    place(2, 3, 1)
    rooms["node-3"] = Room(free_bytes=300_000, total_bytes=1_000_000)
    region.settle()
    bodies = [put(f"{size_bytes}", size_bytes)[:2] for size_bytes in (20_000, 400_000, 30_000)]
    holder.take(*bodies)
    for sha256, _ in bodies:
        lose(sha256)
        body_locations.confirm(sha256)
    count_once(region)
    assert list(HealingItem.objects.values_list("sha256", "kind")) == [(bodies[1][0], "fetch")]
