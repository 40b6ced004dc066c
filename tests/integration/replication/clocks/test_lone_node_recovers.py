"""A node without peers corrects its times only if it knows that its clock is right."""

from datetime import timedelta

import pytest
from django.contrib.auth.models import User
from django.core.management import call_command

from cluster.models import ClusterSecret
from replication.clocks import clock_recovery, tasks
from replication.log.receiving import copy_on_join, future_changes
from replication.log.writes import bandwidth_limits, bucket_writes
from replication.models import BandwidthLimit, ClockReading, Lane, PeerLink
from replication.models.link import LinkTraffic
from rs3gw.common import clock, identity
from rs3gw.common.background_tasks.next_run import IDLE
from rs3gw.conditions.findings.clock_findings import clock_findings
from rs3gw.people import services as people
from rs3gw.s3.accounts import access_keys, sessions, users
from rs3gw.s3.core.errors import S3Error
from rs3gw.storage import clock_shards, key_heads, selectors
from tests.helpers.wrong_clock import DAY_SECONDS, Machine
from tests.integration.replication.regions.region_pair import put, texts

HOUR_SECONDS = 3600


@pytest.fixture
def machine(db, monkeypatch):
    identity.ensure()
    clock_shards.init_clock()
    return Machine(monkeypatch)


@pytest.fixture
def photos(machine):
    bucket = bucket_writes.create_bucket(name="photos")
    bucket_writes.put_bucket_setting(bucket=bucket, name="versioning", value="Enabled")
    return selectors.find_bucket("photos")


def age_hours(bucket, key):
    age = clock.utcnow() - selectors.find_entry(bucket, key).last_modified
    return round(age / timedelta(hours=1))


@pytest.mark.parametrize("days", [(1, 365), (365, 1), (1, -1)])
def test_writes_get_their_real_time_after_several_jumps(machine, photos, days):
    for key, error_days in zip("abc", (0, *days), strict=True):
        machine.set_clock(error_days * DAY_SECONDS)
        machine.wait(HOUR_SECONDS)
        put(photos, key)
    machine.set_clock(0)
    put(photos, "d")
    assert [age_hours(photos, key) for key in "abcd"] == [2, 1, 0, 0]
    assert not list(clock_findings())


def test_versions_keep_their_order(machine, photos):
    written = []
    for error_seconds in (0, DAY_SECONDS, 0):
        machine.set_clock(error_seconds)
        written += [put(photos, "k").version_id for _ in range(10)]
    found = key_heads.newest_entries_of_key(photos.pk, "k", 100)
    assert [entry.version_id for entry in found] == written[::-1]


def test_bucket_can_be_created_again(machine, photos):
    machine.set_clock(DAY_SECONDS)
    bucket_writes.delete_bucket(bucket=photos)
    bucket_writes.delete_bucket(bucket=bucket_writes.create_bucket(name="photos"))
    machine.set_clock(0)
    put(bucket_writes.create_bucket(name="photos"), "k")
    assert texts("photos") == {"k": "x"}


@pytest.mark.parametrize("reboots", [False, True])
def test_clock_that_is_wrongly_set_back_moves_nothing(machine, photos, reboots):
    for _ in range(2):
        before = put(photos, "before")
        machine.set_clock(-DAY_SECONDS, reboots=reboots)
        assert not clock_recovery.recover()
        assert put(photos, "meanwhile").hlc > before.hlc
        machine.set_clock(0)
        assert selectors.find_entry(photos, "before").hlc == before.hlc
        assert not list(clock_findings())


def test_after_a_reboot_the_overview_names_the_command(machine, photos, capsys):
    put(photos, "old")
    machine.wait(HOUR_SECONDS)
    machine.set_clock(DAY_SECONDS, reboots=True)
    put(photos, "early")
    machine.wait(HOUR_SECONDS)
    machine.set_clock(0)
    [finding] = clock_findings()
    assert "rs3gw clock --confirm" in finding.detail
    with pytest.raises(SystemExit):
        call_command("clock")
    call_command("clock", "--confirm")
    assert "corrected time: 1." in capsys.readouterr().out
    put(photos, "later")
    assert [age_hours(photos, key) for key in ("old", "early", "later")] == [2, 1, 0]


