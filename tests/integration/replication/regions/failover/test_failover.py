"""Fail-over between two regions, one step at a time, with cuts between the steps."""

from dataclasses import asdict, replace

import pytest

from cluster import selectors as cluster
from cluster.errors import PeerError
from replication.core.filters import ReplicationFilter
from replication.jobs import turns
from replication.log.errors import ControlError, WritesHeld
from replication.log.writes import bucket_writes, object_writes
from replication.models import (
    BucketReplicationConfig,
    CopyJob,
    Delivery,
    Lane,
    ReplicationEventRecord,
    ReplicationRegion,
    SiteReport,
)
from replication.regions.failover import (
    drill_buckets,
    drills,
    main_sites,
    operator_steps,
    report_exchange,
    supervision,
    takeover_plan,
)
from replication.regions.failover.core import Decision, Phase
from replication.regions.failover.drill_run import DrillRun
from replication.regions.region_endpoints import FAILOVER
from replication.regions.rules import rule_writes
from replication.regions.sharing import share_agreements
from rs3gw.alerts import measuring
from rs3gw.audit.models import AuditEntry
from rs3gw.common import clock
from rs3gw.people import services as people
from rs3gw.storage import selectors
from tests.helpers.command_lines import CommandFailed, call_rs3gw
from tests.integration.replication.regions.region_pair import EAST, WEST, deliver, put, texts

OTHER = {EAST: WEST, WEST: EAST}
NAMES = {EAST: "photos", WEST: "copies"}
JSON = "application/json"


class Sites:
    """The bucket photos in the east, copied to the bucket copies in the west."""

    def __init__(self, regions):
        self.regions, self.at = regions, regions.at

    def share(self, site, shares):
        with self.at(site):
            share_agreements.share_with_region(ReplicationRegion.objects.get(), shares)

    def work(self, site, *, delivers=True):
        with self.at(site):
            report_exchange.exchange_reports(OTHER[site])
            supervision.advance_failovers(OTHER[site])
            if not self.regions.is_down:
                turns.run_jobs(CopyJob.objects.filter(state="running"))
                if delivers:
                    deliver(OTHER[site])

    def settle(self):
        for site in (EAST, WEST) * 5:
            self.work(site)
            known = main_sites.find_decision(WEST, "photos")
            if site == WEST and known and known.phase is Phase.DONE:
                return

    def promote(self, site, **options):
        with self.at(site):
            operator_steps.promote(OTHER[site], author="admin", **options)

    def write(self, site, key):
        with self.at(site):
            try:
                return bool(put(selectors.get_bucket(NAMES[site]), key))
            except WritesHeld:
                return False

    def each(self, look):
        found = {}
        for site in OTHER:
            with self.at(site):
                found[site] = look(NAMES[site])
        return found

    def writable(self):
        held = self.each(lambda name: selectors.get_bucket(name).writes_held_for)
        return [site for site in held if not held[site]]

    def rules_on(self):
        return self.each(lambda _: [r.is_enabled for r in BucketReplicationConfig.objects.all()])

    def keys(self):
        found = self.each(texts)
        assert found[EAST] == found[WEST]
        return set(found[EAST])


@pytest.fixture
def sites(regions, west):
    made = Sites(regions)
    for site in OTHER:
        made.share(site, ["failover"])
    put(bucket_writes.create_bucket(name="photos"), "first")
    rule_writes.save_rule(name="r", bucket="photos", region=west, destination_bucket="copies")
    made.work(EAST)
    made.work(WEST)
    return made


@pytest.fixture
def holding(sites):
    """A planned fail-over in which the east holds writes and has one left to send."""
    sites.promote(WEST)
    sites.work(EAST)
    assert sites.write(EAST, "last")
    for site in (EAST, WEST, EAST):
        sites.work(site, delivers=False)
    assert phase() is Phase.HOLDING
    assert not sites.write(EAST, "refused")
    return sites


def phase():
    return main_sites.find_decision(WEST, "photos").phase


