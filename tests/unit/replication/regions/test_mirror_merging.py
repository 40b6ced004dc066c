"""Comparing the terms of mirrors, and merging the states of two regions."""

from dataclasses import replace
from itertools import product

import pytest

from replication.regions.mirrors import core
from replication.regions.mirrors.core import Offer, State, make_terms

US, EU = "us", "eu"
NAMES = ("app", "app-1", "app-12", "logs", "tmp-1")
PATTERNS = ((), ("app*",), ("app-?",), ("app-*", "logs"), ("*-1",), ("*",))
TERMS = [make_terms(include, exclude) for include, exclude in product(PATTERNS, PATTERNS)]


def covered(terms):
    return set(filter(terms.covers, NAMES))


def test_mirror_terms_not_classed_as_wider_include_no_extra_bucket():
    for former, wanted in product(TERMS, TERMS):
        assert core.may_widen_terms(former, wanted) or covered(wanted) <= covered(former)


def test_intersection_of_mirror_terms_includes_only_buckets_in_both():
    for ours, theirs in product(TERMS, TERMS):
        assert covered(core.common_terms(ours, theirs)) <= covered(ours) & covered(theirs)


def offered(state, offer_id, **terms):
    offer = Offer(offer_id=offer_id, origin=US, terms=make_terms(**terms), offered_ms=int(offer_id))
    return replace(state, offer=offer)


def accepted(state):
    return core.accept_offer(state, US, 10)


def exchanged(origin, standby):
    origin = core.merge(origin, standby, own=US, region=EU, now_ms=20)
    return origin, core.merge(standby, origin, own=EU, region=US, now_ms=20)


@pytest.fixture
def states():
    origin, standby = exchanged(offered(State(), "1", include=["app*"]), State())
    return exchanged(origin, accepted(standby))


def test_standby_cannot_widen_mirror_terms_by_claiming_acceptance(states):
    origin, standby = states
    wider = replace(standby.mirror, include=(), writes="both")

    assert exchanged(origin, State(mirror=wider))[0] == origin
    assert exchanged(origin, State(mirror=replace(wider, offer_id="2")))[0] == origin
    assert exchanged(State(), standby)[0] == State()


def test_accepting_withdrawn_mirror_offer_reverts_to_previous_terms(states):
    origin, standby = exchanged(offered(states[0], "2", writes="both"), states[1])

    origin, standby = exchanged(origin.without_offer(), accepted(standby))

    assert (
        core.comparable_terms(standby.mirror)
        == core.comparable_terms(origin.mirror)
        == make_terms(["app*"])
    )


def test_concurrent_bucket_exclusions_from_mirror_are_both_kept(states):
    origin, standby = (
        replace(state, mirror=core.with_terms(state.mirror, make_terms(["app*"], [name]), 15))
        for state, name in zip(states, ("app", "app-1"), strict=True)
    )

    assert [covered(state.mirror) for state in exchanged(origin, standby)] == [{"app-12"}] * 2