def test_times_from_before_an_upgrade_are_corrected(machine, photos):
    machine.set_clock(DAY_SECONDS)
    put(photos, "early", "x" * 20_000)
    ClockReading.objects.all().delete()
    machine.set_clock(0)
    assert clock_recovery.confirm_clock() == 1
    assert age_hours(photos, "early") == 0
    machine.wait(HOUR_SECONDS)
    assert tasks.check_clock() == IDLE


def test_deadlines_keep_their_length(machine):
    user = User.objects.create(username="ada")
    older, older_text = people.make_token(user, lifetime_seconds=30 * DAY_SECONDS)
    machine.set_clock(DAY_SECONDS)
    _, text = people.make_token(user, lifetime_seconds=HOUR_SECONDS)
    bandwidth_limits.save_limit(scope="node", bytes_per_second=10**6)
    bandwidth_limits.lift_limit(scope="node", seconds=HOUR_SECONDS)
    Lane.objects.create(destination="b", last_success_at=clock.utcnow())
    machine.set_clock(0)
    assert Lane.objects.get().last_success_at <= clock.utcnow()
    assert people.find_valid_token(text)
    assert BandwidthLimit.objects.get().lifted_until > clock.utcnow()
    machine.wait(HOUR_SECONDS + 60)
    assert not people.find_valid_token(text)
    assert BandwidthLimit.objects.get().lifted_until < clock.utcnow()
    assert people.find_valid_token(older_text).expires_at == older.expires_at


def test_comparison_takes_nothing_from_a_clock_that_is_ahead(machine, photos):
    old = put(photos, "old")
    before = copy_on_join.control_snapshot()
    machine.set_clock(120)
    batch = copy_on_join.batch_from_entries([old, put(photos, "early")])
    bucket_writes.put_bucket_setting(bucket=photos, name="tagging", value="early")
    bucket_writes.create_bucket(name="early")
    machine.error_seconds = 0
    taken = future_changes.acceptable_settings(copy_on_join.control_snapshot())
    assert (taken["buckets"], taken["registers"]) == (before["buckets"], before["registers"])
    assert [event.key for event in future_changes.acceptable_entries(batch).events] == ["old"]


def test_replaced_secret_and_forced_link_do_not_last_a_year(machine):
    machine.set_clock(365 * DAY_SECONDS)
    ClusterSecret.objects.create(name="replaced", ends_at_ms=clock.now_ms())
    PeerLink.objects.create(
        kind="member",
        destination="b",
        traffic=LinkTraffic.values[0],
        force="open",
        force_until=clock.utcnow(),
    )
    machine.set_clock(0)
    assert ClusterSecret.objects.get().ends_at_ms <= clock.now_ms() + 60_000
    assert PeerLink.objects.get().force_until <= clock.utcnow() + timedelta(days=7)


def test_sessions_of_a_deleted_key_stay_ended_when_it_is_created_again(machine):
    users.create_user(user_id="ada")
    machine.set_clock(DAY_SECONDS)
    key, secret = access_keys.create_access_key(owner="ada")
    machine.set_clock(0)
    draft = sessions.Session(user_id="ada", account_id="ada", source_key_id=key.access_key_id)
    session, *_ = sessions.issue_session(draft, duration_seconds=HOUR_SECONDS)
    assert sessions.validate_session(session)
    access_keys.delete_access_key(key)
    access_keys.create_access_key(owner="ada", access_key_id=draft.source_key_id, secret_key=secret)
    with pytest.raises(S3Error, match="ended this session"):
        sessions.validate_session(session)