def pass_seconds(monkeypatch, seconds):
    then = clock.now() + seconds
    monkeypatch.setattr(clock, "now", lambda: then)
    monkeypatch.setattr(clock, "now_ms", lambda: int(1000 * then))


def test_planned_failover_and_failback_lose_nothing(holding):
    holding.settle()
    assert holding.rules_on() == {EAST: [False], WEST: [True]}
    assert holding.write(WEST, "there")
    holding.promote(EAST)
    for site in (EAST, WEST) * 5:
        holding.work(site)
        assert len(holding.writable()) <= 1
    assert holding.writable() == [EAST]
    assert holding.rules_on() == {EAST: [True], WEST: [False]}
    assert holding.keys() == {"first", "last", "there"}
    assert AuditEntry.objects.filter(who=f"region {WEST}").exists()


def test_write_missed_by_lane_is_reported_and_copied_during_failover(sites):
    sites.write(EAST, "missed")
    Lane.objects.update(cursor=10**6)
    with sites.at(WEST):
        operator_steps.compare(EAST, author="admin")
        sites.work(EAST)
        (found,) = takeover_plan.build_plan(EAST).buckets[0].differences
        assert (found.left, found.sample, set(texts("copies"))) == (1, ("missed",), {"first"})
    sites.promote(WEST)
    sites.settle()
    assert sites.keys() == {"first", "missed"}


def test_failover_plan_reports_write_made_only_in_replica_bucket(sites):
    sites.write(WEST, "only-there")
    (row,) = takeover_plan.build_plan(WEST).buckets
    assert (row.missing_changes, "no rule sends them back" in row.notes[-1]) == (1, True)


def test_old_site_accepts_writes_again_after_drain_timeout(holding, monkeypatch):
    holding.regions.is_down = True
    with monkeypatch.context() as later:
        pass_seconds(later, 121)
        holding.work(EAST)
    assert phase() is Phase.CANCELLED
    holding.regions.is_down = False
    with holding.at(WEST):
        report_exchange.exchange_reports(EAST)
    assert holding.writable() == [EAST, WEST]
    assert holding.rules_on() == {EAST: [True], WEST: []}


def test_drained_site_keeps_refusing_writes_while_other_is_unreachable(holding, monkeypatch):
    holding.work(EAST)
    holding.work(EAST)
    holding.regions.is_down = True
    pass_seconds(monkeypatch, 121)
    holding.work(EAST)
    with pytest.raises(ControlError, match="may have taken over"):
        operator_steps.cancel(WEST, author="admin")
    assert holding.writable() == [WEST]


def test_unresponsive_node_keeps_site_from_being_drained(holding, monkeypatch):
    silent = replace(cluster.self_info(), node_id="node-2", state="failed")
    deliver(WEST)
    monkeypatch.setattr(cluster, "peers", lambda: [silent])
    supervision.advance_failovers(WEST)
    assert phase() is Phase.HOLDING


def test_forced_failover_estimates_loss_and_delivers_late_writes(sites, monkeypatch):
    sites.write(EAST, "reported")
    sites.work(WEST)
    sites.regions.is_down = True
    sites.write(EAST, "unknown")
    with sites.at(WEST), monkeypatch.context() as later:
        pass_seconds(later, 600)
        (row,) = takeover_plan.build_plan(EAST).buckets
        assert (row.missing_changes, row.missing_bytes) == (1, 1)
        assert row.seconds_at_risk >= 600
        assert row.estimated_changes >= 20
    with pytest.raises(ControlError, match=r"had 1 change .* cannot be known"):
        sites.promote(WEST)
    sites.promote(WEST, force=True)
    sites.regions.is_down = False
    sites.work(WEST)
    assert sites.writable() == [WEST]
    sites.settle()
    assert phase() is Phase.DONE
    assert sites.keys() == {"first", "reported", "unknown"}


