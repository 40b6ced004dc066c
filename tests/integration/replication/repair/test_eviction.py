"""A member that is offline for too long is evicted; its versions are reviewed when it returns."""

import json
from datetime import timedelta

import pytest

from cluster import selectors as cluster_selectors
from cluster import transport
from cluster.core.node import Lifecycle
from cluster.models import Node, NodeTransition
from cluster.services.member_table import REMOVED_WHILE_DOWN
from replication.log.errors import ControlError
from replication.log.member_endpoints import KNOWN_VERSIONS
from replication.log.sending import lanes, operator_actions
from replication.log.status import member_progress
from replication.log.writes import bucket_writes
from replication.models import (
    CopyJob,
    Delivery,
    DeliveryState,
    DestinationKind,
    Eviction,
    Lane,
    LaneState,
    MemberFrontier,
    QuarantinedVersion,
    ReplicationEventRecord,
    SkippedEvent,
)
from replication.regions.connections import region_writes
from replication.repair import absent_changes, eviction, log_and_tombstone_cleanup, returned_members
from rs3gw.common import clock
from rs3gw.storage import selectors as storage_selectors
from rs3gw.storage.disks import body_references
from rs3gw.storage.models import ClockShard, KeptBody, ObjectVersion
from tests.helpers import collector

PEER = 7 << 8
THIRD = 9 << 8


@pytest.fixture
def three(region):
    region.add("node-2", PEER)
    region.add("node-3", THIRD, liveness="failed")
    lanes.ensure_lanes()
    return region


def open_ids():
    cluster_selectors.invalidate_cache()
    return member_progress.evicted_ids()


def gossip_section(**section):
    base = {"actor": PEER, "incarnation": 3, "frontiers": {str(PEER): 0}, "settled": {}}
    return {**base, **section}


def test_member_over_outbox_limit_is_evicted_and_loses_its_lanes(three, bucket, settings):
    settings.RS3GW_OUTBOX_MAX_EVENTS = 2
    for number in range(3):
        three.put(bucket, f"k{number}")
    three.say("node-2")
    log_and_tombstone_cleanup.enforce_limits()
    row = Eviction.objects.get()
    assert (row.node_id, row.decided_by) == ("node-3", three.own.node_id)
    assert "changes are waiting for it" in row.reason
    assert not Lane.objects.filter(destination="node-3").exists()
    lanes.ensure_lanes()
    assert not Lane.objects.filter(destination="node-3").exists()
    assert member_progress.region_progress().common.silent == ()


def test_starting_node_evicts_nobody(three, bucket, settings):
    for number in (4, 5):
        three.add(f"node-{number}", 3 * number << 8)
    settings.RS3GW_OUTBOX_MAX_EVENTS = 1
    for number in range(3):
        three.put(bucket, f"k{number}")
    Node.objects.filter(is_self=True).update(state=Lifecycle.STARTING)
    cluster_selectors.invalidate_cache()
    log_and_tombstone_cleanup.enforce_limits()
    assert not Eviction.objects.exists()


@pytest.mark.parametrize(("running_minutes", "evicted"), [(5, set()), (65, {"node-3"})])
def test_members_get_an_hour_to_start_after_the_region_was_off(
    three, bucket, running_minutes, evicted
):
    three.put(bucket, "k")
    ReplicationEventRecord.objects.update(created_at=clock.utcnow() - timedelta(days=20))
    Lane.objects.filter(destination="node-2").update(cursor=100)
    NodeTransition.objects.create(
        node=Node.objects.get(is_self=True),
        new=Lifecycle.ACTIVE,
        incarnation=2,
        created_at=clock.utcnow() - timedelta(minutes=running_minutes),
    )
    log_and_tombstone_cleanup.enforce_limits()
    assert set(open_ids()) == evicted


def test_minority_partition_does_not_evict(region, bucket, settings):
    region.add("node-2", PEER, liveness="failed")
    region.add("node-3", THIRD, liveness="failed")
    lanes.ensure_lanes()
    settings.RS3GW_OUTBOX_MAX_EVENTS = 1
    for number in range(3):
        region.put(bucket, f"k{number}")
    log_and_tombstone_cleanup.enforce_limits()
    assert not Eviction.objects.exists()


