"""A quorum write follows the writes that were acknowledged before it, and keeps its timestamp."""

from dataclasses import replace

import pytest

from cluster import selectors as cluster_selectors
from replication.log.core.batch_encoding import ItemResult, encode_batch
from replication.log.errors import OrderUnknown
from replication.log.member_endpoints import READ_KEY
from replication.log.visibility import change_notes
from replication.log.writes import bucket_writes, object_writes, quorum_reads
from rs3gw.common import clock, hlc
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage import selectors
from rs3gw.storage.core.attribute_merging import TAGGING
from rs3gw.storage.core.siblings import ConcurrentWinner
from tests.integration.replication.log.played_members import PEERS, PlayedMembers, answer_with, put

RIVAL = 1024
put_as_client = change_notes.for_clients(put)


@pytest.fixture
def region(transactional_db, monkeypatch):
    played, snapshot = PlayedMembers(monkeypatch), cluster_selectors.snapshot
    members = tuple(cluster_selectors.registered_peers())
    monkeypatch.setattr(cluster_selectors, "snapshot", lambda: replace(snapshot(), members=members))
    played.promises["east-2"]["writers"] = [(RIVAL, 0, 0)]
    return played


@pytest.fixture
def bucket(region):
    return region.create_quorum_bucket()


@pytest.fixture
def ahead():
    """A timestamp of a member whose clock is five seconds ahead."""
    return hlc.pack(clock.now_ms() + 5000)


def let_members_have_rival(region, bucket, ahead, *, write=put_as_client, **changes):
    """Give the members a write of the key `k` by east-2, which this node lacks."""
    write(bucket, "pattern", "rival")
    batch = quorum_reads.versions_batch(bucket, "pattern")
    rival = replace(region.pushed[-1], key="k", actor=RIVAL, seq=1, hlc=ahead, origin_node="east-2")
    versions = encode_batch(replace(batch, events=(replace(rival, **changes),)))
    region.answers, region.log = dict.fromkeys(PEERS, versions), versions

    def answer(write, peer):
        if write.event.hlc > ahead:
            write.confirm(peer)
        else:
            answer_with(write, peer, ConcurrentWinner(ahead, VectorClock({RIVAL: 1})))

    region.on_push = answer
    region.pushed.clear()
    region.asked.clear()


def served_writer(bucket):
    return selectors.find_entry(bucket, "k").actor


def test_client_write_asks_nobody_for_its_key_while_all_members_have_promised(region, bucket):
    put_as_client(bucket)
    assert READ_KEY.path not in region.asked


@pytest.mark.parametrize("write", [put, put_as_client], ids=["job", "client"])
def test_write_without_all_promises_follows_what_a_majority_has(region, bucket, ahead, write):
    let_members_have_rival(region, bucket, ahead, write=put)
    region.answers["east-2"] = None
    entry = write(bucket)
    assert entry.hlc > ahead and entry.context.covers(RIVAL, 1)
    assert len(region.pushed) == 1


def test_each_delete_of_a_batch_follows_what_a_majority_has(region, bucket, ahead):
    let_members_have_rival(region, bucket, ahead)
    object_writes.delete_objects(bucket, [object_writes.DeleteRequest("k")])
    assert selectors.find_entry(bucket, "k") is None
    assert region.pushed[0].hlc > ahead


@pytest.mark.parametrize("changes", [{}, {"origin_region": "far", "origin_node": "far-1"}])
def test_write_is_acknowledged_beside_a_concurrent_write(region, bucket, ahead, changes):
    let_members_have_rival(region, bucket, ahead, **changes)
    put_as_client(bucket)
    assert len(region.pushed) == 1
    assert served_writer(bucket) == RIVAL


@pytest.mark.parametrize("trouble", ["lost note", "new disk", "down"])
def test_write_is_not_acknowledged_if_the_winner_may_be_earlier(region, bucket, ahead, trouble):
    let_members_have_rival(region, bucket, ahead)
    answer = region.on_push

    def break_promise(write, peer):
        answer(write, peer)
        if trouble == "down":
            region.answers["east-2"] = None
        writer = RIVAL if trouble == "lost note" else 2 * RIVAL
        region.promises["east-2"] = {"term": 2, "writers": [(writer, int(writer == RIVAL), 0)]}

    region.on_push = break_promise
    with pytest.raises(OrderUnknown):
        put_as_client(bucket)
    retried = put(bucket)
    assert served_writer(bucket) == retried.actor


def test_write_is_not_acknowledged_if_a_job_has_written_the_winner(region, bucket, ahead):
    let_members_have_rival(region, bucket, ahead, write=put)
    with pytest.raises(OrderUnknown):
        put_as_client(bucket)
    assert put_as_client(bucket).actor == served_writer(bucket)


def test_batch_of_deletes_waits_only_once_for_a_missing_majority(region, bucket):
    region.answers = dict.fromkeys(PEERS)
    region.asked.clear()
    object_writes.delete_objects(bucket, [object_writes.DeleteRequest(key) for key in "abc"])
    assert region.asked == [READ_KEY.path] * len(PEERS)


def test_write_that_a_member_has_replaced_is_checked_too(region, bucket, ahead):
    let_members_have_rival(region, bucket, ahead, origin_node="a-removed-node")
    region.on_push = lambda write, peer: write.record_result(
        peer, ItemResult(actor=write.event.actor, seq=write.event.seq, code="superseded")
    )
    with pytest.raises(OrderUnknown):
        put_as_client(bucket)


def change_tags(bucket):
    object_writes.set_attribute(
        bucket=bucket, key="k", version_id=None, name=TAGGING, value=lambda _: {"by": "this node"}
    )


def change_setting(bucket):
    bucket_writes.put_bucket_setting(bucket=bucket, name="tagging", value="<a/>")


def test_change_of_tags_follows_what_a_majority_has(region, bucket, ahead):
    put(bucket)
    batch = quorum_reads.versions_batch(bucket, "k")
    changes = {"changes": [[TAGGING, {"by": "east-2"}, RIVAL, 1, ahead]]}
    tagged = replace(batch.events[0], payload={**batch.events[0].payload, **changes})
    region.answers = dict.fromkeys(PEERS, encode_batch(replace(batch, events=(tagged,))))
    change_tags(bucket)
    assert region.pushed[-1].hlc > ahead
    assert selectors.find_entry(bucket, "k").headers.tags == {"by": "this node"}


def test_change_of_a_setting_follows_what_a_majority_has(region, bucket, ahead):
    region.registers = [{"name": "tagging", "hlc": ahead}]
    change_setting(bucket)
    assert [event.hlc > ahead for event in region.pushed] == [True]


@pytest.mark.parametrize("change", [put, change_tags, change_setting])
def test_overtaken_change_is_acknowledged_only_if_it_had_asked_a_majority(
    region, bucket, ahead, change
):
    put(bucket)
    region.on_push = lambda write, peer: answer_with(
        write, peer, ConcurrentWinner(ahead, VectorClock())
    )
    change(bucket)
    region.answers = dict.fromkeys(PEERS)
    with pytest.raises(OrderUnknown):
        change(bucket)
