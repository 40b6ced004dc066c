"""What a region wrote with a clock that was ahead arrives in another, in its real order."""

from contextlib import contextmanager

import pytest

from replication.clocks import clock_readings, clock_recovery, peer_clocks
from replication.clocks.core.clock_history import Votes
from replication.log import register_store
from replication.log.sending import drain, lanes
from replication.log.status import link_reports
from replication.log.writes import bucket_writes, object_writes
from replication.models import Delivery, Lane, ReplicationRegion
from replication.regions.rules import rule_writes
from replication.regions.sync_status.core.region_contact import Contact, ContactState
from replication.regions.sync_status.region_watch import WatchReport
from rs3gw.common import hlc
from rs3gw.conditions.findings.region_findings import reachability_findings
from rs3gw.storage import listing, selectors
from rs3gw.storage.core.siblings import Stamp
from tests.helpers.wrong_clock import DAY_SECONDS, Machine
from tests.integration.replication.regions.region_pair import EAST, WEST, deliver, put, texts


@pytest.fixture
def vote(monkeypatch):
    """Both regions have this process's clock, so a test says what the other one answers."""

    def set_votes(**counts):
        monkeypatch.setattr(peer_clocks, "collect_votes", lambda: Votes(asked=1, **counts))

    set_votes()
    return set_votes


@pytest.fixture
def machine(regions, vote, monkeypatch):
    return Machine(monkeypatch)


@pytest.fixture
def photos(machine, west):
    bucket = bucket_writes.create_bucket(name="photos")
    rule_writes.save_rule(bucket="photos", name="west", region=west, delete_markers=True)
    put(bucket, "old")
    deliver(WEST)
    machine.wait(5)
    return bucket


@contextmanager
def right_clock(machine):
    error_seconds, machine.error_seconds = machine.error_seconds, 0
    yield
    machine.error_seconds = error_seconds


def send():
    lanes.ensure_lanes()
    for lane in Lane.objects.all():
        drain.drain(lane.pk)


def copy(regions, name="photos"):
    with regions.at(WEST):
        return texts(name)


@pytest.mark.parametrize("seconds", [120, 400, DAY_SECONDS, 365 * DAY_SECONDS])
def test_parked_and_new_changes_arrive_after_correction(regions, machine, photos, seconds):
    machine.set_clock(seconds)
    for key in ("kept", "replaced", "deleted"):
        put(photos, key, "early")
    with right_clock(machine):
        send()
    assert link_reports.has_parked_changes_for(WEST)
    machine.set_clock(0)
    put(photos, "replaced", "later")
    object_writes.delete_object(bucket=photos, key="deleted")
    send()
    assert copy(regions) == {"old": "x", "kept": "early", "replaced": "later"}
    assert not Delivery.objects.exclude(state="done")


def test_bucket_and_rule_from_the_future_work(regions, machine, west):
    machine.set_clock(DAY_SECONDS)
    bucket = bucket_writes.create_bucket(name="new")
    rule_writes.save_rule(bucket="new", name="new", region=west, copies_existing=False)
    machine.wait(1)
    put(bucket, "early")
    machine.set_clock(0)
    put(bucket, "later")
    send()
    assert set(copy(regions, "new")) == {"early", "later"}


@pytest.mark.parametrize(("seconds", "lasts_seconds"), [(200, 5), (400, 3600), (DAY_SECONDS, 5)])
def test_write_that_was_really_later_wins(regions, machine, photos, seconds, lasts_seconds):
    machine.set_clock(seconds)
    put(photos, "theirs", "east")
    machine.wait(2)
    with right_clock(machine), regions.at(WEST):
        east = ReplicationRegion.objects.get(name=EAST)
        rule_writes.save_rule(bucket="photos", name="east", region=east)
        for key in ("theirs", "ours"):
            put(selectors.find_bucket("photos"), key, "west")
        deliver(EAST)
    machine.wait(2)
    put(photos, "ours", "east")
    machine.wait(lasts_seconds)
    machine.set_clock(0)
    send()
    assert texts("photos") == copy(regions) == {"old": "x", "theirs": "west", "ours": "east"}


