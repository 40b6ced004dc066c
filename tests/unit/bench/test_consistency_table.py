"""The table of `make bench-consistency`."""

from tests.bench.consistency_bench import BEFORE, NOW, table
from tests.bench.consistency_loads import Cost


def test_ratios_compare_the_versions_round_by_round():
    before = [Cost(100, 1), Cost(200, 2), Cost(400, 4)]
    now = [Cost(50, 2), Cost(300, 1), Cost(200, 8)]

    text = table({"mixed": {BEFORE: before, NOW: now}})

    assert text.endswith("| mixed | 200 | 200 | 0.50 | 2.00 ms | 2.00 ms | 2.00 | - | - |")


def test_stale_reads_of_a_single_round_are_shown():
    text = table({"next": {NOW: [Cost(100, 1, 0), Cost(100, 1, 0), Cost(100, 1, 0.03)]}})

    assert text.endswith("| next | 100 | 1.00 ms | 1.00 % |")
