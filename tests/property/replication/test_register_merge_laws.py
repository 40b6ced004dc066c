"""Nodes that get the same writes of a register, in any order, end with the same value."""

from itertools import permutations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from replication.core.register_merging import Written, content_of
from rs3gw.s3.accounts.account_registers import GROUPS
from rs3gw.storage.core.siblings import Stamp
from tests.property.replication.register_histories import STEPS, merged, writes_in, writes_of


@settings(max_examples=200, deadline=None)
@given(steps=STEPS, data=st.data())
def test_any_order_of_arrival_gives_the_same_value(steps, data):
    writes = writes_of(steps)
    shuffled = data.draw(st.permutations(writes))

    assert merged(writes) == merged([*shuffled, shuffled[0]]) == merged(writes[::-1])


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        ("0 disable, 1 put", {"is_enabled": False, "policies": {"p": "1", "q": "2"}}),
        ("0 detach, 1 attach", {"attached_policies": ["b"]}),
        ("0 clear, 1 put", {"policies": {"q": "2"}}),
        ("0 disable, 1 hear, 1 enable", {"is_enabled": True}),
        ("0 delete, 1 put", None),
        ("0 delete, 0 create, 1 attach", {"attached_policies": ["a"]}),
        ("0 delete, 1 create, 2 attach", {"attached_policies": ["a"]}),
    ],
)
def test_no_change_is_undone_by_a_concurrent_one(steps, expected):
    for order in permutations(writes_in(steps)):
        value = content_of(merged(order).value)
        assert value is None if expected is None else expected.items() <= value.items()


def test_whole_write_keeps_a_concurrent_revocation():
    writes = writes_of([(0, "disable", False), (1, "put", True)])

    assert merged(writes).value["is_enabled"] is merged(writes[::-1]).value["is_enabled"] is False


@pytest.mark.parametrize(
    "story", ["0 detach, 1 put", "0 disable, 0 clear, 1 attach", "0 delete, 0 create, 1 attach"]
)
def test_repeated_values_give_what_the_lost_writes_would_have_given(story):
    writes, repeats = writes_in(story), []
    for node in (0, 1):
        known = [one for one in writes if one.stamp.actor != 1 - node]
        deleted_hlc = max((one.stamp.hlc for one in known if not one.value), default=0)
        value = GROUPS.merge.repeated(merged(known), 20 + node, deleted_hlc=deleted_hlc)
        repeats.append(Written(value, Stamp(node, 20, 20 + node)))

    assert merged(repeats) == merged(repeats[::-1])
    assert content_of(merged(repeats).value) == content_of(merged(writes).value)
