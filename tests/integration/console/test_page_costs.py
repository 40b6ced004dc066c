"""No page of the admin, REST list or metric reads more because there are more objects."""

import pytest

from rs3gw.common import process_state
from tests.helpers.large_data import sqlite_steps
from tests.helpers.mirrors import activate_mirror
from tests.integration.console import page_tour

ROWS = 3000
# Reading a tenth of the rows takes more instructions than this.
FEW_STEPS = 900
# What bounds a page beside millions of objects, lowered so that thousands reach it.
LIMITS = {
    "replication.regions.rules.admin.preview_panel.SECONDS_MAX": 0,
    "replication.repair.placement.move_previews.EXACT_BODIES_MAX": 100,
    "replication.repair.protection.degraded_objects.READ_ROWS_MAX": 300,
    "replication.repair.protection.goal_progress.COUNTED_ROWS_MAX": 100,
    "replication.repair.protection.object_counts.SAMPLE_BODIES": 100,
    "rs3gw.kms.admin.COUNT_SECONDS": 0,
    "rs3gw.s3.finding.index_batches.BATCH_ROWS": 200,
    "rs3gw.s3.finding.index_batches.STEP_SECONDS": 0,
    "rs3gw.s3.lifecycle.preview.VERSIONS_MAX": 100,
    "rs3gw.s3.objects.restoring.COUNTED_MAX": 100,
    "rs3gw.s3.objects.selection.SHOWN_COUNT_MAX": 100,
    "rs3gw.storage.index_window.ROWS_MAX": 200,
    "rs3gw.storage.listing.SEARCH_SECONDS": 0,
    "rs3gw.storage.local_writes.SEARCH_SECONDS_MAX": 0,
    "rs3gw.storage.usage.STEP_ROWS": 200,
}


def rough_steps():
    return sqlite_steps(every=20)


def steps_without_caches(client, visit):
    process_state.reset()
    with rough_steps() as steps:
        visit.send(client)
    return steps.count


@pytest.mark.parametrize("role", ["lone node", "main site", "standby"])
def test_no_page_reads_more_beside_twice_the_objects(
    console, node, region, put_object, settings, monkeypatch, role
):
    page_tour.refuse_connections(monkeypatch)
    for name, value in LIMITS.items():
        monkeypatch.setattr(name, value)
    page_tour.set_up(console, region, put_object)
    if role != "lone node":
        page_tour.add_members(settings, node)
        activate_mirror(
            region.name, origin=region.name if role == "standby" else settings.RS3GW_REGION
        )
    page_tour.add_rows(0, ROWS)
    page_tour.count_copies()
    pages = page_tour.tour(console, region, rough_steps)
    assert len(pages) > 300
    costly = [visit for visit, steps in pages.items() if steps.count > FEW_STEPS]
    few = {visit: steps_without_caches(console, visit) for visit in costly}

    page_tour.add_rows(ROWS, 2 * ROWS)
    page_tour.count_copies()
    growth = {visit: steps_without_caches(console, visit) - few[visit] for visit in costly}
    assert {visit: steps for visit, steps in growth.items() if steps > FEW_STEPS} == {}