def test_parked_event_does_not_cause_eviction(three, bucket, settings):
    settings.RS3GW_OUTBOX_MAX_AGE_SECONDS = 1
    three.put(bucket, "k")
    lane = Lane.objects.filter(destination="node-3").first()
    event = ReplicationEventRecord.objects.order_by("pk").last()
    old = clock.utcnow() - timedelta(seconds=60)
    ReplicationEventRecord.objects.update(created_at=old)
    Delivery.objects.create(
        lane=lane, event=event, state=DeliveryState.PARKED, created_at=old, reason="needs a person"
    )
    three.say("node-2")
    Lane.objects.update(cursor=100)
    log_and_tombstone_cleanup.enforce_limits()
    assert not Eviction.objects.exists()


def test_member_missing_trimmed_events_is_evicted(three, bucket):
    three.put(bucket, "k")
    ReplicationEventRecord.objects.all().delete()
    three.say("node-2")
    three.say("node-3", frontiers={three.own.actor: 1})
    log_and_tombstone_cleanup.enforce_limits()
    assert "no longer kept" in Eviction.objects.get(node_id="node-3").reason


def test_operator_can_evict_member_and_invalid_eviction_is_rejected(three):
    eviction.evict_member("node-3", reason="disk on fire", author="olga")
    assert Eviction.objects.get().decided_by == "olga"
    with pytest.raises(ControlError, match="already"):
        eviction.evict_member("node-3", reason="", author="olga")
    with pytest.raises(ControlError, match="not another member"):
        eviction.evict_member(three.own.node_id, reason="", author="olga")


def test_only_evicted_or_departed_members_are_reported_as_removed(three):
    assert not member_progress.is_evicted_or_removed("node-3")
    eviction.evict_member("node-3", reason="", author="olga")
    assert member_progress.is_evicted_or_removed("node-3")
    Node.objects.filter(node_id="node-2").update(state="left")
    cluster_selectors.invalidate_cache()
    assert member_progress.is_evicted_or_removed("node-2")
    assert not member_progress.is_evicted_or_removed("node-9")


def test_eviction_is_gossiped_and_ends_on_rejoin(three):
    eviction.SECTION.receive("node-2", gossip_section(evicted={"node-3": [5, "away"]}))
    assert open_ids() == {"node-3"}
    assert eviction.SECTION.produce()["evicted"] == {"node-3": [5, "away"]}
    eviction.SECTION.receive("node-3", gossip_section(actor=THIRD, rejoined=4))
    assert open_ids() == {"node-3"}
    eviction.SECTION.receive("node-3", gossip_section(actor=THIRD, rejoined=6))
    assert open_ids() == set()
    assert Lane.objects.filter(destination="node-3").exists()
    eviction.SECTION.receive("node-2", gossip_section(evicted={"node-3": [5, "away"]}))
    assert open_ids() == set()


def test_eviction_ends_when_node_gets_new_disk_or_leaves(three):
    for field, value in (("actor", 13 << 8), ("state", "left")):
        Eviction.objects.all().delete()
        eviction.evict_member("node-3", reason="", author="olga")
        Node.objects.filter(node_id="node-3").update(**{field: value})
        cluster_selectors.invalidate_cache()
        eviction.end_obsolete_evictions()
        assert open_ids() == set()


@pytest.mark.parametrize(
    "section",
    [
        None,
        [],
        {"evicted": 3},
        gossip_section(frontiers=[1]),
        gossip_section(skipped={"": [[1, 2]]}),
    ],
)
def test_malformed_eviction_gossip_is_ignored(three, section):
    eviction.SECTION.receive("node-2", section)
    assert not MemberFrontier.objects.exists()
    assert not Eviction.objects.exists()


def test_frontier_reports_are_rate_limited(three, monkeypatch):
    now = [1000.0]
    monkeypatch.setattr(clock, "monotonic", lambda: now[0])
    member_progress.forget_member("node-2")
    eviction.SECTION.receive("node-2", gossip_section())
    first = MemberFrontier.objects.get(node_id="node-2")
    now[0] += 1
    eviction.SECTION.receive("node-2", gossip_section(settled={str(PEER): 1}))
    assert MemberFrontier.objects.get(pk=first.pk).settled == {}
    now[0] += 2
    eviction.SECTION.receive("node-2", gossip_section(settled={str(PEER): 1}))
    assert MemberFrontier.objects.get(pk=first.pk).settled == {str(PEER): 1}
    eviction.SECTION.receive("node-2", gossip_section(actor=THIRD))
    assert MemberFrontier.objects.count() == 1