@pytest.mark.parametrize("later", OTHER)
def test_later_promotion_wins_when_both_sites_promote_themselves(sites, later):
    sites.regions.is_down = True
    for site in (OTHER[later], later):
        sites.promote(site, force=True)
        assert sites.write(site, site)
    sites.regions.is_down = False
    sites.settle()
    assert sites.writable() == [later]
    assert sites.rules_on() == {later: [True], OTHER[later]: [False]}
    assert sites.keys() == {"first", EAST, WEST}


def test_failover_does_not_propagate_earlier_replica_deletes_to_source(sites):
    with sites.at(WEST):
        object_writes.delete_object(bucket=selectors.get_bucket("copies"), key="first")
    sites.promote(WEST)
    sites.settle()
    assert (phase(), set(texts("photos"))) == (Phase.DONE, {"first"})


@pytest.mark.parametrize("ends_agreement", [True, False])
def test_both_sites_accept_writes_after_failover_is_released_or_unshared(holding, ends_agreement):
    holding.settle()
    if ends_agreement:
        holding.share(EAST, [])
        supervision.supervise()
    else:
        call_rs3gw("failover", "release")
    assert holding.writable() == [EAST, WEST]
    assert holding.rules_on() == {EAST: [True], WEST: [True]}


def test_invalid_failover_requests_are_rejected(sites, west):
    with pytest.raises(CommandFailed, match=f"ask a node of {WEST}"):
        call_rs3gw("failover", "promote", WEST)
    with pytest.raises(CommandFailed, match="Add --yes"):
        call_rs3gw("failover", "promote", EAST, "--json")
    with pytest.raises(ControlError, match="No rule copies typo"):
        sites.promote(WEST, buckets=["typo"])
    rule_writes.pause_rule(BucketReplicationConfig.objects.get(), author="admin")
    with pytest.raises(ControlError, match="is paused"):
        sites.promote(WEST)
    options = {"destination_bucket": "copies", "transforms": ({"kind": "prefix", "to": "b/"},)}
    rule_writes.save_rule(name="renames", bucket="photos", region=west, **options)
    with pytest.raises(ControlError, match="cannot be reversed"):
        sites.promote(WEST, force=True)


def copy_and_delete(sites, west, name, *, next_owner=""):
    """Copy an empty bucket to the west and delete it in the east."""
    bucket = bucket_writes.create_bucket(name=name)
    rule_writes.save_rule(name=name, bucket=name, region=west)
    sites.work(EAST)
    bucket_writes.delete_bucket(bucket=bucket)
    if next_owner:
        bucket_writes.create_bucket(name=name, owner=next_owner)
    sites.work(EAST)
    sites.work(WEST)


@pytest.mark.parametrize("force", [True, False])
def test_failover_skips_and_lists_deleted_buckets(sites, west, force):
    copy_and_delete(sites, west, "deleted")
    copy_and_delete(sites, west, "taken", next_owner="bob")
    sites.regions.is_down = force
    sites.promote(WEST, force=force)
    sites.regions.is_down = False
    sites.settle()
    assert sites.writable() == [WEST]
    assert put(selectors.get_bucket("taken"), "still-writable")
    with sites.at(WEST):
        assert takeover_plan.build_plan(EAST).notes[0] == "A fail-over leaves out: deleted, taken."
        assert set(main_sites.decisions_for_region(EAST)) == {"copies"}
        with pytest.raises(ControlError, match="deleted cannot fail over"):
            operator_steps.promote(EAST, buckets=["deleted"], force=True, author="admin")


def test_failover_write_block_applies_to_bucket_recreated_by_same_owner_only(sites, west):
    bucket = bucket_writes.create_bucket(name="empty", owner="alice")
    rule_writes.save_rule(name="empty", bucket="empty", region=west)
    sites.work(EAST)
    sites.promote(WEST, buckets=["empty"], force=True)
    assert selectors.get_bucket("empty").writes_held_for == WEST
    for owner, held_for in (("bob", ""), ("alice", WEST)):
        bucket_writes.delete_bucket(bucket=bucket)
        bucket = bucket_writes.create_bucket(name="empty", owner=owner)
        sites.work(EAST, delivers=False)
        sites.work(WEST, delivers=False)
        assert selectors.get_bucket("empty").writes_held_for == held_for


