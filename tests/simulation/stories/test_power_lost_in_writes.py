"""All nodes lose their power at each sync, rename and commit of a write.

That takes `EVERY_CUT=1`, as in the part `power-cuts`; otherwise every fifth call is tried.
"""

import os
from itertools import count

import pytest
from django.conf import settings

from rs3gw.common import clock
from rs3gw.storage.disks import blobs, unknown_files
from tests.simulation.regions.body_life.client_writes import (
    SIZES,
    Write,
    each_layout,
    wait_until_final,
)
from tests.simulation.regions.body_life.coded_regions import pass_grace_periods
from tests.simulation.regions.body_life.power_cuts import Power

STRIDE = 1 if os.environ.get("EVERY_CUT") else 5
pytestmark = pytest.mark.timeout(1200)


@pytest.fixture
def power(region):
    with pytest.MonkeyPatch.context() as patch:
        yield Power(region, patch)


def cut_writes(region, power, kind, first_call):
    """Yield writes that are cut later and later. The last one is cut just after its answer."""
    for calls in count(first_call, STRIDE):
        write = Write(region, kind)
        was_cut = power.cut_during(power.counting()(write.try_to_send), calls)
        # Nodes that have just started take no writes yet.
        region.wait(2 * (len(region.nodes) > 1))
        yield write
        if not was_cut:
            assert write.status == 200 and calls > 8, write
            return


def unlisted_files(region, write):
    """A node keeps and lists a file that is newer than its index: that might be an old one."""
    listed = set()
    for node in region.up:
        with node.entered():
            listed.update(row.name for row in unknown_files.waiting())
    return [path for path in write.files() if path.name not in listed]


@each_layout
def test_object_is_whole_or_absent_and_leftovers_are_collected(region, power):
    whole, absent = [], []
    for number, kind in enumerate(SIZES):
        for write in cut_writes(region, power, kind, number % STRIDE):
            if write.status == 200 or write.exists():
                assert write.is_final() and write.survives() == 2, write
                assert write.publish().is_readable(), write
                whole.append(write)
            else:
                absent.append(write)
    assert any(write.files() for write in absent) and region.temporary_files()
    pass_grace_periods(region)
    assert not region.temporary_files()
    # Only a scrub finds a file that has its name, but not yet its row.
    for node in region.up:
        node.api("POST", "cluster/healing/jobs/", {"kind": "scrub"})
    for _ in range(8):
        if not (left := [write for write in absent if unlisted_files(region, write)]):
            break
        clock.sleep(settings.RS3GW_BLOB_GRACE_SECONDS)
        region.wait(4)
    assert left == []
    wait_until_final(region, whole)
    region.require_readable()


@each_layout
def test_cut_write_of_stored_bytes_takes_nothing_from_them(region, power):
    first = Write(region, "streamed").send().publish()
    for calls in count(STRIDE // 2, STRIDE):
        again = Write(region, "streamed", node=region.up[calls % len(region.up)], like=first)
        was_cut = power.cut_during(power.counting()(again.try_to_send), calls)
        assert first.survives() == 2, (calls, first)
        region.wait(2 * (len(region.nodes) > 1))
        assert first.is_readable(), (calls, first)
        if not was_cut:
            break
    assert again.status == 200 and calls > 8
    wait_until_final(region, [first])


def test_cut_finds_a_write_whose_names_were_not_synced(region, power, monkeypatch):
    monkeypatch.setattr(blobs, "sync_directory", lambda _: None)
    write = Write(region, "small")
    assert not power.cut_during(write.send, 1000)
    assert not write.files()