def test_delete_marker_that_was_really_later_is_the_latest(regions, machine, west):
    def delete():
        return object_writes.delete_object(bucket=selectors.find_bucket("kept"), key="k").version_id

    bucket = bucket_writes.create_bucket(name="kept")
    bucket_writes.put_bucket_setting(bucket=bucket, name="versioning", value="Enabled")
    rule_writes.save_rule(bucket="kept", name="west", region=west, delete_markers=True)
    put(selectors.find_bucket("kept"), "k")
    deliver(WEST)
    machine.wait(5)
    machine.set_clock(200)
    delete()
    machine.wait(2)
    with right_clock(machine), regions.at(WEST):
        east = ReplicationRegion.objects.get(name=EAST)
        rule_writes.save_rule(bucket="kept", name="east", region=east, delete_markers=True)
        later = delete()
        deliver(EAST)
    machine.set_clock(0)
    assert [one.version_id for one in listing.all_versions(bucket) if one.is_latest] == [later]


def test_setting_that_had_lost_against_the_wrong_clock_wins(machine, photos):
    machine.set_clock(200)
    bucket_writes.put_bucket_setting(bucket=photos, name="tagging", value="early")
    machine.wait(2)
    stamp, scope = Stamp(7, 1, hlc.pack(machine.true_ms())), bucket_writes.setting_scope(photos)
    assert not register_store.write(scope, "tagging", {"text": "later"}, stamp=stamp, author="")
    machine.set_clock(0)
    assert bucket_writes.get_bucket_setting(photos, "tagging") == "later"


def test_timestamp_that_was_accepted_elsewhere_stays(regions, machine, photos):
    machine.set_clock(120)
    sent = put(photos, "sent")
    machine.wait(100)
    with right_clock(machine):
        send()
    put(photos, "unsent")
    machine.set_clock(0)
    send()
    assert "unsent" in copy(regions)
    stamps = [selectors.find_entry(photos, key).hlc for key in ("sent", "unsent")]
    assert sent.hlc == stamps[0] < stamps[1]


def test_timestamp_that_a_member_has_fetched_stays(machine, photos, vote):
    machine.set_clock(120)
    fetched = put(photos, "k")
    vote(agreeing=1, steady=1, held_ms=hlc.physical_ms(fetched.hlc))
    machine.set_clock(0)
    assert clock_recovery.recover()
    assert selectors.find_entry(photos, "k").hlc == fetched.hlc < put(photos, "k").hlc


def test_after_a_reboot_only_a_steady_clock_confirms(regions, machine, photos, vote):
    machine.set_clock(DAY_SECONDS, reboots=True)
    put(photos, "early")
    vote(agreeing=1)
    machine.set_clock(0, reboots=True)
    put(photos, "later")
    assert not clock_recovery.recover()
    vote(agreeing=1, steady=1)
    assert clock_recovery.recover()
    send()
    assert set(copy(regions)) == {"old", "early", "later"}


def test_nothing_moves_while_the_other_nodes_contradict(machine, photos, vote):
    machine.set_clock(DAY_SECONDS)
    written = put(photos, "k")
    vote(differing=1)
    machine.set_clock(0)
    with pytest.raises(clock_recovery.ClockDiffers):
        clock_recovery.confirm_clock()
    assert clock_readings.ahead_ms()
    assert selectors.find_entry(photos, "k").hlc == written.hlc


def test_overview_warns_of_changes_that_are_stuck_in_another_region(regions):
    contact = Contact(state=ContactState.ANSWERING, has_parked_changes=True)
    [finding] = reachability_findings(WatchReport({WEST: contact}), [], has_worker=True)
    assert (finding.tone, finding.id) == ("warn", "region_changes_stuck")