def test_gossiped_skips_close_sequence_gaps_only_for_the_addressed_node(three):
    eviction.SECTION.receive(
        "node-2", gossip_section(skipped={three.own.node_id: [[PEER, 1, 3]], "": [[THIRD, 1, 3]]})
    )
    assert member_progress.own_progress().frontiers[PEER] == 3
    assert THIRD not in member_progress.own_progress().frontiers
    is_absent = absent_changes.lookup([PEER])
    assert is_absent(PEER, 3) and not is_absent(PEER, 4), "comparisons must not take it for deleted"


def test_region_over_outbox_limit_is_marked_for_resync(three, bucket, settings):
    settings.RS3GW_REGION_OUTBOX_MAX_EVENTS = 1
    lane = Lane.objects.create(
        destination_kind=DestinationKind.REGION, destination="eu-west-1", shard=0
    )
    for number in range(5):
        three.put(bucket, f"k{number}")
    log_and_tombstone_cleanup.enforce_limits()
    states = Lane.objects.filter(destination="eu-west-1").values_list("state", flat=True)
    assert LaneState.RESYNC in states
    lane.refresh_from_db()
    lane.state = LaneState.RESYNC
    region_writes.save_region(name="eu-west-1", endpoints=["127.0.0.1:9"], pairing_key="p" * 43)
    operator_actions.resume_lane(lane)
    assert Lane.objects.get(pk=lane.pk).state == LaneState.RUNNING
    assert CopyJob.objects.get().region == "eu-west-1"


# --- the evicted node's own side -------------------------------------------------------------


def receive_own_eviction(three):
    eviction.SECTION.receive(
        "node-2", gossip_section(evicted={three.own.node_id: [3, "away for a week"]})
    )
    cluster_selectors.invalidate_cache()


def test_two_members_tell_a_node_of_its_eviction_at_once(three, monkeypatch):
    # Both messages find it still active.
    monkeypatch.setattr(member_progress, "is_active_member", lambda: True)
    monkeypatch.setattr(member_progress, "is_rejoining", lambda: False)
    receive_own_eviction(three)
    receive_own_eviction(three)
    assert Eviction.objects.get().node_id == three.own.node_id


def test_node_notified_of_its_eviction_rejoins_once(three):
    receive_own_eviction(three)
    own = cluster_selectors.read_fresh_snapshot().own
    assert (own.lifecycle, own.is_member) == (Lifecycle.STARTING, False)
    assert member_progress.is_rejoining()
    assert not lanes.due_lane_ids()
    Eviction.objects.update(ended_at=clock.utcnow())
    Node.objects.filter(is_self=True).update(state="active", is_member=True)
    cluster_selectors.invalidate_cache()
    assert eviction.SECTION.produce()["rejoined"] == 3
    receive_own_eviction(three)
    assert not member_progress.is_rejoining()


def test_node_removed_while_offline_rejoins_as_evicted(three):
    own = Node.objects.get(is_self=True)
    Node.objects.filter(pk=own.pk).update(is_member=False, state="starting")
    NodeTransition.objects.create(
        node=own,
        new="starting",
        incarnation=4,
        reason=REMOVED_WHILE_DOWN,
        created_at=clock.utcnow(),
    )
    cluster_selectors.invalidate_cache()
    eviction.evict_self_if_removed(own.node_id)
    assert member_progress.own_eviction().reason == REMOVED_WHILE_DOWN


class Member:
    """A member that knows some of the values it is asked about."""

    def __init__(self, monkeypatch):
        self.known = {}
        monkeypatch.setattr(transport.PeerClient, "request", self._request)

    def _request(self, method, path, *, body=b"", **_):
        assert (method, path) == ("POST", KNOWN_VERSIONS.path)
        keys = [key for _, key, *_ in json.loads(body)["keys"]]
        answers = [self.known.get(key, []) for key in keys]
        return transport.PeerResponse(200, {}, json.dumps({"known": answers}).encode())


@pytest.fixture
def member(monkeypatch):
    return Member(monkeypatch)


def reviewed(three):
    receive_own_eviction(three)
    return returned_members.review_old_data(cluster_selectors.member("node-2"))


def listed_keys(bucket):
    return sorted(
        key
        for key in ObjectVersion.objects.values_list("key", flat=True).distinct()
        if storage_selectors.find_entry(bucket, key) is not None
    )


def test_version_unknown_to_members_is_quarantined_and_not_sent(three, bucket, member):
    for key in ("unknown", "replaced", "there", "wins"):
        three.put(bucket, key)
    member.known = {
        "replaced": ["version", "applied"],
        "there": ["row", "version", "applied"],
        "wins": ["version"],
    }
    assert reviewed(three) == 1
    assert listed_keys(bucket) == ["there", "wins"]
    assert [row.key for row in QuarantinedVersion.objects.all()] == ["unknown"]
    events = ReplicationEventRecord.objects.filter(key__gt="").order_by("key")
    assert list(events.values_list("kind", "key")) == [
        ("put_object", "there"),
        ("put_object", "wins"),
    ]
    assert not member_progress.is_rejoining()
    assert sum(row.high - row.low + 1 for row in SkippedEvent.objects.all()) == 4


