"""Whether an object has arrived in other regions, as HEAD says it on every node."""

import pytest
from django.conf import settings

from cluster.models import Node
from replication.core.filters import ReplicationFilter
from replication.log.core.circuit_breaker import Outcome, Permission
from replication.log.sending import lanes, link_breakers
from replication.log.writes import bucket_writes, object_writes
from replication.models import (
    AppliedActor,
    CopyJob,
    Delivery,
    Lane,
    ReplicationEventRecord,
    ReplicationRegion,
    ToldArrival,
)
from replication.regions.agreed import receipts
from replication.regions.connections import region_writes
from replication.regions.copying import receipt_tally, recounts
from replication.regions.core.arrival import ArrivalStatus
from replication.regions.core.lane_reports import Progress, report_to_json
from replication.regions.rules import rule_writes
from replication.regions.sending import lane_progress
from replication.regions.sync_status import version_status
from rs3gw.common import clock, process_state
from rs3gw.storage import selectors
from rs3gw.storage.core.attribute_merging import TAGGING
from rs3gw.storage.models import ClockShard

MEMBER = 7 << 8
PENDING, COMPLETED, FAILED = ArrivalStatus.PENDING, ArrivalStatus.COMPLETED, ArrivalStatus.FAILED

pytestmark = pytest.mark.usefixtures("one_shard")


@pytest.fixture
def photos(region, settings):
    settings.RS3GW_EVENT_RETENTION_SECONDS = 60
    bucket = bucket_writes.create_bucket(name="photos")
    for name in ("eu-west-1", "ap-south-1"):
        region_writes.save_region(name=name, endpoints=["127.0.0.1:1"], pairing_key="k" * 40)
    return bucket


def add_rule(region_name, **options):
    to = ReplicationRegion.objects.get(name=region_name)
    rule_writes.save_rule(name=f"to-{region_name}", bucket="photos", region=to, **options)
    lanes.ensure_lanes()


def status(entry):
    process_state.reset()
    found = version_status.replication_status(selectors.get_bucket("photos"), entry)
    return None if found is None else found.status


def pass_all(region_name):
    for shard, position in ClockShard.objects.values_list("shard", "position"):
        Lane.objects.filter(destination=region_name, shard=shard).update(cursor=position)


def set_aside(entry, state, **more):
    event = ReplicationEventRecord.objects.get(actor=entry.actor, seq=entry.seq)
    lane = Lane.objects.get(destination="eu-west-1", shard=event.shard)
    return Delivery.objects.create(
        lane=lane, event=event, state=state, created_at=clock.utcnow(), **more
    )


def test_object_matching_no_rule_has_no_status(region, photos):
    entry = region.put(photos, "a")
    assert status(entry) is None
    add_rule("eu-west-1", filter=ReplicationFilter.prefix("b"))
    assert status(entry) is None


def test_status_is_pending_until_all_regions_have_object(region, photos):
    add_rule("eu-west-1")
    add_rule("ap-south-1")
    entry = region.put(photos, "a")
    assert status(entry) is PENDING
    pass_all("eu-west-1")
    assert status(entry) is PENDING
    found = version_status.replication_status(selectors.get_bucket("photos"), entry)
    assert found.regions == {"ap-south-1": PENDING, "eu-west-1": COMPLETED}
    pass_all("ap-south-1")
    assert status(entry) is COMPLETED
    assert status(region.put(photos, "b")) is PENDING


def test_retried_delivery_is_pending_and_parked_delivery_is_failed(region, photos):
    add_rule("eu-west-1")
    first, second = region.put(photos, "a"), region.put(photos, "b")
    pass_all("eu-west-1")
    delivery = set_aside(first, "retry")
    assert (status(first), status(second)) == (PENDING, COMPLETED)
    Delivery.objects.filter(pk=delivery.pk).update(state="parked")
    assert (status(first), status(second)) == (FAILED, COMPLETED)
    Delivery.objects.filter(pk=delivery.pk).update(state="done")
    assert status(first) is COMPLETED


def test_status_is_pending_beyond_limit_of_tracked_failures(region, photos, monkeypatch):
    monkeypatch.setattr(lane_progress, "UNDELIVERED_MAX", 1)
    add_rule("eu-west-1")
    entries = [region.put(photos, f"k{i}") for i in range(4)]
    pass_all("eu-west-1")
    for entry in entries[1:3]:
        set_aside(entry, "retry")
    assert [status(entry) for entry in entries] == [COMPLETED, PENDING, PENDING, PENDING]


def count_existing_objects(photos):
    receipt_tally.record_equal("eu-west-1", receipts.receiver_id("eu-west-1"), [photos])


def tag(photos, key, **tags):
    return object_writes.set_attribute(
        bucket=photos, key=key, version_id=None, name=TAGGING, value=lambda _: tags
    )


def test_object_from_before_its_rule_is_pending_until_a_job_has_counted_it(region, photos):
    entry = region.put(photos, "a")
    ReplicationEventRecord.objects.all().delete()
    add_rule("eu-west-1")
    pass_all("eu-west-1")
    assert status(entry) is PENDING
    count_existing_objects(photos)
    assert status(entry) is COMPLETED


def test_object_that_its_rule_skips_as_existing_has_no_status(region, photos):
    entry = region.put(photos, "a")
    clock.sleep(0.002)
    add_rule("eu-west-1", copies_existing=False)
    pass_all("eu-west-1")
    count_existing_objects(photos)
    assert status(entry) is None


