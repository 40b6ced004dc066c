"""Laws of the figures that charts are drawn from."""

import math

from hypothesis import given
from hypothesis import strategies as st

from replication.core.link_figures import AgeHistogram, LinkStats, combine_links, combine_spans

seconds = st.floats(min_value=0.0, max_value=1e7)
counts = st.integers(min_value=0, max_value=10**12)
figures = st.builds(
    LinkStats,
    p50_seconds=st.none() | seconds,
    p95_seconds=st.none() | seconds,
    oldest_seconds=seconds,
    waiting=counts,
    waiting_bytes=counts,
    rate_bytes_per_second=st.integers(min_value=0, max_value=10**9).map(float),
    parked=counts,
)


@given(st.lists(seconds, min_size=1, max_size=200), st.floats(min_value=0.01, max_value=1.0))
def test_percentile_is_accurate_to_five_percent(ages_seconds, share):
    ages = AgeHistogram()
    for age_seconds in ages_seconds:
        ages.add(age_seconds)
    exact = sorted(ages_seconds)[math.ceil(share * len(ages_seconds)) - 1]
    assert math.isclose(ages.percentile(share), max(0.001, exact), rel_tol=0.05)


@given(st.lists(seconds, max_size=50), st.lists(seconds, max_size=50))
def test_merged_histograms_equal_single_histogram(left, right):
    apart, rest, whole = AgeHistogram(), AgeHistogram(), AgeHistogram()
    for counter, ages_seconds in ((apart, left), (rest, right), (whole, left + right)):
        for age_seconds in ages_seconds:
            counter.add(age_seconds)
    apart.add_all(rest)
    assert apart.percentile(0.95) == whole.percentile(0.95)


@given(st.lists(figures, min_size=1, max_size=15))
def test_rollup_keeps_maximum_lag_and_backlog(spans):
    whole = combine_spans(spans)
    assert whole.lag_seconds == max(
        (span.lag_seconds for span in spans if span.lag_seconds is not None), default=None
    )
    assert whole.waiting == max(span.waiting for span in spans)
    least = min(span.rate_bytes_per_second for span in spans)
    most = max(span.rate_bytes_per_second for span in spans)
    assert least * (1 - 1e-9) <= whole.rate_bytes_per_second <= most * (1 + 1e-9)


@given(st.lists(figures, max_size=15))
def test_combined_lag_is_that_of_slowest_link(links):
    whole = combine_links(links)
    assert whole.parked == sum(link.parked for link in links)
    assert (whole.lag_seconds or 0) == max((link.lag_seconds or 0 for link in links), default=0)


def test_idle_link_has_no_lag():
    assert LinkStats().lag_seconds is None
    assert AgeHistogram().percentile(0.5) is None
