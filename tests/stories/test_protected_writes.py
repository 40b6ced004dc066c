"""What a write waits for on a lone node with protection."""

import pytest

from replication.bodies.core import coding_backlog
from replication.bodies.steps import piece_making
from rs3gw.common import clock
from rs3gw.storage.errors import StorageFull


def lone_node(region_with_disks, disks, may_fail):
    region = region_with_disks(disks)
    region.protect(disks=may_fail)
    region.wait()
    return region


def disks_with(region, key):
    return {path.parents[3] for path in region.files(key)}


@pytest.mark.parametrize("unnoticed", [0, 2])
def test_write_is_answered_when_two_disks_have_it(region_with_disks, unnoticed):
    region = lone_node(region_with_disks, 4, 2)
    region.pull(*region.disks[:unnoticed])
    region.put_some()
    assert {len(disks_with(region, key)) for key in region.objects} == {2}
    region.pull(region.disks[0])
    region.require_readable()


@pytest.mark.parametrize(("disks", "may_fail", "is_stored"), [(4, 2, False), (2, 1, True)])
def test_last_disk_takes_writes_only_if_the_others_may_fail(
    region_with_disks, disks, may_fail, is_stored
):
    region = lone_node(region_with_disks, disks, may_fail)
    region.pull(*region.disks[1:])
    assert (region.s3("PUT", "key", body="x" * 20_000).status == 200) == is_stored
    assert region.s3("GET", "key").status == (200 if is_stored else 404)


def test_same_bytes_again_take_no_copy_from_a_disk(region_with_disks):
    region = lone_node(region_with_disks, 4, 2)
    key = region.put(20_000)
    region.wait_for_forms(large={}, small={1: 3})
    before = disks_with(region, key)
    for _ in range(8):
        assert region.s3("PUT", key, body=region.objects[key].decode()).status == 200
        assert disks_with(region, key) >= before
    region.wait_for_forms(large={}, small={1: 3})


def test_only_a_growing_backlog_slows_large_writes(region_with_disks, monkeypatch):
    def simulated_seconds(size_bytes):
        began_at = clock.monotonic()
        region.put(size_bytes)
        return round(clock.monotonic() - began_at)

    def fail(*_):
        raise StorageFull

    monkeypatch.setattr(coding_backlog, "ROOM_BYTES_MAX", 2**22)
    region = region_with_disks(4)
    region.put_some()
    with monkeypatch.context() as stalled:
        stalled.setattr(piece_making, "make", fail)
        region.protect(disks=2)
        region.wait()
        assert simulated_seconds(2**21) == 0
        region.wait()
        assert (simulated_seconds(2**21), simulated_seconds(400_000)) == (2, 0)
    region.wait_for_forms(large={2: 4}, small={1: 3})
    region.wait()
    assert simulated_seconds(2**21) == 0