def test_write_after_eviction_notice_is_not_quarantined(three, bucket, member):
    receive_own_eviction(three)
    three.put(bucket, "new")
    assert returned_members.review_old_data(cluster_selectors.member("node-2")) == 0
    assert listed_keys(bucket) == ["new"]
    assert ReplicationEventRecord.objects.filter(key="new").exists()
    assert not SkippedEvent.objects.filter(actor__in=ClockShard.objects.values("actor")).filter(
        high__gte=ReplicationEventRecord.objects.get(key="new").seq
    )


def test_node_that_was_not_evicted_quarantines_nothing(three, bucket, member):
    three.put(bucket, "k")
    assert returned_members.review_old_data(cluster_selectors.member("node-2")) == 0
    assert listed_keys(bucket) == ["k"]


def test_accepting_quarantined_object_writes_it_again(three, bucket, member):
    three.put(bucket, "k", "text")
    reviewed(three)
    row = QuarantinedVersion.objects.get()
    assert absent_changes.lookup([row.actor])(row.actor, row.seq), "its remote copies stay"
    eviction.accept_quarantined(row, author="olga")
    entry = storage_selectors.find_entry(bucket, "k")
    assert (entry.size_bytes, entry.seq > row.seq) == (4, True)
    assert ReplicationEventRecord.objects.filter(key="k").count() == 1
    assert not KeptBody.objects.exists()
    with pytest.raises(ControlError, match="already decided"):
        eviction.accept_quarantined(row, author="olga")


def test_quarantined_object_returns_only_to_a_bucket_of_its_owner(three, bucket, member):
    three.put(bucket, "k")
    reviewed(three)
    row = QuarantinedVersion.objects.get()
    Node.objects.filter(is_self=True).update(state="active", is_member=True)
    cluster_selectors.invalidate_cache()
    bucket_writes.delete_bucket(bucket=bucket)
    taken = bucket_writes.create_bucket(name=bucket.name, owner="bob")
    with pytest.raises(ControlError, match="another team has its name"):
        eviction.accept_quarantined(row, author="olga")
    assert listed_keys(taken) == []
    bucket_writes.delete_bucket(bucket=taken)
    again = bucket_writes.create_bucket(name=bucket.name, owner=bucket.owner)
    eviction.accept_quarantined(row, author="olga")
    assert listed_keys(again) == ["k"]


def test_quarantined_object_does_not_overwrite_newer_object(three, bucket, member):
    three.put(bucket, "k")
    reviewed(three)
    three.put(bucket, "k", "newer")
    row = QuarantinedVersion.objects.get()
    with pytest.raises(ControlError, match="exists again"):
        eviction.accept_quarantined(row, author="olga")
    eviction.discard_quarantined(row, author="olga")
    row.refresh_from_db()
    assert (row.outcome, row.decided_by) == ("discarded", "olga")


def test_quarantined_body_is_kept_until_discarded(three, bucket, member):
    entry = three.put(bucket, "k", "text")
    reviewed(three)
    later = clock.now() + 10
    assert collector.collect(now=later, grace_seconds=0) == 0
    assert body_references.is_referenced(entry.sha256)
    eviction.discard_quarantined(QuarantinedVersion.objects.get(), author="olga")
    assert collector.collect(now=later, grace_seconds=0) == 1


def test_member_reports_what_it_knows_of_evicted_nodes_versions(three, bucket):
    eviction.evict_member("node-2", reason="", author="olga")
    kept = three.put(bucket, "kept")
    gone = three.put(bucket, "gone")
    three.delete(bucket, "gone")
    incarnation = str(bucket.incarnation)
    asked = [
        [incarnation, "kept", "null", kept.actor, kept.seq],
        [incarnation, "gone", "null", gone.actor, gone.seq],
        [incarnation, "never", "null", PEER, 5],
        ["00000000-0000-0000-0000-000000000000", "kept", "null", PEER, 5],
    ]
    assert returned_members.report_known_versions(asked) == [
        ["row", "version", "applied", "sends"],
        ["version", "applied", "sends"],
        ["refuses"],
        ["refuses"],
    ]