@pytest.mark.parametrize("name_there", ["unrelated", "rs3gw-drill-1"])
def test_failover_decision_with_wrong_bucket_pair_is_ignored(sites, name_there):
    wrong = Decision(bucket=name_there, other_bucket="photos", main=WEST, at_ms=1, phase=Phase.DONE)
    with sites.at(WEST):
        report_exchange.call_region(EAST, FAILOVER, {"decisions": [asdict(wrong)]})
    assert sites.writable() == [EAST, WEST]


def test_remote_failover_request_needs_replicated_bucket_and_agreement(sites):
    bucket_writes.create_bucket(name="private")
    valid = Decision(bucket="copies", other_bucket="photos", main=WEST, at_ms=1, phase=Phase.DONE)

    def tell(**fields):
        with sites.at(WEST):
            report_exchange.call_region(EAST, FAILOVER, {"decisions": [asdict(valid) | fields]})

    tell(other_bucket="private")
    for wrong in ({"at_ms": "1"}, {"at_ms": 2**52}, {"main": "ap-1"}, {"phase": "x"}):
        with pytest.raises(PeerError, match="invalid"):
            tell(**wrong)
    with pytest.raises(ControlError, match="no bucket for this drill"):
        drill_buckets.handle_drill_step(WEST, "photos", "remove")
    sites.share(EAST, [])
    with pytest.raises(PeerError, match="has not agreed"):
        tell()
    assert not main_sites.decisions_by_region()


def test_failover_is_refused_for_bucket_with_no_replicated_data(sites, west):
    for site in OTHER:
        with sites.at(site):
            bucket_writes.create_bucket(name="other")
    rule_writes.save_rule(name="other", bucket="other", region=west)
    sites.work(WEST)
    sites.regions.is_down = True
    with pytest.raises(ControlError, match="report may be incomplete"):
        sites.promote(WEST)
    with pytest.raises(ControlError, match="No data for this bucket has arrived"):
        sites.promote(WEST, force=True)


def test_failover_reverses_read_through_and_notifies_region_after_commit(
    sites, monkeypatch, django_capture_on_commit_callbacks
):
    offered = []
    monkeypatch.setattr(
        "replication.regions.read_through.allowed_buckets.send_offer", offered.append
    )
    BucketReplicationConfig.objects.update(read_through=True)
    with django_capture_on_commit_callbacks(execute=True):
        sites.promote(WEST, force=True)
        assert not offered
    assert [(rule.region, rule.target_bucket) for rule in offered] == [(EAST, "photos")]


def test_change_awaiting_retry_is_counted_once_in_failover_plan(sites):
    sites.write(EAST, "large")
    event, lane = ReplicationEventRecord.objects.get(key="large"), Lane.objects.get()
    Delivery.objects.create(lane=lane, event=event, state="retry", created_at=clock.utcnow())
    for cursor in (lane.cursor, event.position):
        Lane.objects.update(cursor=cursor)
        with sites.at(WEST):
            (row,) = takeover_plan.build_plan(EAST).buckets
        assert (row.missing_changes, row.missing_bytes) == (1, 1)


def test_only_admins_can_fail_over_and_operators_can_run_drills(sites, client):
    pages = f"/admin/failover/{WEST}"
    client.force_login(people.make_person(username="viewer", role="viewer"))
    assert "photos" in client.get("/admin/failover/").text
    for path in ("/api/drills", f"{pages}/do/drill/", f"{pages}/schedule/"):
        assert client.post(path).status_code == 403
    client.force_login(people.make_person(username="operator", role="operator"))
    for path in ("promote", "release", "do/cancel"):
        assert client.post(f"{pages}/{path}/").status_code == 403
        assert client.post(f"/api/failover/{path.removeprefix('do/')}").status_code == 403
    client.post(f"{pages}/do/drill/")
    assert client.post("/api/drills/stop", {}, JSON).json()["state"] == "stopped"
    client.force_login(people.make_person(username="admin", role="admin"))
    client.post(f"{pages}/promote/", {"buckets": "photos", "hold_seconds": "1 min"})
    assert phase() is Phase.COMPARING
    client.post(f"{pages}/do/cancel/")
    assert phase() is Phase.CANCELLED


