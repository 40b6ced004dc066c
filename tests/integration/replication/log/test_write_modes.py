"""Writes that members confirm: counting acks, restamping, and conditional writes.

A function simulates the other members and responds to each push and each query.
"""

import json
import threading
from dataclasses import replace

import pytest

from cluster import selectors as cluster_selectors
from cluster.core.config import ReplicationMode
from cluster.core.placement import Member
from cluster.core.voting_sets import Electorate
from cluster.rpc import peer_threads
from replication.bodies import body_holders, body_reads
from replication.bodies.core.body_placement import Plan
from replication.log.core.batch_encoding import encode_batch
from replication.log.core.consistency_and_quorum_sizes import make_consistency
from replication.log.errors import KeyClaimed, ReadRefused, WriteIndeterminate, WriteRefused
from replication.log.member_endpoints import CLAIM_KEY
from replication.log.sending import link_breakers
from replication.log.writes import (
    bucket_consistency,
    bucket_writes,
    key_claims,
    object_writes,
    quorum_reads,
    session_tokens,
    write_modes,
)
from replication.models import ReplicationEventRecord
from replication.repair import read_repair
from rs3gw.common import clock, hlc, identity
from rs3gw.common.logs import request_ids
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage import bucket_rows, clock_shards, selectors
from rs3gw.storage.core.attribute_merging import TAGGING
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.core.siblings import ConcurrentWinner
from rs3gw.storage.disks import blobs
from rs3gw.storage.errors import BucketNotEmpty, NoSuchBucket
from tests.answers import members_answer
from tests.integration.replication.member_nodes import node

PEERS = ("east-2", "east-3")
DAY_MS = 86_400_000


@pytest.fixture
def region(db, monkeypatch, settings):
    """A region of three in which this node's peers answer what the test says."""
    identity.ensure()
    clock_shards.init_clock()
    settings.RS3GW_WRITE_TIMEOUT_SECONDS = 0.2
    peers = [node(name) for name in PEERS]
    monkeypatch.setattr(cluster_selectors, "registered_peers", lambda: peers)
    here = node(identity.load().node_id)
    monkeypatch.setattr(cluster_selectors, "routable", lambda: [*peers, here])
    monkeypatch.setattr(cluster_selectors, "quorum_size", lambda: 3)
    everybody = Electorate(frozenset({identity.load().node_id, *PEERS}))
    monkeypatch.setattr(cluster_selectors, "electorate", lambda: everybody)
    played = FakeMembers()
    monkeypatch.setattr(write_modes.pusher, "push", played.push)
    members_answer(monkeypatch, played.ask)
    # Without threads, no answer is late on a busy machine.
    monkeypatch.setattr(peer_threads.threads, "submit", lambda _, work: work() or True)
    return played


class FakeMembers:
    """What the peers do."""

    def __init__(self):
        self.on_push = lambda write, peer: write.confirm(peer)
        self.answers = dict.fromkeys(PEERS, b"")
        self.pushed = []

    def push(self, write, peers):
        self.pushed.append(write.event)
        for peer in peers:
            self.on_push(write, peer)

    def ask(self, node_id, path, _):
        answer = self.answers[node_id]
        is_about_claims = answer in (b"granted", b"held")
        return b"" if is_about_claims and path != CLAIM_KEY.path else answer


@pytest.fixture
def bucket(region):
    made = bucket_writes.create_bucket(name="photos")
    bucket_writes.save_consistency(bucket=made, wanted=make_consistency("quorum"))
    region.pushed.clear()
    return selectors.get_bucket("photos")


def put(bucket, key="k", text="text", **options):
    body = blobs.stage([text.encode()])
    return object_writes.put_object(
        bucket=bucket, key=key, body=body, headers=ObjectHeaders(), **options
    )


def refuse_existing(current):
    if current is not None:
        raise BucketNotEmpty


def test_write_mode_is_set_per_bucket(region, bucket):
    assert bucket_consistency.write_mode(bucket) == ReplicationMode.QUORUM
    put(bucket)
    assert len(region.pushed) == 1
    other = bucket_writes.create_bucket(name="plain")
    region.pushed.clear()
    put(other)
    assert region.pushed == []


def test_quorum_write_needs_one_of_two_peers(region, bucket):
    region.on_push = lambda write, peer: (
        write.confirm(peer) if peer == "east-2" else write.fail(peer)
    )
    put(bucket, "one")
    region.on_push = lambda write, peer: write.fail(peer)
    with pytest.raises(WriteIndeterminate) as caught:
        put(bucket, "none")
    assert caught.value.outcome().endswith("acked=1/2")
    assert selectors.find_entry(bucket, "none") is not None


