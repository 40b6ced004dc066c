"""Comparisons and planned fail-overs read what differs, and find it in a bucket of any size."""

from contextlib import ExitStack, contextmanager
from datetime import timedelta
from uuid import uuid4

import pytest

from cluster.rpc import call
from replication.log.sending import event_transport
from replication.log.writes import object_writes
from replication.models import (
    AcceptedDifference,
    CopyJob,
    IndexChange,
    IndexSumState,
    ReplicationEventRecord,
    ReplicationRegion,
)
from replication.regions.connections import region_writes
from replication.regions.copying import (
    compare_and_copy,
    copy_answers,
    differing_spans,
    job_scheduler,
    remote_index,
    unsendable_gaps,
)
from replication.regions.core import copy_comparison
from replication.regions.failover import report_exchange
from replication.regions.region_endpoints import COPY_SUMS
from replication.regions.sending import region_routes
from replication.repair.anti_entropy import index_sums
from rs3gw.common import clock, process_state
from rs3gw.storage import selectors, usage
from rs3gw.storage.core.attribute_merging import RETENTION, retention_value
from rs3gw.storage.models import Bucket, ObjectVersion, VersionAttribute
from tests.helpers.large_data import add_small_objects, add_versions, sqlite_steps
from tests.integration import healing_rounds
from tests.integration.replication.lock_settings import configure
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    US,
    fail_over,
    mirror,
    work,
)

TAGS = "<Tagging><TagSet><Tag><Key>a</Key><Value>1</Value></Tag></TagSet></Tagging>"
VERSIONED = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
RENAMED = {"transforms": [{"kind": "prefix", "from": "", "to": "old/"}]}
FILTERED = {"filter": {"prefix": "k00"}}


@pytest.fixture
def sites(regions, settings, monkeypatch):
    settings.RS3GW_COMPARE_MARGIN_SECONDS = -60
    monkeypatch.setattr(unsendable_gaps, "RECHECK_DELAY_SECONDS", 0)
    monkeypatch.setattr(differing_spans, "RECHECKED_SPANS", 0)
    assert regions[0].put("books") == regions[0].put("books/k00z", "text") == 200
    return regions


@pytest.fixture
def compare(sites, settings):
    """Run the scheduled comparison, and return its job."""

    def run():
        with sites[0].entered():
            settings.RS3GW_COMPARE_INTERVAL_SECONDS = 1e-6
            job_scheduler.start_due_comparisons()
            settings.RS3GW_COMPARE_INTERVAL_SECONDS = 0
            job_scheduler.run_job_round()
            return CopyJob.objects.get(name=f"verify:{EU}")

    return run


@pytest.fixture
def small_budget(settings, monkeypatch):
    settings.RS3GW_COMPARE_VERSIONS_MAX = 20
    monkeypatch.setattr(compare_and_copy, "PAGE_ROWS", 11)


def fill(site, start, stop):
    with site.entered():
        add_small_objects(selectors.find_bucket("books"), [f"k{n:05}" for n in range(start, stop)])


def copy(sites, rule):
    """Copy the bucket by a rule with these options, or with None by a mirror."""
    if rule is None:
        mirror(*sites)
    else:
        sites[0].api("POST", "rules/", {"name": "out", "bucket": "books", "region": EU, **rule})
    settle(sites)


def settle(sites):
    work(*sites)
    for site in sites:
        with site.entered():
            ReplicationEventRecord.objects.exclude(key="").delete()
            index_sums.update()
            usage.measure()
            healing_rounds.settle()


def lose(site, key):
    with site.entered():
        assert ObjectVersion.objects.filter(
            bucket__in=list(Bucket.objects.all()), key=key
        ).delete()[0]


def retain(key, until):
    text = f"{until:%Y-%m-%dT%H:%M:%S}.000Z"
    object_writes.set_attribute(
        bucket=selectors.get_bucket("books"),
        key=key,
        version_id=None,
        name=RETENTION,
        value=lambda entry: retention_value("COMPLIANCE", text, entry.headers.lock),
    )


@contextmanager
def steps_of(sites):
    with ExitStack() as stack:
        counters = []
        for site in sites:
            stack.enter_context(site.entered())
            counters.append(stack.enter_context(sqlite_steps()))
        yield counters


def costs_at_two_sizes(sites, rule, compare, action):
    costs = []
    fill(sites[0], 0, 1000)
    copy(sites, rule)
    for size in (1000, 3000):
        fill(sites[0], 1000, size)
        compare()
        compare()
        settle(sites)
        with pytest.MonkeyPatch.context() as patch, steps_of(sites) as counters:
            patch.setattr(index_sums, "COMPARISON_ROWS", 0)
            action()
        costs.append(sum(one.count for one in counters))
    return costs


@pytest.mark.parametrize("rule", [None, {"destination_bucket": "other"}, FILTERED], ids=str)
def test_comparison_costs_the_same_beside_more_objects(sites, compare, rule):
    def lose_and_repair():
        lose(sites[1], "k00500")
        job = compare()
        assert (job.repaired, job.left, job.done_objects) == (1, 0, job.total_objects)

    small, large = costs_at_two_sizes(sites, rule, compare, lose_and_repair)
    assert large < 1.2 * small


