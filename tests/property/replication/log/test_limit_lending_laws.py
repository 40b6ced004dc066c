"""The nodes of a region stay within a shared limit together, and use it if they need it."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from replication.log.core import limit_lending
from replication.log.core.limit_lending import Demand, Reading

LIMIT = 200_000.0
ROUNDING = 1e-9
SETTLED_SECONDS = 8
fractions = st.floats(0, 1)
# What a node would send without a limit, as a multiple of the limit.
appetites = st.one_of(st.just(0.0), st.just(5.0), st.floats(0, 1.5))


def names(count):
    return [f"node-{number}" for number in range(count)]


@st.composite
def views(draw):
    """Draw what each node believes of itself and of the nodes that it hears, however wrongly."""
    nodes = names(draw(st.integers(1, 6)))
    demands = st.builds(Demand, fractions, fractions).map(
        lambda one: Demand(one.used, max(one.used, one.need))
    )
    return {
        node: draw(st.dictionaries(st.sampled_from(nodes), demands)) | {node: draw(demands)}
        for node in nodes
    }


@given(views())
def test_node_lends_at_most_what_it_leaves_unused_and_only_to_nodes_that_it_hears(seen):
    part = limit_lending.own_part(len(seen))
    for node, demands in seen.items():
        loans = limit_lending.lend(node, demands, len(seen))
        assert sum(loans.values()) <= max(0.0, part - demands[node].used) + ROUNDING
        assert loans.keys() <= demands.keys() - {node}
        assert all(loan > 0 for loan in loans.values())


@given(st.lists(st.floats(0, 10), max_size=8), st.integers(1, 8))
def test_node_may_use_at_least_its_part_and_at_most_the_limit(loans, nodes):
    assert 1 / nodes <= limit_lending.allowed_share(loans, nodes) <= 1


class Region:
    """Nodes that measure, report and lend once a second; a report arrives a second later."""

    def __init__(self, count):
        self.nodes, self.now = names(count), 0
        self.paid = dict.fromkeys(self.nodes, 0.0)
        self.readings = dict.fromkeys(self.nodes, ())
        self.reports = {node: (Demand(), {}) for node in self.nodes}

    def run(self, seconds, wanted, deaf=frozenset()):
        """Return the mean share of each node; `deaf` has the pairs of listener and unheard node."""
        before = dict(self.paid)
        for _ in range(seconds):
            self.now += 1
            self.reports = {
                node: self._tick(node, appetite, deaf)
                for node, appetite in zip(self.nodes, wanted, strict=False)
            }
        return [(self.paid[node] - before[node]) / seconds / LIMIT for node in self.nodes]

    def _tick(self, node, appetite, deaf):
        heard = {
            other: report
            for other, report in self.reports.items()
            if other != node and (node, other) not in deaf
        }
        loans = [lent.get(node, 0.0) for _, lent in heard.values()]
        share = limit_lending.allowed_share(loans, len(self.nodes))
        self.paid[node] += min(share, appetite) * LIMIT
        reading = Reading(
            at=self.now, paid_bytes=self.paid[node], allowed_bytes_per_second=share * LIMIT
        )
        self.readings[node] = limit_lending.add_reading(self.readings[node], reading)
        own = limit_lending.demand_of(self.readings[node], LIMIT)
        demands = {other: demand for other, (demand, _) in heard.items()} | {node: own}
        return own, limit_lending.lend(node, demands, len(self.nodes))


@st.composite
def changes(draw, of=appetites):
    count = draw(st.integers(1, 6))
    return [draw(st.lists(of, min_size=count, max_size=count)) for _ in range(2)]


@given(changes(st.sampled_from([0.0, 5.0])))
def test_busy_nodes_divide_the_whole_limit_equally_soon_after_a_change(change):
    before, after = change
    region = Region(len(after))
    region.run(20, before)
    region.run(SETTLED_SECONDS, after)
    busy = sum(map(bool, after))
    expected = [1 / busy if appetite else 0.0 for appetite in after]
    assert region.run(1, after) == pytest.approx(expected, abs=0.01)


@given(changes())
def test_region_sends_what_its_nodes_want_up_to_the_limit(change):
    before, after = change
    region = Region(len(after))
    region.run(20, before)
    region.run(SETTLED_SECONDS, after)
    assert 0.9 * min(1.0, sum(after)) - ROUNDING <= sum(region.run(10, after)) <= 1.1


@given(changes(), st.data())
def test_nodes_that_do_not_hear_each_other_stay_within_the_limit_together(change, data):
    before, after = change
    region = Region(len(after))
    nodes = st.sampled_from(region.nodes)
    deaf = data.draw(st.frozensets(st.tuples(nodes, nodes)))
    region.run(20, before)
    region.run(SETTLED_SECONDS, after, deaf)
    shares = region.run(10, after, deaf)
    assert sum(shares) <= 1.02
    for share, appetite in zip(shares, after, strict=True):
        assert share >= min(appetite, 1 / len(after)) - ROUNDING