def test_batch_delete_sends_all_deletes_before_waiting(region, bucket):
    ahead = ConcurrentWinner(hlc.pack(clock.now_ms() + 5000), VectorClock({77: 3}))
    held = {}

    def answer_at_the_last(write, peer):
        if held.setdefault(write.event.key, write) is not write:
            write.confirm(peer)
        elif len(held) == 3:
            held["a"].confirm(peer)
            held["b"].fail(peer)
            held["c"].record_newer(peer, ahead)

    region.on_push = answer_at_the_last
    a, b, c = deletes = [object_writes.DeleteRequest(key) for key in "abc"]
    object_writes.delete_objects(bucket, deletes)
    assert a.result == c.result == object_writes.DeleteResult()
    assert isinstance(b.result, WriteIndeterminate)
    assert region.pushed[-1].key == "c" and region.pushed[-1].hlc > ahead.hlc


def test_put_with_stale_bucket_row_sees_versioning_change_and_deletion(region, bucket):
    bucket_writes.put_bucket_setting(bucket=bucket, name="versioning", value="Enabled")
    assert put(bucket).version_id != "null"
    gone = bucket_writes.create_bucket(name="gone")
    bucket_writes.delete_bucket(bucket=selectors.get_bucket("gone"))
    bucket_writes.create_bucket(name="gone", owner="another")
    with pytest.raises(NoSuchBucket):
        put(gone)


def test_ack_from_member_with_new_disk_does_not_count(region, bucket):
    def answer(write, peer):
        if peer == "east-3":
            write.fail(peer)
            return
        write.revoke_ack({peer})
        write.confirm(peer)

    region.on_push = answer
    with pytest.raises(WriteIndeterminate) as caught:
        put(bucket, "one")
    assert caught.value.outcome().endswith("acked=1/2")


def test_write_is_indeterminate_when_only_body_lacks_quorum(region, bucket, monkeypatch):
    own = identity.load().node_id
    plan = Plan(members=(Member(own), Member("east-2", weight=0), Member("east-3")))
    monkeypatch.setattr(body_holders, "current_plan", lambda: plan)
    region.on_push = lambda write, peer: (
        write.confirm(peer) if peer == "east-2" else write.fail(peer)
    )
    with pytest.raises(WriteIndeterminate) as caught:
        put(bucket, "large", "x" * 100_000)
    assert caught.value.outcome().endswith("acked=1/2")


def test_node_still_copying_buckets_refuses_writes(region, bucket, monkeypatch):
    monkeypatch.setattr(cluster_selectors.Snapshot, "is_copying", property(lambda _: True))
    with pytest.raises(WriteRefused, match="is joining"):
        bucket_consistency.preflight(bucket)


def test_write_is_retried_with_later_timestamp_if_member_has_newer_version(region, bucket):
    ahead = ConcurrentWinner(hlc.pack(clock.now_ms() + 5000), VectorClock({77: 3}))

    def overtake_once(write, peer):
        if len(region.pushed) == 1:
            write.record_newer(peer, ahead)
        else:
            write.confirm(peer)

    region.on_push = overtake_once
    entry = put(bucket)
    first, second = region.pushed
    assert entry.hlc > ahead.hlc
    assert (entry.actor, entry.seq) == (second.actor, second.seq)
    assert second.context.covers(77, 3) and second.context.covers(first.actor, first.seq)
    assert second.version_id == first.version_id
    assert selectors.find_entry(bucket, "k").seq == second.seq
    kinds = ReplicationEventRecord.objects.filter(key="k").values_list("kind", flat=True)
    assert list(kinds) == ["put_object", "put_object"]


def test_write_already_seen_and_overwritten_gets_no_later_timestamp(region, bucket):
    ahead = hlc.pack(clock.now_ms() + 5000)

    def overtake(write, peer):
        beaten = ConcurrentWinner(ahead, VectorClock({77: 3}))
        first = region.pushed[0]
        followed = replace(beaten, seen=VectorClock({78: 1, first.actor: first.seq}))
        write.record_newer(peer, beaten if len(region.pushed) == 1 else followed)

    region.on_push = overtake
    put(bucket)
    assert len(region.pushed) == 2


def tomorrows_value():
    return ConcurrentWinner(hlc.pack(clock.now_ms() + DAY_MS), VectorClock({77: 3}))


def test_write_does_not_follow_a_member_whose_clock_is_ahead(region, bucket):
    region.on_push = lambda write, peer: (
        write.record_newer(peer, tomorrows_value()) if peer == "east-2" else None
    )
    with pytest.raises(WriteIndeterminate):
        put(bucket, "while east-3 is silent")
    region.on_push = lambda write, peer: (
        write.record_newer(peer, tomorrows_value()) if peer == "east-2" else write.confirm(peer)
    )
    put(bucket, "confirmed by east-3")
    assert len(region.pushed) == 2
    assert hlc.physical_ms(region.pushed[-1].hlc) <= clock.now_ms()