@pytest.mark.parametrize("objects", [{}, {"tags": {"copy": "yes"}}])
def test_object_is_pending_until_its_new_tags_have_arrived(region, photos, objects):
    add_rule("eu-west-1", filter=ReplicationFilter.from_json(objects))
    region.put(photos, "a")
    pass_all("eu-west-1")
    entry = tag(photos, "a", copy="yes")
    assert status(entry) is PENDING
    pass_all("eu-west-1")
    assert status(entry) is COMPLETED


def test_object_is_pending_until_it_has_the_form_of_a_new_transform(region, photos):
    add_rule("eu-west-1")
    entry = region.put(photos, "a")
    pass_all("eu-west-1")
    count_existing_objects(photos)
    add_rule("eu-west-1", transforms=({"kind": "metadata", "remove": ["author"]},))
    pass_all("eu-west-1")
    assert status(entry) is PENDING


def test_arrived_object_stays_completed_while_its_rule_is_paused(region, photos):
    add_rule("eu-west-1")
    entry = region.put(photos, "a")
    pass_all("eu-west-1")
    add_rule("eu-west-1", is_paused=True)
    later = region.put(photos, "b")
    pass_all("eu-west-1")
    assert (status(entry), status(later)) == (COMPLETED, PENDING)


def test_status_is_reset_by_filter_change_but_not_by_compression_change(region, photos):
    add_rule("eu-west-1")
    entry = region.put(photos, "a")
    pass_all("eu-west-1")
    add_rule("eu-west-1", compression=False)
    assert status(entry) is COMPLETED
    add_rule("eu-west-1", filter=ReplicationFilter.prefix("a"))
    assert status(entry) is PENDING


def test_status_of_another_members_write_comes_from_gossip(region, photos):
    region.add("node-2", MEMBER)
    add_rule("eu-west-1")
    region.arrive(photos, "a", MEMBER, 5)
    entry = selectors.find_entry(photos, "a")
    assert status(entry) is PENDING
    rule_since_ms = lane_progress.read_local_progress()["eu-west-1"].popitem()[1].rules_at_ms
    word = {"eu-west-1": {MEMBER: Progress(5, rules_at_ms=rule_since_ms)}}
    lane_progress.SECTION.receive("node-2", report_to_json(word))
    assert ToldArrival.objects.get().disk == MEMBER
    assert status(entry) is COMPLETED, "also after a restart"
    older = {"eu-west-1": {MEMBER: Progress(5, rules_at_ms=rule_since_ms - 1)}}
    ToldArrival.objects.update(regions=report_to_json(older))
    assert status(entry) is PENDING, "it has not heard of the rule yet"


def test_job_stands_in_for_the_lanes_of_a_failed_member(region, photos):
    member = region.add("node-2", MEMBER)
    bucket_writes.create_bucket(name="idle")
    add_rule("eu-west-1")
    rule_writes.save_rule(name="idle", bucket="idle", region=ReplicationRegion.objects.first())
    CopyJob.objects.all().delete()
    for bucket in (photos, selectors.get_bucket("idle")):
        for name in ("eu-west-1", "ap-south-1"):
            receipt_tally.record_equal(name, receipts.receiver_id(name), [bucket])
    for seq in (1, 2):
        region.arrive(photos, f"k{seq}", MEMBER, seq, ms=clock.now_ms() + 100)
    sent = {MEMBER: Progress(1, rules_at_ms=clock.now_ms() + 100)}
    lane_progress.SECTION.receive("node-2", report_to_json({"eu-west-1": sent, "ap-south-1": sent}))
    unsent = selectors.find_entry(photos, "k2")
    assert (status(unsent), recounts.due_by_region()) == (PENDING, {})

    Node.objects.filter(pk=member.pk).update(liveness="failed")
    process_state.reset()
    due = [one.rule.name for some in recounts.due_by_region().values() for one in some]
    assert due == ["to-eu-west-1"]
    count_existing_objects(photos)
    assert (status(unsent), recounts.due_by_region()) == (COMPLETED, {})
    region.arrive(photos, "k3", MEMBER, 3)
    assert status(selectors.find_entry(photos, "k3")) is PENDING


def test_delivery_progress_gossip_about_other_nodes_writes_is_ignored(region, photos):
    region.add("node-2", MEMBER)
    add_rule("eu-west-1")
    other = 9 << 8
    lane_progress.SECTION.receive("node-2", report_to_json({"eu-west-1": {other: Progress(99)}}))
    lane_progress.SECTION.receive("node-2", {"eu-west-1": "all of it"})
    lane_progress.SECTION.receive("a-stranger", {})
    assert all(not row.regions["eu-west-1"] for row in ToldArrival.objects.all())


def test_another_members_delivery_to_region_triggers_breaker_probe(region, photos):
    region.add("node-2", MEMBER)
    link = link_breakers.region_key("eu-west-1")
    for _ in range(settings.RS3GW_BREAKER_FAILURES):
        link_breakers.record_outcome(link, Outcome.UNREACHABLE, "the WAN is cut")

    def asked_after(through):
        lane_progress.SECTION.receive(
            "node-2", report_to_json({"eu-west-1": {MEMBER: Progress(through)}})
        )
        return link_breakers.get(link).permission(clock.now())

    assert asked_after(5) is Permission.WAIT, "it may have been so for long"
    assert asked_after(5) is Permission.WAIT
    assert asked_after(6) is Permission.PROBE


def test_object_from_another_region_has_replica_status(region, photos):
    add_rule("eu-west-1")
    region.arrive(photos, "a", MEMBER, 5)
    AppliedActor.objects.filter(actor=MEMBER).update(is_remote=True)
    assert status(selectors.find_entry(photos, "a")) is ArrivalStatus.REPLICA
