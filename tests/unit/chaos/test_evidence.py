"""The check that the answers of several nodes could be those of one store."""

import pytest

from tests.faults.chaos.one_store.evidence import Attempt, Change, Race, Sight, Surprise, violations


def race(*statuses):
    attempts = (Attempt(node, f"of-{node}", status) for node, status in enumerate(statuses))
    return Race("k", "If-Match", tuple(attempts))


def shows(value):
    return Sight("k", 1, value, "listing")


def kinds(*history):
    return [sentence.partition(":")[0] for sentence in violations(history)]


def test_newest_value_of_each_subject_passes():
    written = [shows(""), Change("k", 0, "a"), Change("other", 0, "b"), shows("a")]
    assert not kinds(*written, Change("k", 2, ""), shows(""))


@pytest.mark.parametrize(
    ("newest", "shown"), [("new", "old"), ("new", ""), ("", "old"), ("new", "never written")]
)
def test_any_other_value_is_stale(newest, shown):
    assert kinds(Change("k", 0, "old"), Change("k", 2, newest), shows(shown)) == ["stale listing"]


@pytest.mark.parametrize(
    ("statuses", "found"),
    [
        ((412, 200, 412), []),
        ((200, 409, 412), []),
        ((200, 200, 412), ["2 winners"]),
        ((409, 409, 412), ["0 winners"]),
        ((200, 404, 412), ["wrong answer"]),
    ],
)
def test_race_needs_one_winner_and_losers_that_are_told_so(statuses, found):
    assert kinds(race(*statuses)) == found


@pytest.mark.parametrize(("shown", "is_stale"), [("of-1", False), ("of-0", True), ("old", True)])
def test_only_the_winner_may_be_shown_after_a_race(shown, is_stale):
    assert bool(kinds(Change("k", 0, "old"), race(412, 200), shows(shown))) == is_stale


def test_unexpected_status_is_reported_with_its_request():
    [sentence] = violations([Surprise(2, "PUT b/k tagging", "404")])
    assert sentence == "wrong answer: node 2 gave PUT b/k tagging 404"
