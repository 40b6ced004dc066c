"""Neither site calls a standby complete while an import has objects left to copy."""

import json

import pytest

from replication.jobs import controls
from rs3gw.command_line import printing
from tests.helpers.fixtures.staged_imports import advance_import, start_import
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    US,
    exchange_reports,
    findings,
    mirror,
    page,
    repair,
)

ALL = {"copied", "in sync", "has a copy", "all clear"}


@pytest.fixture
def mirrored(regions):
    us, eu = regions
    assert us.put("books") == us.put("books/a", "first") == us.put("other") == 200
    mirror(us, eu, exclude=["scratch"])
    repair(us, eu)
    assert claims(us) == claims(eu) == ALL
    return us, eu


def claims(region):
    """Return the good things that a region says about the bucket."""
    [status], overview = region.api("GET", "mirrors/")["results"], region.api("GET", "overview")
    found = {
        "copied": "books" in status["buckets"]["copied"]["names"],
        "in sync": region.api("GET", "cluster/sync")["links"][0]["is_in_sync"],
        "has a copy": "books" not in overview["buckets_without_remote_copy"],
        "all clear": "first_copy_running" not in json.dumps(overview),
    }
    return {name for name, is_claimed in found.items() if is_claimed}


def import_books(us, eu, **options):
    with us.entered():
        job = start_import("books", **options)
    repair(us, eu)
    return job


def test_both_sites_name_the_import_until_it_has_copied_all(mirrored):
    us, eu = mirrored
    job = import_books(us, eu)

    for region, other in ((us, EU), (eu, US)):
        assert claims(region) == set()
        groups = region.buckets_of(other)
        assert groups == {
            "covered": ["books", "other"],
            "copied": ["other"],
            "waiting": ["books"],
            "importing": ["books"],
        }
        status = region.api("GET", f"mirrors/{other}")
        assert "an import has not copied yet: books" in " ".join(printing.mirror(status))
        [reason] = region.api("GET", "cluster/sync")["links"][0]["reasons"]
        assert "has not copied all objects of books" in reason
        assert "An import has yet to copy objects of books" in findings(region)
        assert "Still being imported" in page(region, "mirrors/")

    with us.entered():
        advance_import(job, "protect")
    repair(us, eu)
    assert claims(us) == claims(eu) == ALL


def test_standby_remembers_the_import_when_the_main_site_is_lost(mirrored, network):
    us, eu = mirrored
    import_books(us, eu)
    exchange_reports((us, EU), (eu, US))
    del network.sites[US]

    assert claims(eu) == set()
    assert eu.buckets_of(US)["importing"] == ["books"]
    plan = eu.api("GET", "failover")
    assert plan["buckets_without_remote_copy"] == ["books"]
    assert "has not copied all objects of books" in str(plan["mirror"]["notes"])


def test_cancelled_import_from_drives_leaves_the_standby_incomplete(mirrored):
    us, eu = mirrored
    job = import_books(us, eu, is_from_drives=True)
    with us.entered():
        controls.cancel(job, author="")
    repair(us, eu)
    exchange_reports((us, EU), (eu, US))

    assert claims(us) == claims(eu) == set()
    assert "has not copied all objects of books" in str(
        eu.api("GET", "failover")["mirror"]["notes"]
    )


def test_import_outside_the_mirror_does_not_count(mirrored):
    us, eu = mirrored
    us.put("scratch")
    with us.entered():
        start_import("scratch")
    repair(us, eu)

    assert claims(us) == claims(eu) == ALL
