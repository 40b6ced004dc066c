"""When a gap in a writer's changes is overdue and must be fetched from a peer."""

from replication.repair.anti_entropy.missing_events import GapTracker


def overdue(watch, own, known, now):
    return watch.overdue(own, known, now=now, grace_seconds=10.0)


def test_gap_is_fetched_from_most_advanced_peer_after_grace_period():
    watch = GapTracker()
    known = {"east-2": {7: 3}, "east-3": {7: 5}}
    assert overdue(watch, {7: 2}, known, 100.0) == []
    assert overdue(watch, {7: 2}, known, 109.9) == []
    assert overdue(watch, {7: 2}, known, 110.0) == [(7, "east-3")]


def test_grace_timer_resets_when_gap_closes_or_shrinks():
    watch = GapTracker()
    known = {"east-2": {7: 3}}
    overdue(watch, {}, known, 100.0)
    assert overdue(watch, {7: 3}, known, 105.0) == []
    assert overdue(watch, {}, known, 111.0) == []
    assert overdue(watch, {}, known, 121.0) == [(7, "east-2")]
    watch.reset_grace_period(7)
    assert overdue(watch, {}, known, 122.0) == []


def test_being_ahead_of_peers_is_not_a_gap():
    assert overdue(GapTracker(), {7: 9}, {"east-2": {7: 3}}, 999.0) == []
