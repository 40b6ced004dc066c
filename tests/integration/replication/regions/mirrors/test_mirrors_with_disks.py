"""Mirrored regions with disks, and with versions that only history or a lock keeps."""

import re
from datetime import timedelta

import pytest

from replication.log.sending import large_transfers
from replication.regions.sync_status import region_watch
from replication.repair.healing import disk_jobs
from rs3gw.common import clock
from rs3gw.common.background_tasks import status_socket
from rs3gw.storage.disks import disk_probes
from tests.helpers import collector
from tests.helpers.servers import wait_until
from tests.integration.replication.regions.mirrors.mirrored_regions import EU, mirror, work
from tests.integration.replication.regions.mirrors.regions_with_disks import (
    add_disk,
    check_disks,
    large,
    replicate,
)
from tests.integration.storage.disks.disk_helpers import remount, run_jobs, unmount
from tests.simulation.regions.sites import key_of

LOCK = (
    "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>"
    "<DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention>"
    "</Rule></ObjectLockConfiguration>"
)
WRITTEN = ["again/new", "photos/deleted", "photos/current", "photos/locked"]
RESTORED = ["again/new", *["photos/deleted"] * 2, "photos/locked", *WRITTEN[2:]]


def read_versions(region):
    """Return the bucket and the text of each version, or the status of the failure."""
    found = []
    for bucket, account in (("again", "bob"), ("photos", "alice")):
        listing = region.s3(key_of(account), "GET", f"/{bucket}", {"versions": ""}).body.decode()
        for key, version in re.findall("<Version><Key>(.*?)</Key><VersionId>(.*?)<", listing):
            got = region.s3(key_of(account), "GET", f"/{bucket}/{key}", {"versionId": version})
            found.append(
                f"{bucket}/{got.body.decode().strip()}" if got.status == 200 else got.status
            )
    return found


def lost_keys(region):
    return sorted(one["key"] for one in region.api("GET", "disks/lost-objects/")["results"])


def restore(region, moment):
    region.api("POST", "buckets/photos/restore/", {"as_of": moment.isoformat()})
    work(region)


@pytest.fixture
def earlier(regions, monkeypatch):
    """Write all objects to the disk `a`; the value is a time before the last changes."""
    monkeypatch.setattr(large_transfers, "wake_streams", lambda _: None)
    us, _ = regions
    for region in regions:
        add_disk(region, "a")
    assert us.put("again") == us.put("again/key", large("old")) == 200
    assert us.delete("again/key") == us.delete("again") == 204
    assert us.put("again", account="bob") == us.put("photos") == 200
    assert us.put("again/key", large("new"), account="bob") == 200
    us.api("PUT", "buckets/photos/history/", {"days": 3})
    assert us.put("photos/history", large("deleted")) == 200
    assert us.put("photos", LOCK, {"object-lock": ""}) == 200
    assert us.put("photos/lock", large("locked")) == 200
    moment = clock.utcnow() + timedelta(milliseconds=2)
    wait_until(
        lambda: clock.utcnow() > moment + timedelta(milliseconds=2), seconds=10, what="time passes"
    )
    assert (us.put("photos/lock", large("current")), us.delete("photos/history")) == (200, 204)
    return moment


@pytest.fixture
def mirrored(regions, earlier):
    mirror(*regions)
    replicate(*regions)
    for region in regions:
        add_disk(region, "b")
    return regions


def test_drain_moves_old_versions_in_both_regions(mirrored, earlier):
    for region in mirrored:
        with region.entered():
            disk_jobs.drain(str(region.directory / "a"))
            run_jobs()
            for _ in range(2):
                collector.collect(now=clock.now() + 5, grace_seconds=0)
        unmount(region.directory / "a")
        check_disks(region)
        assert (read_versions(region), lost_keys(region)) == (WRITTEN, [])
    restore(mirrored[0], earlier)
    replicate(*mirrored)
    assert list(map(read_versions, mirrored)) == [RESTORED] * 2


def test_old_versions_are_listed_as_lost_until_their_disk_returns(mirrored, earlier, network):
    us, _ = mirrored
    network.is_cut = True
    unmount(us.directory / "a")
    check_disks(us)
    assert (read_versions(us), lost_keys(us)) == ([503] * 4, ["history", "key", "lock", "lock"])
    assert us.api("GET", "disks/")["results"][0]["objects_at_risk"] == 4
    network.is_cut = False
    restore(us, earlier)
    replicate(*mirrored)
    remount(us.directory / "a")
    check_disks(us)
    replicate(*mirrored)
    assert list(map(read_versions, mirrored)) == [RESTORED] * 2 and not lost_keys(us)


def test_standby_takes_over_from_region_that_lost_a_disk(mirrored, earlier):
    us, eu = mirrored
    unmount(us.directory / "a")
    check_disks(us)
    with us.entered():
        disk_jobs.replace(str(us.directory / "a"))
    eu.api("POST", "failover/promote", {"region": EU, "force": True})
    replicate(eu, us)
    restore(eu, earlier)
    replicate(eu, us)
    assert read_versions(eu) == RESTORED
    assert (read_versions(us), lost_keys(us)) == (RESTORED, [])


def test_standby_that_lost_a_disk_gets_bytes_back_when_they_are_written_again(mirrored, network):
    us, eu = mirrored
    network.is_cut = True
    unmount(eu.directory / "a")
    check_disks(eu)
    assert lost_keys(eu) == ["history", "key", "lock", "lock"]
    assert us.put("photos/other", large("locked")) == 200
    network.is_cut = False
    replicate(us, eu)
    network.is_cut = True
    assert read_versions(eu) == [503, 503, 503, "photos/locked", "photos/locked"]


def test_main_region_and_failover_plan_warn_while_the_standby_lacks_a_disk(mirrored, monkeypatch):
    us, eu = mirrored
    monkeypatch.setattr(status_socket, "is_role_running", lambda *_: True)

    def warnings():
        with eu.entered():
            disk_probes.check_all()
        with us.entered():
            region_watch.probe_regions()
        state = us.api("GET", "overview")
        texts = [state["headline"], *(one["headline"] for one in state["findings"])]
        texts += eu.api("GET", "failover/")["notes"]
        return [text.partition(" has lost")[0] for text in texts if "has lost copies" in text]

    assert warnings() == []
    unmount(eu.directory / "a")
    assert warnings() == [EU, "This region"]
    remount(eu.directory / "a")
    assert warnings() == []
