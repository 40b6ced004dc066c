"""A change from a clock that is ahead stays parked until its time has come, and then arrives."""

import pytest

from replication import tasks
from replication.log.core.clock_skew import wait_seconds
from replication.log.sending import drain
from replication.log.writes import bucket_writes
from replication.models import Delivery
from replication.regions.rules import rule_writes
from rs3gw.common import clock
from rs3gw.common.background_tasks.next_run import AGAIN, IDLE
from rs3gw.storage import selectors
from tests.integration.replication.regions.region_pair import WEST, put, texts

DAY_SECONDS = 86_400


@pytest.fixture
def set_clock(monkeypatch):
    """Return a function that sets the wall clock so many seconds ahead."""
    now, now_ms = clock.now, clock.now_ms

    def move(seconds):
        monkeypatch.setattr(clock, "now", lambda: now() + seconds)
        monkeypatch.setattr(clock, "now_ms", lambda: now_ms() + seconds * 1000)
        monkeypatch.setattr(clock, "utcnow", lambda: clock.from_ms(clock.now_ms()))

    return move


@pytest.fixture
def write_ahead(west, set_clock, monkeypatch):
    """Return a function that writes an object with a wrong clock, and has it refused."""
    monkeypatch.setattr(
        tasks.drain_lane, "apply_async", lambda kwargs, **_: drain.drain(kwargs["lane_id"])
    )
    bucket = bucket_writes.create_bucket(name="photos")
    rule_writes.save_rule(bucket="photos", name="west", region=west)

    def write(seconds):
        set_clock(seconds)
        put(bucket, "early")
        set_clock(0)
        tasks.sweep()
        assert list(Delivery.objects.values_list("state", "cause")) == [("parked", "clock_skew")]

    return write


def has_arrived(regions):
    with regions.at(WEST):
        return "early" in texts("photos")


def test_future_dated_change_arrives_once_clock_catches_up(regions, write_ahead, set_clock):
    write_ahead(90)
    set_clock(30)
    assert tasks.sweep() == AGAIN
    assert (Delivery.objects.get().state, has_arrived(regions)) == ("parked", False)
    set_clock(62)
    tasks.sweep()
    assert (Delivery.objects.get().state, has_arrived(regions)) == ("done", True)
    assert tasks.sweep() == IDLE


def test_change_dated_a_year_ahead_is_retried_daily(regions, write_ahead, set_clock):
    write_ahead(365 * DAY_SECONDS)
    regions.requests.clear()
    for hours in (1, 23, 25, 26, 48):
        set_clock(hours * 3600)
        tasks.sweep()
    assert regions.requests.count("/_cluster/events") == 1
    assert Delivery.objects.get().state == "parked"


def test_change_parked_by_earlier_release_is_retried(regions, write_ahead, set_clock):
    write_ahead(90)
    Delivery.objects.update(next_attempt_at=None)
    set_clock(62)
    tasks.sweep()
    assert has_arrived(regions)


def test_setting_the_senders_clock_back_does_not_delay_a_change(regions, write_ahead, set_clock):
    write_ahead(90)
    # As if the sender's clock had still been wrong when the change was refused.
    set_clock(90)
    Delivery.objects.update(
        settled_at=clock.utcnow(), next_attempt_at=clock.from_ms(clock.now_ms() + 61_000)
    )
    set_clock(62)
    tasks.sweep()
    assert has_arrived(regions)


def test_change_arrives_soon_after_the_receivers_clock_was_behind(
    regions, write_ahead, set_clock, settings, monkeypatch
):
    now_ms = clock.now_ms
    with monkeypatch.context() as patch:
        patch.setattr(clock, "now_ms", lambda: now_ms() - 200_000 * (settings.RS3GW_REGION == WEST))
        put(selectors.find_bucket("photos"), "early")
        tasks.sweep()
    assert not has_arrived(regions)
    set_clock(11)
    tasks.sweep()
    assert has_arrived(regions)


@pytest.mark.parametrize(
    ("ahead_ms", "age_ms", "seconds"),
    [
        pytest.param(90_000, -90_000, 61, id="same-limit"),
        pytest.param(20_000, -20_000, 11, id="lower-limit"),
        pytest.param(None, 0, 60, id="no-figure"),
        pytest.param(3_600_000, 0, 10, id="receiver-is-behind"),
        pytest.param(3_600_000, 80_000, 80, id="receiver-is-still-behind"),
    ],
)
def test_retry_delay_follows_from_the_clock_skew(ahead_ms, age_ms, seconds):
    assert wait_seconds(ahead_ms, age_ms=age_ms, skew_max_seconds=30) == seconds
