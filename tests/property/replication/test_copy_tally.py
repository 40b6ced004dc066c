"""Whichever copies the announced losses turn out to be, the tally was not better than that."""

from collections import Counter

from hypothesis import given
from hypothesis import strategies as st

from rs3gw.bodies.core.body_placement import Load
from rs3gw.bodies.core.copy_tally import Tally

NODES = st.frozensets(st.sampled_from("abcd"))


@given(bodies=st.lists(st.tuples(NODES, NODES)), live=NODES, copies=st.integers(1, 4))
def test_tally_is_at_least_the_truth_and_equal_without_doubt(bodies, live, copies):
    groups = {nodes: Load(n, n) for nodes, n in Counter(nodes for nodes, _ in bodies).items()}
    doubtful = Counter(name for nodes, lost in bodies for name in nodes & lost)
    tally = Tally(own="a", wanted_copies=copies, groups=groups, live=live, doubtful=doubtful)
    truth = sum(len((nodes - lost) & live) < copies for nodes, lost in bodies)
    assert truth <= tally.short.bodies <= min(len(bodies), truth + doubtful.total())
