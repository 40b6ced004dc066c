"""Each node counts which members have each body."""

import pytest

from replication.bodies import (
    copy_counts,
)
from replication.bodies.census import recording, table_reports
from replication.log.writes import object_writes
from replication.models import (
    BodyReport,
)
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
