"""With the same changes, no task reads or sends more beside many objects than beside few."""

import pytest

from replication.regions.copying import sum_answers
from replication.repair.anti_entropy import index_sums
from replication.repair.healing import audits, scrub
from rs3gw.bodies import table_answers
from rs3gw.common.background_tasks import declarations
from tests.simulation.regions.day.cost_meter import Meter
from tests.simulation.regions.day.two_sites import Plan, two_sites

FEW, MANY = 4200, 12_600
DAY = {"changes": 40, "periods": 2, "rounds": 3, "main_nodes": 2}
DAY["backup"] = {"monthly_read_back_bytes": 2**20}
OBJECTS = {"sharing": 1, "bodies_per_file": 8, "percent_under_rules": 80}
# One pass over the added objects takes at least three times as many steps, or bytes.
SLACK, SLACK_SHARE = MANY - FEW, 0.1


@pytest.fixture
def low_budgets(settings, monkeypatch, tmp_path):
    """Each budget, sample and page is used up beside few objects too."""
    settings.RS3GW_DATA_DIR = tmp_path
    settings.RS3GW_INLINE_BODY_MAX_BYTES = 100
    settings.RS3GW_SCRUB_ROWS_PER_DAY = settings.RS3GW_USAGE_CHECK_ROWS_PER_DAY = 1000
    settings.RS3GW_SCRUB_BYTES_PER_DAY = 50 * 2**20
    settings.RS3GW_COMPARE_VERSIONS_MAX = 100
    settings.RS3GW_DELETE_GUARD_COUNT = 1
    for module, name in (
        (audits, "SAMPLE_BODIES"),
        (scrub, "SAMPLE_BODIES"),
        (table_answers, "SAMPLE_BODIES"),
        (sum_answers, "BODY_CHECK_ROWS"),
        (index_sums, "COMPARISON_ROWS"),
        (index_sums, "RECOUNT_ROWS"),
    ):
        monkeypatch.setattr(module, name, 50)


def day_beside(objects, directory):
    meter = Meter(is_precise=True)
    with two_sites(Plan(objects=objects, **DAY, **OBJECTS), directory, meter) as sites:
        sites.set_up()
        meter.begin()
        sites.pass_day()
        sites.fail_over()
    return meter


def growths(few, many):
    for name, cost in many.costs.items():
        for unit in ("steps", "sent_bytes"):
            if cost[unit] > (1 + SLACK_SHARE) * few.costs[name][unit] + SLACK:
                yield f"{name}: {cost[unit]:,} {unit} instead of {few.costs[name][unit]:,}"
                grown = many.statements_of(name) - few.statements_of(name)
                yield from (f"  {count:+,} steps: {text}" for text, count in grown.most_common(3))


def test_no_task_costs_more_beside_more_objects(transactional_db, low_budgets, tmp_path):
    few, many = (day_beside(objects, tmp_path / str(objects)) for objects in (FEW, MANY))

    scheduled = {task.name for task in declarations.load_all() if task.schedule}
    assert not scheduled - many.costs.keys(), "The day must give each task a run."
    if found := list(growths(few, many)):
        pytest.fail("\n".join(found), pytrace=False)
