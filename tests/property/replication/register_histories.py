"""Makes the writes of one register by three nodes that seldom hear each other."""

from hypothesis import strategies as st

from replication.core.register_merging import Written, merge_arrival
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


def merged(writes):
    """Return what a node has that gets these writes in this order."""
    current = writes[0]
    for number, arriving in enumerate(writes[1:], start=1):
        values = [one for one in writes[:number] if one.value]
        deletes = [one for one in writes[:number] if not one.value]
        last_delete = max(deletes, key=lambda one: one.stamp.hlc, default=None)
        current = merge_arrival(GROUPS.merge, current, arriving, last_delete, values.copy)
    return current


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


def writes_in(story):
    """Return the writes of a story such as "0 disable, 1 put"."""
    return writes_of([(int(step[0]), step[2:], False) for step in story.split(", ")])
