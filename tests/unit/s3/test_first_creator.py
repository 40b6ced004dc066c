"""One node creates the first login of a new region, and none does in a region that has one."""

import itertools
from dataclasses import replace

import pytest

from rs3gw.s3.accounts.core.first_creator import (
    Choice,
    Credential,
    Holding,
    Outcome,
    Report,
    choose,
)

NAMES = "abcd"


def node(name, seeds, login=Holding.AWAITED):
    return Report(node_id=name, address=name, seeds=list(seeds), login=login, key=Holding.NONE)


def known_to(name, nodes):
    known = set(nodes[name].seeds)
    for _ in nodes:
        known |= {seed for one in known for seed in nodes[one].seeds}
    return known


def test_nodes_that_share_any_seed_choose_the_same_creator_whatever_their_seeds_are():
    def seed_lists(name):
        others = NAMES.replace(name, "")
        return [one for count in (1, 2, 3) for one in itertools.combinations(others, count)]

    for seeds in itertools.product(*map(seed_lists, NAMES)):
        nodes = {name: node(name, one) for name, one in zip(NAMES, seeds, strict=True)}
        known = {name: known_to(name, nodes) for name in nodes}
        creators = [
            name
            for name, own in nodes.items()
            if choose(Credential.LOGIN, own, {one: nodes[one] for one in known[name]}).creator
            == own
        ]
        are_two_regions = any(not x & y for x, y in itertools.combinations(known.values(), 2))
        assert len(creators) == (2 if are_two_regions else 1), seeds


def test_lowest_address_waits_while_any_node_is_silent():
    answers = {"b": node("b", "ac"), "c": None}

    assert choose(Credential.LOGIN, node("a", "bc"), answers) == Choice(Outcome.UNKNOWN)


@pytest.mark.parametrize("holding", [Holding.PRESENT, Holding.CREATED])
def test_one_node_with_a_login_ends_the_wait(holding):
    holder = node("b", "ac", holding)
    choice = choose(Credential.LOGIN, node("a", "bc"), {"b": holder, "c": None})

    assert choice == Choice(Outcome.EXISTS, holder if holding is Holding.CREATED else None)


def test_node_that_would_not_create_a_login_is_passed_over():
    own, answers = node("b", "a"), {"a": node("a", "b", Holding.NONE), "b": node("b", "a")}

    assert choose(Credential.LOGIN, own, answers) == Choice(Outcome.CHOSEN, own)
    assert choose(Credential.KEY, own, answers) == Choice(Outcome.NOBODY)


def test_seeds_may_name_a_node_otherwise_than_it_advertises_itself():
    first, second = node("a", ["name-of-b"]), replace(node("b", ["name-of-a"]), address="0")
    answers = {"name-of-a": first, "name-of-b": second}

    assert {choose(Credential.LOGIN, one, answers).creator.node_id for one in (first, second)} == {
        "b"
    }
