"""Link reports of nodes and regions, including invalid ones."""

import json

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from replication.log.core.link_report_format import (
    LinkStatus,
    ReportedLink,
    aggregate_region_links,
    links_from_json,
)

names = st.text(min_size=1, max_size=63)
counts = st.integers(min_value=0, max_value=2**50)
words = st.builds(
    ReportedLink,
    kind=st.sampled_from(["member", "region"]),
    destination=names,
    way=st.sampled_from(LinkStatus),
    waiting=counts,
    waiting_bytes=counts,
    lag_seconds=st.floats(min_value=0, max_value=1e9),
    rate_bytes_per_second=st.floats(min_value=0, max_value=1e12),
    parked=counts,
    problem=st.text(max_size=200),
)
anything = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=80),
    lambda inner: st.lists(inner, max_size=9) | st.dictionaries(st.text(max_size=5), inner),
    max_leaves=8,
)


@given(st.lists(words, max_size=20))
def test_link_reports_round_trip_through_json(said):
    travelled = json.loads(json.dumps([word.to_json() for word in said]))
    assert links_from_json(travelled) == said


@settings(max_examples=60)
@given(anything | st.lists(st.tuples(*[anything] * 9).map(list), max_size=3))
def test_arbitrary_link_report_is_valid_or_rejected(told):
    try:
        found = links_from_json(told)
    except ValueError:
        return
    assert all(0 <= word.lag_seconds < 2**63 for word in found)


@given(st.lists(st.lists(words, max_size=5), max_size=5))
def test_region_report_omits_errors_and_undisclosed_destinations(nodes):
    mine = [word for said in nodes for word in said if word.kind == "region"]
    may_know = frozenset(word.destination for word in mine[::2])
    told = aggregate_region_links(nodes, may_know)
    assert {word.destination for word in told} == may_know
    assert all(word.problem == "" for word in told)
    known = [word for word in mine if word.destination in may_know]
    assert sum(word.waiting for word in told) == sum(word.waiting for word in known)


def test_too_many_link_reports_are_rejected():
    with pytest.raises(ValueError, match="list"):
        links_from_json([ReportedLink(kind="region", destination="a").to_json()] * 501)
