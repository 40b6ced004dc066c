"""A mirror copies small buckets in groups, and uses jobs only where that is not enough."""

import pytest

from replication.models import CopyJob
from replication.regions.copying import small_buckets
from replication.regions.mirrors import mirror_rules
from tests.helpers.mirrors import fail_over
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    US,
    VERSIONING,
    mirror,
    work,
)

NAMES = [f"bucket-{number:02}" for number in range(12)]


@pytest.fixture
def mirrored(regions):
    """A mirror, and buckets that have no rules yet."""
    us, eu = regions
    mirror(us, eu)
    for name in NAMES:
        us.put(name)
    us.put(NAMES[0], VERSIONING, {"versioning": ""})
    us.put(f"{NAMES[0]}/a", "small")
    return us, eu


def add_rules(region):
    """Return the buckets that got a copy job."""
    with region.entered():
        mirror_rules.run_batch(seconds=600)
        return set(CopyJob.objects.filter(kind="backfill").values_list("bucket", flat=True))


def test_small_buckets_are_copied_and_compared_with_few_requests(mirrored, network):
    us, eu = mirrored
    us.put(f"{NAMES[1]}/deleted")
    us.delete(f"{NAMES[1]}/deleted")
    before = network.requests

    assert add_rules(us) == {NAMES[1]}

    assert network.requests - before <= 3
    assert eu.get(f"{NAMES[0]}/a") == "small"
    assert us.buckets_of(EU)["waiting"] == [NAMES[1]]
    work(us, eu)
    assert us.buckets_of(EU)["copied"] == NAMES

    before = network.requests
    us.api("POST", "jobs/", {"kind": "verify", "region": EU})
    work(us)
    assert 0 < network.requests - before <= 3


def test_buckets_wait_for_jobs_if_the_standby_is_down(mirrored, network):
    us, eu = mirrored
    network.is_cut = True
    assert add_rules(us) == set(NAMES)
    assert us.buckets_of(EU)["waiting"] == NAMES
    network.is_cut = False
    work(us, eu)
    assert (us.buckets_of(EU)["copied"], eu.get(f"{NAMES[0]}/a")) == (NAMES, "small")


def test_bucket_that_changes_before_its_rule_exists_gets_a_job(mirrored, monkeypatch):
    us, eu = mirrored
    copy = small_buckets.copy_before_rules

    def copy_then_write(*arguments):
        digests = copy(*arguments)
        us.put(f"{NAMES[2]}/late", "late")
        return digests

    monkeypatch.setattr(small_buckets, "copy_before_rules", copy_then_write)
    assert add_rules(us) == {NAMES[2]}
    work(us, eu)
    assert eu.get(f"{NAMES[2]}/late") == "late"


def test_new_main_region_starts_jobs_only_for_buckets_that_it_wrote(mirrored, network):
    us, eu = mirrored
    work(us, eu)
    network.is_cut = True
    with eu.entered():
        fail_over(US, main=EU)
    eu.put(f"{NAMES[3]}/a")

    assert add_rules(eu) == {NAMES[3]}
    assert len(eu.rules()) == len(NAMES)
