"""The fail-over of a whole mirror, one step at a time."""

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext

from replication.jobs import turns
from replication.log.errors import ControlError, CreationRefused
from replication.log.writes import bucket_writes
from replication.models import BucketReplicationConfig, CopyJob, Lane, ReplicationRegion, SiteReport
from replication.regions.agreed import mirror_terms
from replication.regions.failover import (
    main_sites,
    mirror_reports,
    operator_steps,
    report_exchange,
    supervision,
    takeover_plan,
)
from replication.regions.failover.core import Phase
from replication.regions.region_endpoints import COPIES
from replication.regions.rules import rule_writes
from replication.regions.sharing import share_agreements
from rs3gw.audit.models import AuditEntry
from rs3gw.common import clock
from rs3gw.storage import selectors
from rs3gw.storage.core.quotas import Quota
from rs3gw.storage.models import Bucket
from tests.helpers.mirrors import activate_mirror, fail_over
from tests.integration.alerts.due_alerts import due_alerts
from tests.integration.replication.regions.region_pair import EAST, WEST, deliver, put, texts

OTHER = {EAST: WEST, WEST: EAST}
THIRD = "ap-south-1"


class Pair:
    """A mirror of the east in the west, which leaves out `tmp-*`."""

    def __init__(self, regions):
        self.regions, self.at = regions, regions.at

    def begin(self, **terms):
        since_ms = clock.now_ms()
        for site, other in OTHER.items():
            with self.at(site):
                share_agreements.share_with_region(ReplicationRegion.objects.get(), ["failover"])
                activate_mirror(other, origin=EAST, exclude=("tmp-*",), since_ms=since_ms, **terms)
        self.create(EAST, "photos")
        self.work(EAST, WEST)
        return self

    def create(self, site, name):
        with self.at(site):
            put(bucket_writes.create_bucket(name=name), "first")

    def work(self, *sites):
        for site in sites:
            with self.at(site):
                add_rules(OTHER[site])
                report_exchange.exchange_reports(OTHER[site])
                supervision.advance_failovers(OTHER[site])
                if not self.regions.is_down:
                    turns.run_jobs(CopyJob.objects.filter(state="running"))
                    deliver(OTHER[site])

    def finish(self):
        for _ in range(8):
            self.work(EAST, WEST)
            if self.decision().is_finished:
                break
        self.work(EAST, WEST)
        assert self.decision().phase is Phase.DONE

    def decision(self):
        return main_sites.mirror_decision(mirror_terms.active_mirror_with(WEST))

    def promote(self, site, **options):
        with self.at(site):
            operator_steps.promote(OTHER[site], author="admin", **options)

    def contents(self, site):
        with self.at(site):
            return {one.name: set(texts(one.name)) for one in selectors.list_buckets("root")}

    def writable(self, site):
        with self.at(site):
            return {one.name for one in selectors.list_buckets("root") if not one.writes_held_for}


def add_rules(other):
    mirror, region = (
        mirror_terms.active_mirror_with(other),
        ReplicationRegion.objects.get(name=other),
    )
    sent = set(BucketReplicationConfig.objects.values_list("bucket", flat=True))
    for bucket in selectors.list_buckets("root") if mirror_terms.sends_all_buckets(mirror) else ():
        if mirror_terms.includes_bucket(mirror, bucket) and bucket.name not in sent:
            rule_writes.save_rule(name=bucket.name, bucket=bucket.name, region=region)


@pytest.fixture
def pair(regions, west):
    return Pair(regions).begin()


def test_planned_failover_moves_buckets_that_are_created_during_it(pair):
    pair.promote(WEST)
    pair.work(EAST)
    pair.create(EAST, "during")
    pair.finish()
    assert pair.contents(WEST) == {"photos": {"first"}, "during": {"first"}}
    assert (pair.writable(EAST), pair.writable(WEST)) == (set(), {"photos", "during"})
    with pytest.raises(CreationRefused):
        pair.create(EAST, "after")


def test_forced_failover_and_failback_keep_the_buckets_of_both_regions(pair):
    pair.regions.is_down = True
    pair.promote(WEST, force=True)
    pair.create(WEST, "made-in-west")
    pair.create(EAST, "made-cut-off")
    put(selectors.get_bucket("photos"), "late")
    pair.regions.is_down = False
    pair.finish()
    assert pair.writable(EAST) == set()
    pair.promote(EAST)
    pair.finish()
    expected = {"photos": {"first", "late"}, "made-in-west": {"first"}, "made-cut-off": {"first"}}
    assert pair.contents(EAST) == pair.contents(WEST) == expected
    assert (pair.writable(EAST), pair.writable(WEST)) == (set(expected), set())


