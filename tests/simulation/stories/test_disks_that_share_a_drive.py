"""A protected region learns that some of its disks are partitions of one drive."""

from itertools import combinations
from pathlib import Path

import pytest

from rs3gw.storage.core.drives import Drive
from rs3gw.storage.disks import disk_probes
from tests.simulation.regions.body_life.disk_region import own_file_system


@pytest.fixture
def upgraded(region_with_disks, monkeypatch):
    """Code objects as if all disks were apart. Then show the drives: a letter for each disk."""

    def start(layout, may_fail, form):
        region = region_with_disks(*map(len, layout.split()))
        region.protect(disks=may_fail)
        region.wait()
        region.put_some(2)
        region.wait_for_forms(large=form, small={1: may_fail + 1})
        region.drive_of = dict(zip(region.disks, layout.replace(" ", ""), strict=True))

        def space_at(path):
            letter = region.drive_of.setdefault(Path(path), Path(path).name)
            drive = Drive(key=letter, device=f"/dev/sd{letter}")
            return own_file_system(path)._replace(drives=(drive,))

        monkeypatch.setattr(disk_probes, "space_at", space_at)
        region.wait(3)
        return region

    return start


def wait_until_mended(region, may_fail):
    def is_apart(key):
        drives = [region.drive_of[path.parents[3]] for path in region.files(key)]
        return len(set(drives)) == len(drives) >= max(region.form(key)) + may_fail

    region.wait_for(lambda: all(map(is_apart, region.objects)))
    region.wait(2)
    for dead in combinations(set(region.drive_of.values()), may_fail):
        with region.without(*(disk for disk in region.disks if region.drive_of[disk] in dead)):
            region.require_readable()


@pytest.mark.parametrize(
    ("layout", "may_fail", "form"),
    [
        ("aab", 1, {2: 3}),
        ("aabcd", 2, {2: 4}),
        ("aaabbcc", 2, {4: 6}),
        ("aa bb cc", 2, {4: 6}),
    ],
)
def test_region_with_enough_drives_mends_itself(upgraded, layout, may_fail, form):
    region = upgraded(layout, may_fail, form)
    region.put_some(1)
    wait_until_mended(region, may_fail)


@pytest.mark.parametrize(("layout", "lacking"), [("aaaa", 2), ("aaab", 1), ("aa bb", 1)])
def test_region_with_too_few_drives_says_so_and_takes_writes(upgraded, layout, lacking):
    region = upgraded(layout, 2, {2: 4})
    region.put_some(1)
    region.wait(3)
    region.require_readable()
    status = region.up[0].api("GET", "protection")
    assert status["degraded_objects"] >= 4 and not status["unreadable_objects"]
    assert status["repair"] == "needs_disk"
    assert f"Add {lacking} disk" in status["wanted"]["shortfall"]

    for _ in range(lacking):
        region.add_disk(region.up[0])
    wait_until_mended(region, 2)
