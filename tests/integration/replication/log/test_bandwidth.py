"""Bandwidth limits: how operators set them and how transfers obey them, on a fake clock."""

import subprocess
from types import SimpleNamespace

import pytest

from replication.core.rule_options import PriorityClass
from replication.log.core.bandwidth_shares import ActiveLimit, Traffic
from replication.log.errors import ControlError
from replication.log.sending import limit_overview, throttling
from replication.log.sending.throttling import Meter
from replication.log.writes import bandwidth_limits
from replication.manager import AdvancedReplicationManager
from replication.models import BandwidthLimit, Lane, LaneState
from replication.regions.connections import region_writes
from replication.regions.copying import job_sender
from replication.regions.rules import rule_writes
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.common import clock, identity
from rs3gw.common.environment.broker_url import PIPES, redis_program
from tests.integration.replication.fake_clock import Clock

KIB = 1024


@pytest.fixture
def lane(bucket):
    region_writes.save_region(name="eu", endpoints=["127.0.0.2:9"], pairing_key="k" * 40)
    return Lane.objects.create(destination_kind="region", destination="eu")


@pytest.fixture
def rule(lane):
    def save(**options):
        eu = region_writes.save_region(name="eu", endpoints=["127.0.0.2:9"])
        row = rule_writes.save_rule(name="photos-to-eu", bucket="photos", region=eu, **options)
        return row.to_rule()

    return save


def seconds_for(lane, rule, size_bytes):
    began = clock.monotonic()
    sending = throttling.Flow(lane, rule, lambda: False)
    assert sum(map(len, sending.paced([bytes(size_bytes)]))) == size_bytes
    return clock.monotonic() - began


def test_lowest_bandwidth_limit_applies(lane, rule, monkeypatch):
    wanted = rule(bandwidth_bytes_per_second=300 * KIB)
    Clock(monkeypatch)
    assert seconds_for(lane, wanted, 3000 * KIB) == pytest.approx(10, rel=0.03)
    bandwidth_limits.save_limit(scope="bucket", name="photos", bytes_per_second=200 * KIB)
    assert seconds_for(lane, wanted, 2000 * KIB) == pytest.approx(10, rel=0.03)
    bandwidth_limits.save_limit(scope="region", name="eu", bytes_per_second=100 * KIB)
    assert seconds_for(lane, wanted, 1000 * KIB) == pytest.approx(10, rel=0.03)
    AdvancedReplicationManager().set_bandwidth_limit(50 * KIB)
    assert seconds_for(lane, wanted, 500 * KIB) == pytest.approx(10, rel=0.03)


def test_traffic_to_members_is_not_limited(lane, monkeypatch):
    Clock(monkeypatch)
    AdvancedReplicationManager().set_bandwidth_limit(KIB)
    member = Lane.objects.create(destination_kind="member", destination="node-2")
    assert seconds_for(member, None, 1000 * KIB) == 0


def test_lifted_limit_applies_again_after_expiry(lane, rule, monkeypatch):
    wanted = rule(bandwidth_bytes_per_second=100 * KIB)
    time = Clock(monkeypatch)
    bandwidth_limits.lift_limit(scope="rule", name="photos-to-eu", seconds=60)
    assert throttling.rule_limits(wanted) == ()
    assert seconds_for(lane, wanted, 1000 * KIB) == 0
    time.now += 61
    assert throttling.rule_limits(wanted) == (ActiveLimit("rule/photos-to-eu", 100.0 * KIB),)
    bandwidth_limits.lift_limit(scope="rule", name="photos-to-eu", seconds=60)
    bandwidth_limits.lift_limit(scope="rule", name="photos-to-eu", seconds=0)
    assert throttling.rule_limits(wanted) != ()


def test_transfer_throttled_too_long_is_halted(lane, rule, monkeypatch):
    wanted = rule(bandwidth_bytes_per_second=KIB, priority_class=PriorityClass.BULK)
    Clock(monkeypatch)
    throttling.meter.take(throttling.rule_limits(wanted), Traffic.BULK, 100 * KIB)
    with pytest.raises(TransferInterrupted):
        seconds_for(lane, wanted, KIB)


