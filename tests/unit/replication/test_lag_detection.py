"""When a node knows that it lacks changes, and so may not deny what it does not find."""

from replication.repair.core.missing_changes import MOMENT_SECONDS, START_SECONDS_MAX, Shortfall

PEERS = ("east-2", "east-3")
LATER = 100.0


def settled():
    """Return the mind of a node that has heard its peers and lacks nothing."""
    found = Shortfall(0.0)
    for peer in PEERS:
        found.record(peer, {7: 5}, {7: 5}, 1.0)
    return found


def test_a_node_that_has_just_started_may_be_behind_until_it_heard_its_peers():
    mind = Shortfall(0.0)
    assert mind.is_behind(PEERS, 1.0)
    mind.record("east-2", {}, {}, 1.0)
    assert mind.is_behind(PEERS, 1.0)
    mind.record("east-3", {}, {}, 1.0)
    assert not mind.is_behind(PEERS, 1.0)


def test_a_silent_peer_is_not_waited_for_for_ever():
    mind = Shortfall(0.0)
    assert not mind.is_behind(PEERS, START_SECONDS_MAX)
    assert not Shortfall(0.0).is_behind((), 0.0)


def test_a_change_on_its_way_is_no_shortfall_and_one_that_does_not_come_is():
    mind = settled()
    mind.record("east-2", {7: 6}, {7: 5}, LATER)
    assert not mind.is_behind(PEERS, LATER)
    assert mind.is_behind(PEERS, LATER + MOMENT_SECONDS)
    mind.settle({7: 6})
    assert not mind.is_behind(PEERS, LATER + MOMENT_SECONDS)


def test_a_node_that_is_always_a_moment_behind_a_busy_writer_is_not_behind():
    mind = settled()
    for step in range(20):
        mind.record("east-2", {7: 10 + step}, {7: 9 + step}, LATER + step)
        assert not mind.is_behind(PEERS, LATER + step)


def test_news_of_more_does_not_make_an_old_shortfall_young():
    mind = settled()
    mind.record("east-2", {7: 6}, {7: 5}, LATER)
    mind.record("east-3", {7: 90}, {7: 5}, LATER + MOMENT_SECONDS)
    assert mind.is_behind(PEERS, LATER + MOMENT_SECONDS)


def test_a_peer_that_is_behind_itself_tells_of_no_shortfall():
    mind = settled()
    mind.record("east-2", {7: 2}, {7: 5, 8: 1}, LATER)
    assert not mind.is_behind(PEERS, 2 * LATER)
