"""Laws of what paired regions have in common.

Mistakes that these find: a shared region that replaces one of this region's own, a name that is
another one after it went there and back, and rows that depend on what was heard first.
"""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from replication.core.rules import Rule
from replication.log.registers import shared_scopes
from replication.regions.core.shares import (
    HOMED,
    REGION_SCOPE,
    RULE_SCOPE,
    Offer,
    OfferStatus,
    Share,
    agreed_shares,
    check_shares,
    exported_name,
    local_name,
    refusal_reason,
    register_name,
    resolve_shared_regions,
    resolve_shared_rules,
    share_needed_to_receive,
    share_needed_to_send,
    with_start_times,
)

OWN, OTHER = "us-east-1", "eu-west-1"
names = st.sampled_from(["archive", "logs", "x", OWN, OTHER])
homes = st.sampled_from([OTHER, "ap-south-1", "sa-east-1"])
kinds = st.sampled_from(sorted(HOMED))
wishes = st.sets(st.sampled_from(Share)).map(
    lambda shares: with_start_times({}, shares, len(shares))
)


def value_of(name, region):
    rule = Rule(name=name, bucket="b", region=region)
    return {**rule.to_json(), "bucket": "b", "region": region, "region_home": ""}


offers = st.builds(
    lambda name, home, region, since_ms: Offer(
        share=Share.RULES,
        name=name,
        home=home,
        value=value_of(name, region),
        since_ms=since_ms,
    ),
    names,
    homes,
    names,
    st.integers(0, 3),
)
# A region shares one thing under a name.
offered = st.lists(offers, max_size=6, unique_by=lambda offer: (offer.home, offer.name))


@given(kinds, names)
def test_shared_register_name_round_trips_between_regions(share, name):
    at_home = HOMED[share], register_name(share, name, "")
    abroad = exported_name(*at_home, own=OWN)
    assert (
        abroad
        == (f"shared:{OWN}", register_name(share, name, OWN))
        == local_name(*abroad, own=OTHER)
    )
    assert local_name(*exported_name(*abroad, own=OTHER), own=OWN) == at_home
    assert share_needed_to_receive(shared_scopes(), *abroad, own=OTHER, sender=OWN) is share
    assert share_needed_to_receive(shared_scopes(), *abroad, own=OWN, sender=OTHER) is share
    # What is at home there stays between the two.
    assert share_needed_to_send(shared_scopes(), *abroad, {"kind": "s3"}, to=OWN) is share
    assert share_needed_to_send(shared_scopes(), *abroad, {"kind": "s3"}, to="ap-south-1") is None
    assert share_needed_to_receive(shared_scopes(), *abroad, own="ap-south-1", sender=OTHER) is None


def test_pairing_key_is_never_shared_or_replaced():
    pair, s3 = {"pairing_key": "sealed"}, {"kind": "s3"}
    assert share_needed_to_send(shared_scopes(), REGION_SCOPE, OTHER, pair, to=OTHER) is None
    for value, known in ((pair, None), (s3, pair), (None, pair)):
        assert refusal_reason(REGION_SCOPE, OTHER, value, known)
    assert share_needed_to_receive(shared_scopes(), "pairing", OTHER, own=OWN, sender=OTHER) is None
    assert refusal_reason(RULE_SCOPE, "r", value_of("r", "x"), value_of("r", "y"))


@given(offered, st.sets(names), st.randoms())
def test_shared_regions_never_override_local_ones(found, own_names, rng):
    decided = resolve_shared_regions(found, own=OWN, own_names=own_names)
    shuffled = rng.sample(found, len(found))
    assert resolve_shared_regions(shuffled, own=OWN, own_names=own_names) == decided
    in_effect = [each.offer.name for each in decided if each.standing is OfferStatus.IN_EFFECT]
    assert len(in_effect) == len(set(in_effect))
    assert not set(in_effect) & (own_names | {OWN})
    # Nothing is lost: it is in effect, or somebody can read why not.
    assert len(decided) == len(found)
    assert all((each.standing is OfferStatus.IN_EFFECT) != bool(each.reason) for each in decided)


@given(offered, st.sets(names.filter(lambda name: name != OWN)), st.randoms())
def test_shared_rule_applies_only_if_its_destination_is_known(found, known, rng):
    regions = dict.fromkeys(known, "")
    decided = resolve_shared_rules(found, own=OWN, own_rules=[], regions=regions)
    shuffled = rng.sample(found, len(found))
    assert resolve_shared_rules(shuffled, own=OWN, own_rules=[], regions=regions) == decided
    for each in decided:
        target = each.offer.value["region"]
        if each.standing is OfferStatus.IN_EFFECT:
            assert target in known and target != OWN
        else:
            assert each.reason
    # Another region's endpoint of that name is no destination of theirs.
    elsewhere = dict.fromkeys(known, "us-east-1")
    again = resolve_shared_rules(found, own=OWN, own_rules=[], regions=elsewhere)
    assert all(each.standing is not OfferStatus.IN_EFFECT for each in again)


@given(wishes, wishes)
def test_regions_share_only_setting_kinds_that_both_enabled(ours, theirs):
    assert agreed_shares(ours, theirs) == agreed_shares(theirs, ours)
    assert set(agreed_shares(ours, theirs)) == set(ours) & set(theirs)


def test_rules_can_be_shared_only_together_with_region_definitions():
    with pytest.raises(ValueError, match="share regions too"):
        check_shares(["rules"])
    with pytest.raises(ValueError, match="cannot be shared"):
        check_shares(["buckets"])