def test_write_is_not_confirmed_below_a_value_that_is_ahead_at_all_members(region, bucket):
    region.on_push = lambda write, peer: write.record_newer(peer, tomorrows_value())
    with pytest.raises(WriteIndeterminate):
        put(bucket)
    assert len(region.pushed) == 1


def test_write_gets_no_new_timestamp_that_would_beat_later_local_write(region, bucket):
    ahead = ConcurrentWinner(hlc.pack(clock.now_ms() + 5000), VectorClock({77: 3}))

    def overtake_after_another(write, peer):
        region.on_push = lambda write, peer: write.confirm(peer)
        put(bucket, text="what followed")
        region.on_push = lambda write, peer: write.record_newer(peer, ahead)
        write.record_newer(peer, ahead)

    region.on_push = overtake_after_another
    put(bucket, text="first")
    assert len(region.pushed) == 2
    assert selectors.find_entry(bucket, "k").size_bytes == len("what followed")


@pytest.mark.parametrize("change", ["delete", "tags", "setting"])
def test_attribute_and_setting_changes_are_retried_with_later_timestamp(region, bucket, change):
    put(bucket)
    region.pushed.clear()
    ahead = ConcurrentWinner(hlc.pack(clock.now_ms() + 5000), VectorClock())
    region.on_push = lambda write, peer: (
        write.record_newer(peer, ahead) if len(region.pushed) == 1 else write.confirm(peer)
    )
    if change == "delete":
        object_writes.delete_object(bucket=bucket, key="k")
        assert selectors.find_entry(bucket, "k") is None
    elif change == "tags":
        object_writes.set_attribute(
            bucket=bucket, key="k", version_id=None, name=TAGGING, value=lambda _: {"a": "1"}
        )
        assert selectors.find_entry(bucket, "k").headers.tags == {"a": "1"}
    else:
        bucket_writes.put_bucket_setting(bucket=bucket, name="tagging", value="<a/>")
        assert bucket_writes.get_bucket_setting(bucket, "tagging") == "<a/>"
    assert len(region.pushed) == 2
    assert region.pushed[1].hlc > ahead.hlc


def test_write_is_indeterminate_after_too_many_timestamp_retries(region, bucket):
    region.on_push = lambda write, peer: write.record_newer(
        peer, ConcurrentWinner(write.event.hlc + 1, VectorClock())
    )
    with pytest.raises(WriteIndeterminate):
        put(bucket)
    assert len(region.pushed) == write_modes.RESTAMPS_MAX + 1


def test_conditional_write_fails_while_key_is_claimed_elsewhere(region, bucket):
    region.answers = dict.fromkeys(PEERS, b"granted")
    with pytest.raises(KeyClaimed), pytest.MonkeyPatch.context() as patch:
        patch.setattr(key_claims, "CLAIM_WAIT_SECONDS_MAX", 0.05)
        region.answers = dict.fromkeys(PEERS, b"held")
        put(bucket, "new", condition=refuse_existing)
    assert selectors.find_entry(bucket, "new") is None


def test_claim_is_renewed_while_its_write_is_under_way(region, bucket, monkeypatch):
    region.answers, renewed = dict.fromkeys(PEERS, b"granted"), threading.Event()
    monkeypatch.setattr(key_claims, "refresh_key", lambda *_: None)
    monkeypatch.setattr(key_claims, "grant", lambda _: renewed.set())
    with key_claims.lock_key(bucket, "k"):
        assert renewed.wait(60)


def test_conditional_write_without_a_majority_stores_nothing(region, bucket):
    region.answers = dict.fromkeys(PEERS)
    with pytest.raises(ReadRefused):
        put(bucket, "new", condition=refuse_existing)
    assert selectors.find_entry(bucket, "new") is None


def test_quorum_read_repairs_local_state_from_peers(region, bucket):
    bucket_writes.save_consistency(bucket=bucket, wanted=make_consistency("quorum", "quorum"))
    bucket = selectors.get_bucket("photos")
    put(bucket, "k", "old")
    old = quorum_reads.versions_batch(bucket, "k")
    put(bucket, "k", "new")
    new = quorum_reads.encode_key_response(bucket, "k", "")
    # As if the newer write had never come here.
    bucket_rows.purge_versions(bucket, VectorClock({e.actor: e.seq for e in old.events}))
    region.answers = {"east-2": new, "east-3": None}
    read_repair.prepare_read(bucket, "k")
    found = selectors.find_entry(bucket, "k")
    assert b"".join(body_reads.open_body(found)) == b"new"


