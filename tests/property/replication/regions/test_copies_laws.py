"""Exactly the items that a copy lacks are found, once each; rules apply in rank order."""

from hypothesis import given
from hypothesis import strategies as st

from replication.core.events import EventKind, ReplicationEvent
from replication.core.filters import ReplicationFilter
from replication.core.index_digest import Cause, Item
from replication.core.owed import Owed, owed
from replication.core.rules import Rule, may_widen_selection, sort_by_priority
from replication.regions.core.copy_comparison import (
    ComparisonResponse,
    checksum_of,
    find_differences,
)

KEYS = st.sampled_from(["a", "a/b", "b", "c", "d"])
ITEMS = st.builds(
    Item,
    key=KEYS,
    version_id=st.sampled_from(["null", "v1"]),
    actor=st.integers(1, 3),
    seq=st.integers(1, 20),
    kind=st.sampled_from(["live", "tombstone", "marker", "attribute"]),
)
SETS = st.frozensets(ITEMS, max_size=20)
WRITTEN = st.dictionaries(st.integers(1, 3), st.integers(0, 20))
RULES = st.lists(
    st.builds(
        Rule,
        name=st.uuids().map(str),
        bucket=st.sampled_from(["photos", "films"]),
        region=st.just("west"),
        priority=st.integers(1, 3),
        filter=st.builds(ReplicationFilter, st.sampled_from(["", "a", "a/"])),
        since_hlc=st.integers(0, 3),
    ),
    max_size=6,
    unique_by=lambda rule: rule.name,
)
EVENTS = st.builds(
    ReplicationEvent,
    kind=st.just(EventKind.PUT_OBJECT),
    bucket=st.sampled_from(["photos", "films", "other", ""]),
    key=KEYS,
    hlc=st.integers(0, 4),
    origin_region=st.sampled_from(["east", "west"]),
)


@given(SETS, SETS, SETS, WRITTEN)
def test_each_version_missing_at_destination_is_reported_once(named, lacking, others, written):
    known = {(item.key, item.version_id) for item in named}
    answer = ComparisonResponse(lacking=lacking, others=tuple(others))
    found = find_differences(named, answer, known=known, written=written)
    told = [item for difference in found for item in difference.only_here]
    assert sorted(told) == sorted(named & lacking)


@given(SETS, SETS, WRITTEN)
def test_remote_only_version_counts_as_deleted_only_if_written_locally(named, others, written):
    known = {(item.key, item.version_id) for item in named}
    found = find_differences(
        named, ComparisonResponse(others=tuple(others)), known=known, written=written
    )
    gone = {item for difference in found for item in difference.only_there}
    assert all(difference.cause == Cause.DELETED_HERE for difference in found)
    assert gone == {
        item
        for item in others
        if item.kind in {"live", "marker"}
        and item.seq <= written.get(item.actor, 0)
        and (item.key, item.version_id) not in known
    }


@given(SETS, SETS)
def test_comparison_checksums_match_exactly_for_equal_version_sets(one, other):
    assert (checksum_of(one) == checksum_of(sorted(other, reverse=True))) == (one == other)


@given(RULES, EVENTS)
def test_highest_ranked_matching_rule_is_chosen(rules, event):
    def matches(rule):
        in_reach = rule.bucket == event.bucket and event.hlc >= rule.since_hlc
        return in_reach and rule.filter.matches(event.key, {})

    wanted = [rule for rule in sort_by_priority(rules) if matches(rule)]
    chosen = owed(sort_by_priority(rules), event, own_region="east")
    assert chosen == (Owed(wanted[0]) if wanted and event.origin_region == "east" else None)


@given(RULES, RULES, EVENTS)
def test_rule_that_is_not_widened_selects_no_new_events(former, later, event):
    for old, new in zip(former, later, strict=False):
        if not may_widen_selection(old, new) and owed([new], event, own_region="east"):
            assert owed([old], event, own_region="east")
