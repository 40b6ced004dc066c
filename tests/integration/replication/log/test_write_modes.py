"""Writes that members confirm: counting acks, and conditional writes.

A function simulates the other members and responds to each push and each query.
"""

import json
import threading
from dataclasses import replace

import pytest

from cluster import selectors as cluster_selectors
from cluster.core.config import ReplicationMode
from cluster.core.placement import Member
from replication.log.core.batch_encoding import encode_batch
from replication.log.core.consistency_and_quorum_sizes import make_consistency
from replication.log.errors import KeyClaimed, ReadRefused, WriteIndeterminate, WriteRefused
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
from replication.repair import read_repair
from rs3gw.bodies import body_holders, body_reads
from rs3gw.bodies.core.body_placement import Plan
from rs3gw.common import clock, hlc, identity
from rs3gw.common.logs import request_ids
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage import bucket_rows, selectors
from rs3gw.storage.core.attribute_merging import TAGGING
from rs3gw.storage.core.siblings import ConcurrentWinner
from rs3gw.storage.errors import BucketNotEmpty, NoSuchBucket
from tests.helpers.servers import wait_until
from tests.integration.replication.log.played_members import PEERS, PlayedMembers, answer_with, put

DAY_MS = 86_400_000


@pytest.fixture
def region(db, monkeypatch, settings):
    settings.RS3GW_WRITE_TIMEOUT_SECONDS = 0.2
    return PlayedMembers(monkeypatch)


@pytest.fixture
def bucket(region):
    return region.create_quorum_bucket()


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
    held = {}

    def answer_at_the_last(write, peer):
        held[write.event.key] = write
        if len(held) == 3:
            held["a"].confirm(peer)
            held["b"].fail(peer)
            held["c"].confirm(peer)

    region.on_push = answer_at_the_last
    a, b, c = deletes = [object_writes.DeleteRequest(key) for key in "abc"]
    object_writes.delete_objects(bucket, deletes)
    assert a.result == c.result == object_writes.DeleteResult()
    assert isinstance(b.result, WriteIndeterminate)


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


def tomorrows_value():
    return ConcurrentWinner(hlc.pack(clock.now_ms() + DAY_MS), VectorClock({77: 3}))


def test_write_does_not_follow_a_member_whose_clock_is_ahead(region, bucket):
    region.on_push = lambda write, peer: (
        answer_with(write, peer, tomorrows_value()) if peer == "east-2" else None
    )
    with pytest.raises(WriteIndeterminate):
        put(bucket, "while east-3 is silent")
    region.on_push = lambda write, peer: (
        answer_with(write, peer, tomorrows_value()) if peer == "east-2" else write.confirm(peer)
    )
    put(bucket, "confirmed by east-3")
    assert len(region.pushed) == 2
    assert hlc.physical_ms(region.pushed[-1].hlc) <= clock.now_ms()


def test_write_is_not_confirmed_below_a_value_that_is_ahead_at_all_members(region, bucket):
    region.on_push = lambda write, peer: answer_with(write, peer, tomorrows_value())
    with pytest.raises(WriteIndeterminate):
        put(bucket)
    assert len(region.pushed) == 1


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


def test_node_that_has_just_started_grants_only_renewals(region, monkeypatch):
    monkeypatch.setattr(key_claims._start, "at", clock.monotonic())
    monkeypatch.setattr(key_claims, "TRUSTED_SECONDS", 600.0)
    rival = {"bucket": "photos", "key": "k", "token": "rival"}

    assert not key_claims.grant(rival)
    assert key_claims.grant({**rival, "token": "holder", "is_renewal": True})
    monkeypatch.setattr(key_claims, "TRUSTED_SECONDS", 0.0)
    assert not key_claims.grant(rival)
    assert key_claims.grant({**rival, "key": "other"})


def test_conditional_write_that_outlives_its_claim_is_not_acknowledged(region, bucket, monkeypatch):
    region.answers, now = dict.fromkeys(PEERS, b"granted"), clock.monotonic
    monkeypatch.setattr(key_claims, "refresh_key", lambda *_: None)

    def confirm_late(write, peer):
        monkeypatch.setattr(clock, "monotonic", lambda: now() + key_claims.TRUSTED_SECONDS)
        write.confirm(peer)

    region.on_push = confirm_late
    with pytest.raises(WriteIndeterminate, match="another conditional write"):
        put(bucket, "new", condition=refuse_existing)


def test_renewals_by_a_majority_keep_a_slow_conditional_write_valid(region, bucket, monkeypatch):
    region.answers, now, renewals = dict.fromkeys(PEERS, b"granted"), clock.monotonic, []
    monkeypatch.setattr(key_claims, "refresh_key", lambda *_: None)
    monkeypatch.setattr(key_claims, "RENEW_SECONDS", 0.01)
    monkeypatch.setattr(key_claims, "TRUSTED_SECONDS", 600.0)
    monkeypatch.setattr(key_claims, "grant", lambda request: not renewals.append(request))
    with key_claims.lock_key(bucket, "k"):
        for ahead in (400, 800):
            monkeypatch.setattr(clock, "monotonic", lambda ahead=ahead: now() + ahead)
            renewals.clear()
            wait_until(lambda: len(renewals) > 2, seconds=10, what="a whole renewal")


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
