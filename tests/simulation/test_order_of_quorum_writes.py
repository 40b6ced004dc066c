"""No acknowledged quorum write loses against a write that came before it."""

import pytest

from rs3gw.storage.core import siblings
from tests.simulation.ordered_writes import Region
from tests.simulation.seeds import seeds

HISTORIES = 100


class WithLaterTimestamps(Region):
    """Stores a write again with a later time if a member does not serve it, as 0.5.0 does."""

    def write(self, node, write):
        answers = yield from self.push(node, self.store(node, write))
        while rivals := [rival for _, rival in answers.values() if rival]:
            dots = [(value.stamp.actor, value.stamp.seq) for value in write.stored]
            others = [value for value in node.values if value not in write.stored]
            histories = [siblings.causal_context(others), *(rival.seen for rival in rivals)]
            if any(history.covers(*dot) for history in histories for dot in dots):
                break
            node.clock = max(node.clock, rivals[0].hlc)
            answers = yield from self.push(node, self.store(node, write, rivals[0].context))
        if len(answers) >= self.peers_needed:
            yield from self.acknowledge(node, write, confirmed_by=answers)


class TrustingPromises(Region):
    """Takes every other write for a concurrent one, although a note may have been lost."""

    def check_order(self, node, value, has_promises):
        yield
        return has_promises


@pytest.mark.parametrize(("loss", "step_seconds"), [(0, 0.0001), (0.3, 0.0001), (0.1, 0.005)])
@pytest.mark.parametrize("seed", seeds(10))
def test_acknowledged_write_wins_over_every_write_before_it(seed, loss, step_seconds):
    for history in range(seed * HISTORIES, (seed + 1) * HISTORIES):
        region = Region(history, loss=loss, step_seconds=step_seconds).run()
        assert region.lost_writes() == [], f"history {history}"


@pytest.mark.parametrize("faulty", [WithLaterTimestamps, TrustingPromises])
def test_simulator_finds_the_write_that_a_faulty_order_loses(faulty):
    assert any(faulty(history, loss=0.3).run().lost_writes() for history in range(5000))


def test_concurrent_writes_are_all_acknowledged_while_promises_are_kept():
    regions = [Region(history, loss=0.0).run() for history in range(HISTORIES)]
    writes = [write for region in regions for write in region.writes]
    assert any(len(node.values) > 1 for region in regions for node in region.nodes)
    assert [write for write in writes if not write.acknowledged_at] == []