def test_scheduled_drill_that_fails_is_shown_and_alerts(sites, client, monkeypatch):
    client.force_login(people.make_person(username="operator", role="operator"))
    assert client.put("/api/drills/schedule", {"interval_seconds": 5}, JSON).status_code == 400
    wanted = {"configuration": {"drills": {WEST: {"interval_seconds": 3600}}}}
    assert client.post("/api/config/apply/", wanted, JSON).status_code == 200
    sites.regions.is_down = True
    supervision.run_drills(WEST)
    DrillRun(drills.history()[0]).run()
    supervision.run_drills(WEST)
    (drill,) = client.get("/api/drills").json()["drills"]
    assert (drill["state"], drill["author"], drill["rto_seconds"]) == ("failed", "schedule", None)
    assert measuring.measure_all()["drill_failed", WEST] == 1
    assert f"drill with {WEST} failed" in client.get("/admin/").text
    pass_seconds(monkeypatch, 3601)
    supervision.run_drills(WEST)
    assert len(drills.history()) == 2


def test_drill_whose_worker_was_restarted_fails(sites):
    drills.save(replace(drills.start(WEST, author="admin"), steps=["first"]))
    supervision.run_drills(WEST)
    assert "was stopped" in drills.latest()[WEST].problem


def test_new_rule_does_not_resend_changes_of_other_buckets(sites, west):
    bucket_writes.create_bucket(name="new")
    deliver(WEST)
    rule_writes.save_rule(name="new", bucket="new", region=west)
    assert deliver(WEST) == ["applied"]


def test_both_regions_show_a_filtered_bucket_as_copied_in_part(sites, admin_client):
    assert "in part" not in admin_client.get("/admin/failover/").text
    rule = BucketReplicationConfig.objects.get()
    options = rule.to_rule().options() | {"filter": ReplicationFilter.prefix("2026/")}
    rule_writes.save_rule(
        name=rule.name, bucket="photos", region=rule.region, left="keep", **options
    )
    assert f"{WEST}, copied in part" in admin_client.get("/admin/buckets/").text
    for site, column in ((EAST, "Missing there"), (WEST, "Missing here")):
        sites.work(site)
        with sites.at(site):
            page = admin_client.get("/admin/failover/").text
        assert f"{NAMES[site]} is copied in part: {WEST} lacks" in page
        assert f'"{column}"><div>What rules leave out' in page


def test_emergency_page_names_the_loss_once_and_asks_nothing_of_the_dead_region(
    sites, admin_client
):
    rule_writes.pause_rule(BucketReplicationConfig.objects.get(), author="admin")
    with sites.at(WEST):
        assert "resume it" in admin_client.get(f"/admin/failover/{EAST}/promote/").text
        sites.regions.is_down = True
        page = admin_client.get(f"/admin/failover/{EAST}/promote/").text
    assert page.count("may be missing") == 1
    assert "is paused" in page
    assert "resume it" not in page


def test_blocker_in_a_report_of_807d75d1_is_shown_whole(sites, admin_client):
    rule_writes.pause_rule(BucketReplicationConfig.objects.get(), author="admin")
    with sites.at(WEST):
        report_exchange.exchange_reports(EAST)
        last = SiteReport.objects.get()
        for one in last.buckets:
            del one["blocker_fact"]
        last.save()
        sites.regions.is_down = True
        page = admin_client.get(f"/admin/failover/{EAST}/promote/").text
    assert f"{EAST} last reported: Replication of photos to {WEST} is paused or stopped: " in page
