"""Comparing the terms of mirrors, and merging the states of two regions."""

from dataclasses import replace
from itertools import product

import pytest

from replication.regions.core.mirror_agreement import Offer, Offers
from replication.regions.mirrors import core
from replication.regions.mirrors.core import State, make_terms
from rs3gw.common import json_codec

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
    offer = Offer(offer_id=offer_id, origin=US, offered_ms=int(offer_id))
    return replace(state, offer=offer.with_terms(make_terms(**terms)))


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


def test_state_has_the_json_that_807d75d1_stores_and_sends():
    terms = {"include": ["app-*"], "exclude": [], "writes": "main", "since_ms": 0}
    offer = {**terms, "offer_id": "2", "origin": US, "offered_ms": 2, "is_declined": False}
    mirror = {**terms, "origin": US, "mirror_id": "1", "offer_id": "1", "revisions": [terms]}
    mirror |= {"adopted": ["a", "b", "c"], "foreign": [], "inherited": ["ap"], "unrelated": []}
    mirror |= {"standbys": [{**terms, "region": "ap"}], "announced_standbys": []}
    stored = {"mirror": None, "offer": offer, "ended": ["0"]}
    sent = {**stored, "mirror": mirror, "last_mirror_ms": 5, "is_unfilled": False}

    state = core.parse_state(US, sent)

    assert (state.mirror.region, state.to_json()) == (US, sent)
    assert json_codec.encode(Offers(offer=state.offer, ended=state.ended)) == stored


@pytest.mark.parametrize("wrong", [{"offer_id": "x"}, {"include": ["A/b"]}, {"writes": "none"}])
def test_invalid_offer_of_another_region_is_refused(wrong):
    offer = {"offer_id": "2", "origin": US, "offered_ms": 2, **wrong}
    with pytest.raises(ValueError, match=r"hexadecimal|pattern|writes"):
        core.parse_state(US, {"offer": offer})