def test_failover_and_the_way_back_cost_the_same_beside_more_objects(sites, compare):
    us, eu = sites

    def there_and_back():
        lose(eu, "k00500")
        assert fail_over(us, eu)["main_site"] == EU
        assert eu.get("books/k00500") == "k00500"
        assert fail_over(eu, us)["main_site"] == US

    small, large = costs_at_two_sizes(sites, None, compare, there_and_back)
    assert large < 1.2 * small


def test_finding_out_whether_a_bucket_has_copies_reads_none_of_its_own_objects(sites):
    eu = sites[1]
    assert eu.put("books") == 200
    fill(eu, 0, 2000)
    settle(sites)

    def has_copies():
        with eu.entered(), sqlite_steps() as steps:
            found = report_exchange.is_replicated_with(US, "books")
        assert steps.count < 2000
        return found

    assert not has_copies()
    with eu.entered():
        ObjectVersion.objects.filter(key="k01999").update(origin_region=US)
    assert has_copies()


def test_removed_region_leaves_no_accepted_differences(sites, compare):
    us = sites[0]
    fill(us, 1000, 1300)
    copy(sites, FILTERED)
    compare()
    with us.entered():
        assert AcceptedDifference.objects.exists()
        region_writes.delete_region(region=ReplicationRegion.objects.get(), rules=["out"])
        assert not AcceptedDifference.objects.exists()


def test_failover_reads_only_the_keys_that_differ_even_if_they_are_scattered(sites, monkeypatch):
    us, eu = sites
    fill(us, 0, 1000)
    copy(sites, None)
    lost, asked, compare_keys = {"k00100", "k00400", "k00700"}, set(), remote_index.compare
    for key in lost:
        lose(eu, key)

    def record(sender, destination, span, expected):
        asked.update(one.item.key for one in expected)
        return compare_keys(sender, destination, span, expected)

    monkeypatch.setattr(remote_index, "compare", record)
    assert (fail_over(us, eu)["main_site"], asked) == (EU, lost)


def test_way_back_is_refused_if_a_large_bucket_lacks_one_version(sites):
    us, eu = sites
    fill(us, 0, 1000)
    copy(sites, None)
    fail_over(us, eu)
    lose(us, "k00z")
    row = fail_over(eu, us)
    assert (row["main_site"], "k00z of books" in row["status"]) == (EU, True)


@pytest.mark.parametrize("rule", [None, FILTERED], ids=str)
def test_lost_tags_missed_deletes_and_rows_lost_by_the_disk_are_found(sites, compare, rule):
    us, eu = sites
    fill(us, 0, 600)
    assert us.put("books/k00010", TAGS, {"tagging": ""}) == 200
    copy(sites, rule)
    assert compare().differing == 0
    lose(us, "k00z")
    lose(eu, "k00300")
    with eu.entered():
        IndexChange.objects.all().delete()
        VersionAttribute.objects.all().delete()
    assert compare().causes == {"attribute": 1, "deleted_here": 1, "missing_there": 1}
    work(us, eu)
    assert (eu.get("books/k00z"), eu.get("books/k00300"), compare().differing) == (404, "k00300", 0)


def test_key_with_more_versions_than_fit_in_a_request_is_copied_and_compared(
    sites, compare, monkeypatch
):
    for module in (copy_answers, copy_comparison):
        monkeypatch.setattr(module, "ITEMS_MAX", 20)
    us, eu = sites
    assert us.put("books", VERSIONED, {"versioning": ""}) == 200
    with us.entered():
        ids = add_versions(selectors.find_bucket("books"), "state", 50)
    for version in ids[:25]:
        assert us.put("books/state", TAGS, {"tagging": "", "versionId": version}) == 200
    copy(sites, None)
    versions = ObjectVersion.objects.filter(key="state")
    with eu.entered():
        assert versions.count() == 50
        versions.filter(version_id__in=[ids[0], ids[-2]]).delete()
    assert compare().causes == {"missing_there": 1}
    assert fail_over(us, eu)["main_site"] == EU
    with eu.entered():
        assert (versions.count(), VersionAttribute.objects.count()) == (50, 25)


def test_missed_delete_is_repeated_as_soon_as_the_copys_retention_has_ended(
    sites, compare, monkeypatch
):
    us, eu = sites
    with us.entered():
        configure("books")
    assert us.put("books/locked", "text") == 200
    copy(sites, {})
    with eu.entered():
        retain("locked", clock.utcnow() + timedelta(seconds=200))
    lose(us, "locked")
    assert compare().differing == 0
    with us.entered():
        assert AcceptedDifference.objects.exists()
    now_ms = clock.now_ms
    monkeypatch.setattr(clock, "now_ms", lambda: now_ms() + 201_000)
    monkeypatch.setattr(clock, "utcnow", lambda: clock.from_ms(clock.now_ms()))
    assert compare().causes == {"deleted_here": 1}


