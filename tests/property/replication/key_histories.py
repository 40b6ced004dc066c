"""Generate histories of one key, and merge them."""

from hypothesis import strategies as st

from rs3gw.storage.core.siblings import Sibling, Stamp, causal_context, join


@st.composite
def histories(draw):
    """Return writes of three nodes to one key; each saw what some earlier ones left."""
    held = dict.fromkeys((1, 2, 3), ())
    writes = []
    for _ in range(draw(st.integers(1, 7))):
        actor = draw(st.sampled_from((1, 2, 3)))
        for index in draw(st.sets(st.integers(0, 6), max_size=3)):
            if index < len(writes):
                held[actor] = join(held[actor], writes[index]).siblings
        seq = 1 + sum(w.stamp.actor == actor for w in writes)
        # Clocks are as wrong as they like: the set may not depend on them.
        stamp = Stamp(actor, seq, draw(st.integers(0, 9)))
        write = Sibling(stamp, causal_context(held[actor]), draw(st.booleans()))
        held[actor] = join(held[actor], write).siblings
        writes.append(write)
    return writes


def joined(writes):
    state = ()
    for write in writes:
        state = join(state, write).siblings
    return state