def test_copy_of_a_deleted_bucket_stays_and_blocks_no_failover(pair):
    bucket = bucket_writes.create_bucket(name="deleted")
    pair.work(EAST)
    bucket_writes.delete_bucket(bucket=bucket)
    for site in (WEST, EAST):
        pair.promote(site)
        pair.finish()
    assert "deleted" in pair.contents(WEST)


def test_active_active_failover_changes_main_region_and_both_stay_writable(regions, west):
    pair = Pair(regions).begin(writes="both")
    pair.promote(WEST)
    pair.finish()
    assert mirror_terms.main_region(mirror_terms.active_mirror_with(WEST)) == WEST
    assert pair.writable(EAST) == pair.writable(WEST) == {"photos"}


def test_mirror_refuses_per_bucket_failover_and_release(pair):
    with pytest.raises(ControlError, match="fails over as a whole"):
        pair.promote(WEST, buckets=["photos"])
    with pytest.raises(ControlError, match='"writes": "both"'):
        operator_steps.release_write_holds(WEST, author="admin")


def test_failover_plan_lists_unreplicated_buckets_and_unmirrored_settings(pair, west):
    pair.create(EAST, "tmp-alone")
    bucket = bucket_writes.create_bucket(name="tmp-copied")
    bucket_writes.save_quota(bucket=bucket, quota=Quota(objects=5))
    rule_writes.save_rule(name="own", bucket="tmp-copied", region=west)
    pair.work(EAST)
    assert takeover_plan.build_plan(WEST).buckets_without_remote_copy == ["tmp-alone"]
    with pair.at(WEST):
        plan = takeover_plan.build_plan(EAST)
    assert (plan.absent_buckets, plan.absent_count) == (["tmp-alone"], 1)
    assert f"1 of 3 buckets of {EAST} has no copy in {WEST}" in plan.loss
    assert "quota" in plan.outside[0].notes[0]
    assert any("needs a login" in note for note in plan.notes)


def test_admin_page_hands_over_main_role_to_standby_region(pair, admin_client):
    page = admin_client.get("/admin/failover/").text
    assert f"Ask {WEST} to take over" in page
    assert '/admin/failover/" rel=' in page
    admin_client.post(f"/admin/failover/{WEST}/hand-over/")
    pair.finish()
    assert (pair.decision().is_forced, pair.writable(WEST)) == (False, {"photos"})
    audited = set(AuditEntry.objects.values_list("who", "action"))
    assert (f"admin in {EAST}", "POST /_cluster/failover/take-over") in audited
    assert ("admin", f"POST /admin/failover/{WEST}/hand-over/") in audited


def test_promoting_second_standby_needs_force_and_reports_conflict(pair):
    activate_mirror(THIRD, origin=EAST)
    fail_over(THIRD, main=THIRD)
    with pytest.raises(ControlError, match=f"{THIRD} has taken over"):
        pair.promote(WEST)
    pair.promote(WEST, force=True)
    for site in OTHER:
        with pair.at(site):
            report_exchange.exchange_reports(OTHER[site])
            (conflict,) = mirror_reports.split_brain_warnings()
            assert conflict.startswith(f"{THIRD} and {WEST} have both taken over")
            assert "Rs3gwTwoMainRegions" in due_alerts()
    pair.promote(EAST, force=True)
    assert (mirror_reports.split_brain_warnings(), pair.writable(WEST)) == ([], set())


@pytest.mark.usefixtures("lasting_caches")
def test_failover_plan_query_count_is_independent_of_bucket_count(pair):
    def cost():
        with pair.at(WEST), CaptureQueriesContext(connection) as queries:
            takeover_plan.build_plan(EAST)
            return len(queries)

    before = cost()
    for number in range(20):
        bucket_writes.create_bucket(name=f"more-{number}")
    pair.work(EAST, WEST)
    assert cost() <= before + 5
    assert Bucket.objects.count() == 21
    assert len(SiteReport.objects.get().buckets) == 1


def test_failover_repairs_differing_bucket_without_querying_equal_buckets(pair):
    for number in range(5):
        pair.create(EAST, f"equal-{number}")
    pair.work(EAST)
    put(selectors.get_bucket("photos"), "missed")
    Lane.objects.update(cursor=10**6)
    pair.regions.requests.clear()
    pair.promote(WEST)
    pair.work(EAST)
    assert pair.contents(WEST)["photos"] == {"first", "missed"}
    assert pair.regions.requests.count(COPIES.path) <= 3, "its sum, its items and its bodies"
