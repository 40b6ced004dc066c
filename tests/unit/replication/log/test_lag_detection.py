"""When a node knows that it lags, and so must not report a key as missing on its own."""

from replication.repair.core.missing_changes import GRACE_SECONDS, START_SECONDS_MAX, LagTracker

PEERS = ("east-2", "east-3")
LATER = 100.0


def is_behind(tracker, peers, now):
    return now >= tracker.current_until(peers, now)


def up_to_date_node():
    """Return the mind of a node that has heard its peers and lacks nothing."""
    found = LagTracker(0.0)
    for peer in PEERS:
        found.record(peer, {7: 5}, {7: 5}, 1.0)
    return found


def test_starting_node_counts_as_behind_until_all_peers_report():
    mind = LagTracker(0.0)
    assert is_behind(mind, PEERS, 1.0)
    mind.record("east-2", {}, {}, 1.0)
    assert is_behind(mind, PEERS, 1.0)
    mind.record("east-3", {}, {}, 1.0)
    assert not is_behind(mind, PEERS, 1.0)


def test_startup_wait_for_unresponsive_peer_is_bounded():
    mind = LagTracker(0.0)
    assert not is_behind(mind, PEERS, START_SECONDS_MAX)
    assert not is_behind(LagTracker(0.0), (), 0.0)


def test_missing_change_counts_as_lag_only_after_grace_period():
    mind = up_to_date_node()
    mind.record("east-2", {7: 6}, {7: 5}, LATER)
    assert not is_behind(mind, PEERS, LATER)
    assert is_behind(mind, PEERS, LATER + GRACE_SECONDS)
    mind.discard_arrived({7: 6})
    assert not is_behind(mind, PEERS, LATER + GRACE_SECONDS)


def test_briefly_trailing_a_busy_writer_is_not_lag():
    mind = up_to_date_node()
    for step in range(20):
        mind.record("east-2", {7: 10 + step}, {7: 9 + step}, LATER + step)
        assert not is_behind(mind, PEERS, LATER + step)


def test_new_gap_does_not_reset_lag_timer():
    mind = up_to_date_node()
    mind.record("east-2", {7: 6}, {7: 5}, LATER)
    mind.record("east-3", {7: 90}, {7: 5}, LATER + GRACE_SECONDS)
    assert is_behind(mind, PEERS, LATER + GRACE_SECONDS)


def test_report_from_lagging_peer_does_not_mark_node_behind():
    mind = up_to_date_node()
    mind.record("east-2", {7: 2}, {7: 5, 8: 1}, LATER)
    assert not is_behind(mind, PEERS, 2 * LATER)
