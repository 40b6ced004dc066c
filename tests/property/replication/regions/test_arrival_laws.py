"""Laws of the reports of which changes have arrived in other regions."""

from hypothesis import given
from hypothesis import strategies as st

from replication.log.core.applied_by_all import numbers_to_ranges
from replication.regions.core.arrival import ArrivalStatus, overall_status
from replication.regions.core.lane_reports import Progress, report_from_json, report_to_json

PENDING, COMPLETED, FAILED = ArrivalStatus.PENDING, ArrivalStatus.COMPLETED, ArrivalStatus.FAILED
NUMBERS = st.sets(st.integers(1, 20))


@st.composite
def progresses(draw):
    """Return progress beside the sets of numbers that it was made of."""
    through = draw(st.integers(0, 20))
    failed = {n for n in draw(NUMBERS) if n <= through}
    waiting = {n for n in draw(NUMBERS) if n <= through} - failed
    word = Progress(
        through, tuple(numbers_to_ranges(waiting)), tuple(numbers_to_ranges(failed)), 10
    )
    return word, set(range(1, through + 1)) - failed - waiting, failed


@given(progresses(), st.integers(1, 25), st.integers(0, 20))
def test_status_is_completed_only_if_delivered_under_current_rule(made, seq, since_ms):
    """Finds a range that is read as its ends, and a report that is older than the rule."""
    word, delivered, failed = made
    assert word.has_sent(seq, rule_since_ms=since_ms) == (seq in delivered and since_ms <= 10)
    assert word.has_failed(seq) == (seq in failed)
    assert delivered >= set(range(1, word.all_sent_through + 1))


@given(progresses(), st.sampled_from(["eu-west-1", "ap-south-1"]))
def test_arrival_report_round_trips_through_json(made, region):
    told = {region: {256: made[0]}}
    assert report_from_json(report_to_json(told)) == told


@given(st.lists(st.sampled_from([PENDING, COMPLETED, FAILED]), min_size=1))
def test_overall_status_is_worst_of_all_regions(statuses):
    assert overall_status(statuses) is max(statuses, key=[COMPLETED, PENDING, FAILED].index)
    assert overall_status([]) is None
