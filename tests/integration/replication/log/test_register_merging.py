"""Nodes that get the same writes of a register, in any order, end with the same value."""

from itertools import count, permutations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from replication.core.register_merging import Written, content_of
from replication.log import register_store
from rs3gw.s3.accounts.account_registers import GROUPS, as_revoked
from rs3gw.storage.core.siblings import Stamp

NEW = {"is_enabled": True, "attached_policies": ["a"], "policies": {"p": "1"}}
CHANGES = {
    "disable": as_revoked,
    "enable": lambda value: {**value, "is_enabled": True},
    "attach": lambda value: {**value, "attached_policies": [*value["attached_policies"], "b"]},
    "detach": lambda value: {**value, "attached_policies": value["attached_policies"][1:]},
    "put": lambda value: {**value, "policies": {**value["policies"], "q": "2"}},
    "clear": lambda value: {**value, "policies": {}},
}
STEPS = st.lists(
    st.tuples(
        st.integers(0, 2),
        st.sampled_from([*CHANGES, "delete", "create", "hear", "hear"]),
        # A node of 807d75d1 writes all fields, and carries those along that it does not know.
        st.sampled_from([False, False, False, True]),
    ),
    max_size=9,
)
pytestmark = pytest.mark.django_db
_names = map(str, count())


def merged(writes):
    """Return what a node has that gets these writes in this order."""
    name = next(_names)
    for value, stamp in writes:
        register_store.write(GROUPS.scope, name, value, stamp=stamp, author="")
    last = GROUPS.last_write(name)
    return Written(last.json, last.stamp)


def writes_of(steps):
    """Let three nodes take steps; each knows its own writes, and those that it has heard."""
    writes = [Written(NEW, Stamp(9, 1, 1))]
    known = [writes.copy() for _ in range(3)]
    for time, (node, step, is_whole) in enumerate(steps, start=2):
        if step == "hear":
            known[node] += [one for one in known[node - 1] if one not in known[node]]
            continue
        current, value = merged(known[node]), NEW if step == "create" else None
        if step in CHANGES and current.value:
            value = CHANGES[step](current.value)
            if not is_whole:
                value = GROUPS.merge.changed(current, current.value, value, time)
        writes.append(Written(value, Stamp(node, time, time)))
        known[node].append(writes[-1])
    return writes


@settings(max_examples=40, deadline=None)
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
    taken = [(int(step[0]), step[2:], False) for step in steps.split(", ")]
    for order in permutations(writes_of(taken)):
        value = content_of(merged(order).value)
        assert value is None if expected is None else expected.items() <= value.items()


def test_whole_write_keeps_a_concurrent_revocation():
    writes = writes_of([(0, "disable", False), (1, "put", True)])

    assert merged(writes).value["is_enabled"] is merged(writes[::-1]).value["is_enabled"] is False