def test_quorum_read_does_not_count_a_member_whose_clock_is_ahead(region, bucket):
    bucket_writes.save_consistency(bucket=bucket, wanted=make_consistency("quorum", "quorum"))
    bucket = selectors.get_bucket("photos")
    own = put(bucket)
    batch = quorum_reads.versions_batch(bucket, "k")
    ahead = replace(batch.events[0], actor=1024, seq=1, hlc=hlc.pack(clock.now_ms() + DAY_MS))
    region.answers = {"east-2": encode_batch(replace(batch, events=(ahead,))), "east-3": b""}
    read_repair.prepare_read(bucket, "k")
    assert selectors.find_entry(bucket, "k").hlc == own.hlc
    assert hlc.physical_ms(put(bucket, "next").hlc) <= clock.now_ms()
    region.answers["east-3"] = None
    with pytest.raises(ReadRefused):
        read_repair.prepare_read(bucket, "k")


def test_quorum_read_is_refused_without_majority(region, bucket):
    bucket_writes.save_consistency(bucket=bucket, wanted=make_consistency("", "quorum"))
    bucket = selectors.get_bucket("photos")
    region.answers = dict.fromkeys(PEERS)
    with pytest.raises(ReadRefused):
        read_repair.prepare_read(bucket, "k")


def test_quorum_read_response_is_empty_when_digests_match(region, bucket):
    put(bucket)
    digest = quorum_reads.versions_digest(quorum_reads.versions_batch(bucket, "k"))
    assert quorum_reads.encode_key_response(bucket, "k", digest) == b""
    assert (
        quorum_reads.encode_key_response(
            None, "k", quorum_reads.versions_digest(quorum_reads.versions_batch(bucket, "none"))
        )
        == b""
    )
    object_writes.set_attribute(
        bucket=bucket, key="k", version_id=None, name=TAGGING, value=lambda _: {"a": "1"}
    )
    assert quorum_reads.encode_key_response(bucket, "k", digest) != b""


def test_request_tracks_its_writes_for_session_token(region, bucket):
    written = request_ids.begin().written
    entry = put(bucket)
    assert written == {entry.actor: entry.seq}
    assert quorum_reads.wait_for_token(session_tokens.parse_token(f"{entry.actor}:{entry.seq}"))
    assert request_ids.begin().written == {}
    request_ids.end()
    assert not quorum_reads.wait_for_token(session_tokens.parse_token("5:1"))


def test_unresponsive_member_degrades_sync_bucket_to_async(region, bucket, monkeypatch):
    bucket_writes.save_consistency(bucket=bucket, wanted=make_consistency("sync", "local", 30))
    bucket = selectors.get_bucket("photos")
    assert bucket_consistency.write_mode(bucket) == ReplicationMode.SYNCHRONOUS
    monkeypatch.setattr(
        "replication.log.writes.bucket_consistency.downtimes_seconds", lambda: [31.0]
    )
    assert bucket_consistency.write_mode(bucket) == ReplicationMode.ASYNCHRONOUS
    assert bucket_consistency.degraded_buckets() == ["photos"]


def test_unreadable_consistency_setting_falls_back_to_quorum(region, bucket):
    bucket_writes.put_bucket_setting(bucket=bucket, name="consistency", value=json.dumps({"x": 1}))
    bucket = selectors.get_bucket("photos")
    assert bucket_consistency.write_mode(bucket) == ReplicationMode.QUORUM


def test_write_also_needs_majority_of_member_set_reported_by_peer(region, bucket):
    elsewhere = frozenset({"east-2", "east-3", "east-4", "east-5"})

    def confirm(write, peer):
        write.require_majorities([elsewhere])
        write.confirm(peer)

    region.on_push = confirm
    with pytest.raises(WriteIndeterminate):
        put(bucket)
    region.on_push = lambda write, peer: (
        write.require_majorities([elsewhere]) or [write.confirm(name) for name in (peer, "east-4")]
    )
    put(bucket)


def test_member_lanes_are_woken_only_for_newly_failed_member(region, bucket, monkeypatch):
    rung = []
    monkeypatch.setattr(
        write_modes.notifier, "notify", lambda _, *, regions_only=False: rung.append(regions_only)
    )
    region.on_push = lambda write, peer: (
        write.confirm(peer) if peer == "east-2" else write.fail(peer)
    )
    put(bucket, "fails now")
    link_breakers.on_member_failed("east-3")
    put(bucket, "is known to have failed")
    assert rung == [False, True]
