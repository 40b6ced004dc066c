"""Circuit breakers are rows shared by both processes, and lanes obey them."""

from datetime import timedelta
from types import SimpleNamespace

import pytest
from django.conf import settings as node_settings

from cluster import transport as cluster_transport
from cluster.errors import PeerRefused
from cluster.services import hooks
from replication.log.core.circuit_breaker import BreakerState, Outcome, Permission
from replication.log.errors import ControlError
from replication.log.sending import (
    deliveries,
    drain,
    lanes,
    large_transfers,
    link_breakers,
    operator_actions,
)
from replication.log.sending.worker_wakeup import WorkerNotifier
from replication.models import Lane, LinkTraffic, PeerLink
from rs3gw.common import clock, identity
from rs3gw.storage import clock_shards

pytestmark = pytest.mark.usefixtures("db")
KEY = link_breakers.member_key("node-2", LinkTraffic.DATA)
CONTROL = link_breakers.member_key("node-2")


@pytest.fixture(autouse=True)
def no_worker_wakeups(monkeypatch):
    monkeypatch.setattr(WorkerNotifier, "notify", lambda *_, **__: None)
    monkeypatch.setattr(link_breakers, "start_probe", lambda key: None)


def row(key=KEY):
    return PeerLink.objects.get(destination=key.destination, traffic=key.traffic)


def fail(times, key=KEY, outcome=Outcome.UNREACHABLE):
    for _ in range(times):
        link_breakers.record_outcome(key, outcome, "no route")


def move_probe(seconds, key=KEY):
    """Make the next probe due in so many seconds, as another process would see it."""
    PeerLink.objects.filter(destination=key.destination, traffic=key.traffic).update(
        probe_at=clock.utcnow() + timedelta(seconds=seconds), probed_at=None
    )
    link_breakers.clear_cache()


def lane(**fields):
    return Lane.objects.create(destination_kind="member", destination="node-2", **fields)


def test_link_row_is_written_only_when_breaker_opens(django_assert_num_queries):
    link_breakers.get(KEY)
    with django_assert_num_queries(0):
        fail(node_settings.RS3GW_BREAKER_FAILURES - 1)
        link_breakers.record_outcome(KEY, Outcome.OK)
        fail(node_settings.RS3GW_BREAKER_FAILURES - 1)
    fail(1)
    assert (row().state, row().cause, row().reason) == ("open", "unreachable", "no route")
    link_breakers.clear_cache()
    assert link_breakers.send_permission(KEY) is Permission.WAIT


@pytest.mark.parametrize(
    ("fault", "permission"), [(b"clock", Permission.PROBE), (b"key", Permission.WAIT)]
)
def test_message_ends_the_wait_only_after_a_refusal_for_the_clock(fault, permission):
    body = b'{"code": "NotAPeer", "message": "", "facts": {"fault": "%s", "ahead_seconds": 400}}'
    outcome = link_breakers.classify_error(PeerRefused("node-2", 401, body % fault))
    link_breakers.record_outcome(KEY, outcome, "any words")
    assert row().cause == "config_error"
    move_probe(200)
    link_breakers.on_member_message("node-2")
    assert link_breakers.send_permission(KEY) is permission


def test_only_one_process_may_probe_an_open_circuit_breaker():
    fail(5)
    move_probe(-1)
    assert link_breakers.send_permission(KEY) is Permission.PROBE
    link_breakers.clear_cache()
    assert link_breakers.send_permission(KEY) is Permission.WAIT
    assert link_breakers.record_outcome(KEY, Outcome.OK) is True
    assert row().state == "closed"
    assert link_breakers.send_permission(KEY) is Permission.SEND


def test_circuit_breaker_probe_can_be_claimed_only_once():
    fail(5)
    move_probe(-1)
    assert link_breakers._claim_probe(KEY, clock.now()) is True
    assert link_breakers._claim_probe(KEY, clock.now()) is False


def test_message_from_unreachable_member_triggers_breaker_probe():
    resting = lane(next_attempt_at=clock.utcnow() + timedelta(minutes=4))
    fail(5)
    link_breakers.on_member_message("node-2")
    resting.refresh_from_db()
    assert resting.next_attempt_at is None
    assert row().state == "open"
    assert link_breakers.send_permission(KEY) is Permission.PROBE


def test_message_from_member_returning_errors_triggers_no_early_probe():
    fail(5, outcome=Outcome.FAILED)
    before = row().probe_at
    link_breakers.on_member_message("node-2")
    assert row().probe_at == before
    link_breakers.on_member_recovered("node-2")
    assert row().probe_at < before


def test_member_failure_opens_its_breakers_immediately():
    identity.ensure()
    clock_shards.init_clock()
    hooks.node_state_changed("node-2", "failed")
    assert {r.traffic: r.state for r in PeerLink.objects.all()} == {
        "data": "open",
        "control": "open",
    }
    assert link_breakers.should_skip_member("node-2")


def test_lane_waits_while_breaker_is_open(monkeypatch):
    fail(5)
    resting = lane()
    monkeypatch.setattr(drain, "route_of", lambda lane: object())
    assert drain.drain(resting.pk) == 0
    resting.refresh_from_db()
    assert resting.next_attempt_at == row().probe_at
    assert resting.attempts == 0