@pytest.mark.parametrize(
    ("asked", "why"),
    [
        ({"scope": "region", "name": "mars"}, "There is no region 'mars'"),
        ({"scope": "bucket", "name": "mars"}, "There is no bucket 'mars'"),
        ({"scope": "node", "name": "mars"}, "takes no name"),
        ({"scope": "rule", "name": "photos-to-eu"}, "set in the rule"),
        ({"scope": "moon"}, "one of node, region, bucket, rule"),
        ({"bytes_per_second": 10}, "from 1024"),
        ({"schedule": [{"days": "mon"}]}, "Window 1 of the schedule"),
    ],
)
def test_invalid_limit_is_rejected(lane, asked, why):
    with pytest.raises(ControlError, match=why):
        bandwidth_limits.save_limit(**{"scope": "node", "bytes_per_second": 2048, **asked})
    assert not BandwidthLimit.objects.exists()


def test_rule_with_invalid_schedule_is_rejected(rule):
    with pytest.raises(ControlError, match="Window 1 of the schedule"):
        rule(schedule=({"days": ["mon"]},))


def test_pausing_lane_interrupts_its_transfers_but_not_copy_jobs(lane, monkeypatch):
    Lane.objects.update(state=LaneState.PAUSED)
    monkeypatch.setattr(throttling, "REFRESH_SECONDS", 0)
    with pytest.raises(TransferInterrupted):
        seconds_for(lane, None, KIB)

    def send(_):
        return sum(map(len, throttling.throttle_chunks([bytes(KIB)]))), []

    assert job_sender.send_throttled("eu", SimpleNamespace(send=send), [], lambda: False) == (
        KIB,
        [],
    )


def test_processes_without_redis_share_a_limit_through_a_file(db, settings, tmp_path):
    settings.CELERY_BROKER_URL, settings.RS3GW_DATA_DIR = PIPES, tmp_path
    bounds = [ActiveLimit("node/", 1000.0)]
    one, other = Meter(), Meter()
    one.take(bounds, Traffic.NORMAL, 100_000)
    tickets = other.take(bounds, Traffic.NORMAL, 1000)
    assert other.wait_seconds(bounds, Traffic.NORMAL, tickets) > 50

    (tmp_path / "run" / "limits.json").write_text('{"cut off')
    tickets = other.take(bounds, Traffic.NORMAL, 30_000)
    assert 0 < other.wait_seconds(bounds, Traffic.NORMAL, tickets) <= 30


def test_processes_share_a_limit_through_redis_and_survive_its_loss(db, settings, tmp_path):
    identity.ensure()
    path = tmp_path / "redis.sock"
    command = [redis_program(), "--port", "0", "--unixsocket", str(path), "--save", ""]
    server = subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.DEVNULL)
    try:
        deadline = clock.monotonic() + 30
        while not path.exists() and clock.monotonic() < deadline:
            clock.sleep(0.01)
        settings.CELERY_BROKER_URL = f"redis+socket://{path}"
        bounds = [ActiveLimit("node/", 1000.0)]
        one, other = Meter(), Meter()
        one.take(bounds, Traffic.NORMAL, 100_000)
        tickets = other.take(bounds, Traffic.NORMAL, 1000)
        assert other.wait_seconds(bounds, Traffic.NORMAL, tickets) > 50
    finally:
        server.kill()
        server.wait()
    # The 100 s of the other process are forgotten, and this one still keeps the limit.
    tickets = other.take(bounds, Traffic.NORMAL, 30_000)
    assert 0 < other.wait_seconds(bounds, Traffic.NORMAL, tickets) <= 30


def test_lone_node_remembers_the_peak_rate_of_a_limit(lane, rule, monkeypatch):
    wanted = rule(bandwidth_bytes_per_second=100 * KIB)
    time = Clock(monkeypatch)
    seconds_for(lane, wanted, 2000 * KIB)
    time.now += 60
    (limit,) = limit_overview.read().limits
    assert limit.current_bytes_per_second == 0
    assert limit.peak_bytes_per_second == pytest.approx(100 * KIB, rel=0.05)