def test_newer_tags_of_the_copy_are_accepted_until_it_loses_them(sites, compare):
    us, eu = sites
    assert us.put("books/k00z", TAGS, {"tagging": ""}) == 200
    copy(sites, {})
    assert eu.put("books/k00z", TAGS, {"tagging": ""}) == 200
    assert compare().differing == 0
    with us.entered():
        assert AcceptedDifference.objects.exists()
    with eu.entered():
        VersionAttribute.objects.all().delete()
    assert compare().causes == {"attribute": 1}


def test_change_in_transit_is_not_accepted_as_a_difference(sites, compare, settings):
    copy(sites, {})
    sites[0].delete("books/k00z")
    settings.RS3GW_COMPARE_MARGIN_SECONDS = 60
    assert compare().differing == 0
    settings.RS3GW_COMPARE_MARGIN_SECONDS = -60
    assert (compare().repaired, sites[1].get("books/k00z")) == (1, 404)


def test_version_is_sent_again_when_the_write_that_replaced_its_copy_is_lost(sites, compare):
    copy(sites, {})
    assert sites[1].put("books/k00z", "theirs") == 200
    assert compare().differing == 0
    lose(sites[1], "k00z")
    assert (compare().repaired, sites[1].get("books/k00z")) == (1, "text")


def test_walk_keeps_to_its_budget_and_goes_on_after_a_restart(sites, compare, small_budget):
    us, eu = sites
    fill(us, 0, 49)
    copy(sites, RENAMED)
    lose(eu, "old/k00z")
    for done in (20, 40):
        compare()
        job = us.api("GET", f"jobs/verify:{EU}/")
        assert (job["state"], job["percent"], job["repaired"]) == ("done", 2 * done, 0)
        assert f"{done} of 50 versions are compared so far" in job["explanation"]
        process_state.reset()
    job = compare()
    assert (job.percent, job.explanation, eu.get("books/old/k00z")) == (100, "", "text")
    assert compare().done_objects == 20


def test_difference_counts_during_the_whole_pass_and_the_next(sites, compare, small_budget):
    us, eu = sites
    fill(us, 0, 49)
    copy(sites, RENAMED)
    lose(eu, "old/k00025")

    def results(count):
        return [
            (compare().left, us.api("GET", "cluster/sync")["links"][0]["is_in_sync"])
            for _ in range(count)
        ]

    with pytest.MonkeyPatch.context() as patch:
        refuse = lambda _, __, parcels: {one.event.key: "refused" for one in parcels}  # noqa: E731
        patch.setattr(compare_and_copy, "send_events", refuse)
        assert results(4) == [(0, True), (1, False), (1, False), (1, False)]
    assert results(2)[-1] == (0, True)


def test_pass_begins_again_after_another_job_has_found_a_difference(sites, compare, small_budget):
    us, eu = sites
    fill(us, 0, 29)
    copy(sites, RENAMED)
    compare()
    lose(eu, "old/k00001")
    us.api("POST", "jobs/", {"kind": "verify", "region": EU, "bucket": "books", "is_dry_run": True})
    work(us)
    assert (compare().repaired, compare().is_equal) == (1, True)


def test_comparison_waits_for_sums_that_are_being_computed(sites, compare, monkeypatch):
    copy(sites, None)
    with sites[0].entered():
        IndexSumState.objects.all().delete()
    with monkeypatch.context() as patch:
        patch.setattr(index_sums, "TURN_SECONDS", 0)
        job = compare()
    assert (job.state, f"{US} is still computing" in job.last_error) == ("running", True)
    assert compare().is_equal


def test_region_without_usable_sums_is_compared_by_key(sites, compare, monkeypatch):
    monkeypatch.setattr(differing_spans, "call", lambda *_: {"is_ready": True, "is_usable": False})
    fill(sites[0], 0, 300)
    copy(sites, None)
    lose(sites[1], "k00z")
    assert compare().repaired == 1


def test_region_learns_nothing_of_objects_that_it_did_not_write(sites):
    us, eu = sites
    assert eu.put("private", account="bob") == eu.put("private/a", "x", account="bob") == 200
    copy(sites, {})
    assert eu.put("books/secret", "x") == 200
    with eu.entered():
        spans = [(actor, 0) for actor in set(ObjectVersion.objects.values_list("actor", flat=True))]
    with us.entered():
        place = region_routes.region_destination(ReplicationRegion.objects.get())
        books = str(selectors.find_bucket("books").incarnation)

        def keys(**source):
            question = {**source, "bodies": False, "sections": [], "spans": spans}
            answer = call(event_transport.reachable_client(place), COPY_SUMS, question)
            return {row[3] for row in answer["addends"]}

        assert keys(bucket="books", incarnation=books, account="alice") == {"", "k00z"}
        for account in ("alice", "bob"):
            assert keys(bucket="private", incarnation=str(uuid4()), account=account) == set()