def test_idle_transfer_stream_still_probes_and_closes_breaker(monkeypatch):
    route = SimpleNamespace(connect=lambda: SimpleNamespace(ping=lambda: None), events_max=10)
    monkeypatch.setattr(large_transfers, "route_of", lambda lane: route)
    resting = lane()
    fail(node_settings.RS3GW_BREAKER_FAILURES - 1)
    large_transfers.send_stream(resting.pk, "medium/rule")
    fail(1)
    assert link_breakers.get(KEY).state is BreakerState.OPEN, (
        "nothing was sent, so nothing was learnt"
    )
    move_probe(-1)
    large_transfers.send_stream(resting.pk, "medium/rule")
    assert row().state == "closed"


def test_busy_response_halves_window_without_counting_as_failure():
    busy = cluster_transport.PeerRefused("a:1", 429, b"", retry_after_seconds=3)
    held = lanes.take_lease(lane(cursor=7).pk, clock.utcnow())
    drain._back_off(held, busy)
    held.refresh_from_db()
    wait_seconds = (held.next_attempt_at - clock.utcnow()).total_seconds()
    assert 2 < wait_seconds < 5
    assert (held.cursor, held.attempts, held.last_error) == (7, 0, "")
    assert deliveries.window(KEY).of(500) == 250
    assert link_breakers.get(KEY).state is BreakerState.CLOSED


def test_lost_lease_does_not_count_as_peer_failure():
    held = lanes.take_lease(lane().pk, clock.utcnow())
    for _ in range(10):
        drain._back_off(held, link_breakers.RequestNotSent("The lease was lost."))
    assert link_breakers.get(KEY).failures == 0


def test_recovered_peer_starts_with_a_tenth_of_the_send_window():
    fail(5)
    move_probe(-1)
    assert link_breakers.send_permission(KEY) is Permission.PROBE
    deliveries.shrink_window_for_probe(KEY)
    assert deliveries.window(KEY).of(500) == 1
    deliveries.record_success(KEY, 0.1)
    assert deliveries.window(KEY).of(500) == 50


def test_unauthorized_response_opens_breaker_as_config_error():
    link_breakers.record_outcome(
        KEY, link_breakers.classify_error(cluster_transport.PeerRefused("a:1", 401, b"")), "401"
    )
    assert (row().state, row().cause) == ("open", "config_error")


def test_operator_can_force_breaker_state_temporarily():
    fail(5)
    operator_actions.force_link(row(), is_open=False, seconds=60, author="ann")
    link_breakers.clear_cache()
    assert link_breakers.send_permission(KEY) is Permission.SEND
    operator_actions.force_link(row(), is_open=True, seconds=60, author="ann")
    assert link_breakers.send_permission(KEY) is Permission.WAIT
    assert row().force_by == "ann"
    operator_actions.clear_forced_state(row())
    assert row().force == ""
    with pytest.raises(ControlError, match="at most 7 days"):
        operator_actions.force_link(row(), is_open=True, seconds=10**9, author="ann")


def test_link_rows_exist_only_for_current_destinations():
    gone = lane()
    Lane.objects.create(destination_kind="region", destination="west")
    link_breakers.ensure_rows()
    found = set(PeerLink.objects.values_list("kind", "destination", "traffic"))
    assert found == {
        ("member", "node-2", "data"),
        ("member", "node-2", "control"),
        ("region", "west", "data"),
    }
    gone.delete()
    link_breakers.ensure_rows()
    assert set(PeerLink.objects.values_list("destination", flat=True)) == {"west"}


def test_clock_set_back_does_not_keep_breaker_open():
    fail(5)
    move_probe(3600 * 5)
    assert link_breakers.send_permission(KEY) is Permission.PROBE


def test_link_of_a_returning_member_is_probed_although_nothing_waits_for_it(monkeypatch):
    probed = []
    monkeypatch.setattr(link_breakers, "start_probe", probed.append)
    lane()
    link_breakers.on_member_failed("node-2")
    link_breakers.on_member_recovered("node-2")
    assert set(probed) == {KEY, CONTROL}


@pytest.mark.parametrize("is_being_probed", [False, True])
def test_answered_heartbeat_lets_writers_use_a_member_at_once(is_being_probed):
    resting = lane(next_attempt_at=clock.utcnow() + timedelta(minutes=4))
    link_breakers.on_member_failed("node-2")
    move_probe(240)
    move_probe(-1 if is_being_probed else 240, CONTROL)
    link_breakers.send_permission(CONTROL)

    hooks.member_answered("node-2")
    # A request from the time of the cut may still fail.
    fail(1, CONTROL)

    link_breakers.clear_cache()
    assert not link_breakers.should_skip_member("node-2")
    resting.refresh_from_db()
    assert resting.next_attempt_at is None
    assert link_breakers.send_permission(KEY) is Permission.PROBE


def test_answered_heartbeat_does_not_close_the_link_to_a_full_member():
    fail(1, CONTROL, Outcome.PEER_FULL)
    hooks.member_answered("node-2")
    assert link_breakers.should_skip_member("node-2")


def test_probe_that_a_restart_has_interrupted_is_repeated_without_traffic(monkeypatch):
    probed = []
    monkeypatch.setattr(link_breakers, "start_probe", probed.append)
    fail(5)
    move_probe(-1)
    assert link_breakers.send_permission(KEY) is Permission.PROBE
    hooks.member_answered("node-2")
    assert probed == []
    move_probe(-1)
    hooks.member_answered("node-2")
    assert probed == [KEY]
