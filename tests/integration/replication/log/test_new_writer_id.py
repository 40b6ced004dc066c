"""A new writer id: numbers begin again, the log goes on, and nothing that was written is lost."""

import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from threading import Barrier
from types import SimpleNamespace
from urllib.parse import urlencode

import pytest
from django.db import connection, transaction

from cluster import last_members, transport
from cluster import selectors as cluster_selectors
from cluster.core.node import NodeInfo
from cluster.models import RemovedNode
from cluster.services import joining
from replication.log import registers
from replication.log.errors import WriteRefused
from replication.log.status import selectors
from replication.log.writes import bucket_writes
from replication.log.writes.register_writes import write_register
from replication.models import AppliedActor, MemberFrontier, ReplicationEventRecord
from replication.repair import log_and_tombstone_cleanup, writer_ids
from rs3gw.common import clock, identity
from rs3gw.common.identity import IdentityError
from rs3gw.start.starting import StartRefused
from rs3gw.storage import clock_shards
from rs3gw.storage.models import ClockShard
from tests.helpers import starts
from tests.helpers.answers import own_response


@pytest.fixture
def node(transactional_db, monkeypatch):
    # One shard on either database: the numbers below are those of one log.
    monkeypatch.setattr(clock_shards, "POSTGRESQL_SHARDS", 1)
    clock_shards.init_clock()
    joining.start()
    yield identity.load()
    identity.path().unlink()
    identity.load.cache_clear()


def _dots():
    rows = ReplicationEventRecord.objects.order_by("position")
    return list(rows.values_list("actor", "seq", "position"))


def test_new_writer_id_restarts_sequence_and_continues_log(node):
    bucket_writes.create_bucket(name="one", owner="root")
    bucket_writes.create_bucket(name="two", owner="root")

    actor = writer_ids.renew_writer_id()
    bucket_writes.create_bucket(name="three", owner="root")

    assert identity.load().actor == actor != node.actor
    assert _dots() == [(node.actor, 1, 1), (node.actor, 2, 2), (actor, 1, 3)]
    assert selectors.frontiers() == {node.actor: 2, actor: 1}


def test_renewals_at_once_leave_one_id_in_file_and_database(node):
    barrier = Barrier(4)

    def renew(_):
        barrier.wait()
        with closing(connection):
            return writer_ids.renew_writer_id()

    with ThreadPoolExecutor(4) as threads:
        actors = set(threads.map(renew, range(4)))
    assert ClockShard.objects.get().actor == identity.load().actor in actors


def test_only_a_member_adopts_a_database_and_only_its_former_one(node, settings):
    second = writer_ids.renew_writer_id()
    ClockShard.objects.update(actor=node.actor)
    with pytest.raises(StartRefused, match="do not belong together"):
        starts.start()
    assert ClockShard.objects.get().actor == node.actor
    settings.RS3GW_CLUSTER_ENABLED = True
    last_members.remember(["127.0.0.1:9"])
    starts.start()
    assert ClockShard.objects.get().actor == identity.load().actor not in (node.actor, second)
    ClockShard.objects.update(actor=512)
    with pytest.raises(StartRefused, match="do not belong together"):
        starts.start()


def test_data_loss_is_detected_when_peer_has_more_of_this_nodes_writes(node):
    bucket_writes.create_bucket(name="one", owner="root")

    assert not writer_ids.has_lost_own_changes({})
    assert not writer_ids.has_lost_own_changes({node.actor: 1, 512: 90})
    assert writer_ids.has_lost_own_changes({node.actor: 2})


def test_stale_data_is_detected_when_node_has_less_than_it_once_reported(node, monkeypatch):
    AppliedActor.objects.create(actor=512, frontier=4, islands=[])
    peer = NodeInfo(node_id="b", address="b:9001", state="active", last_seen=clock.utcnow())
    answer = {"512": 9}

    def ask(path):
        assert path == f"/_cluster/frontier?highest=1&told={node.actor}"
        return SimpleNamespace(body=json.dumps(answer))

    client = SimpleNamespace(request=lambda method, path, **_: ask(path))
    monkeypatch.setattr(transport, "client", lambda _: client)

    assert not writer_ids.is_local_data_rolled_back([peer])
    answer["told"] = {"512": 4}
    assert not writer_ids.is_local_data_rolled_back([peer])
    answer["told"] = {"512": 5}
    assert writer_ids.is_local_data_rolled_back([peer])


def test_frontier_endpoint_returns_callers_last_reported_frontier(node):
    MemberFrontier.objects.create(
        node_id="b", actor=512, incarnation=3, frontiers={"768": 7}, told_at=clock.utcnow()
    )

    def told(**query):
        answer = own_response("GET", f"/_cluster/frontier?{urlencode(query)}", sender="b")
        return json.loads(answer.content).get("told")

    assert told(highest="1") is None
    assert told(told="512") == {"768": 7}
    assert told(told="1024") == {}


def test_highest_applied_sequence_ignores_gaps(node):
    AppliedActor.objects.create(actor=512, frontier=4, islands=[[7, 9]])
    AppliedActor.objects.create(actor=768, frontier=2, islands=[])

    assert selectors.highest_applied() == {512: 9, 768: 2, node.actor: 0}


def test_writer_id_renewal_keeps_all_applied_sequences_of_old_id(node):
    bucket_writes.create_bucket(name="one", owner="root")
    AppliedActor.objects.create(actor=node.actor, frontier=0, islands=[[4, 5]])

    writer_ids.renew_writer_id()

    row = AppliedActor.objects.get(actor=node.actor)
    assert (row.frontier, row.islands) == (1, [[4, 5]])


def test_writer_id_renewal_interrupted_after_commit_completes_on_restart(node):
    identity.propose(identity.Identity(node_id=node.node_id, actor=node.actor + 256))
    with transaction.atomic():
        clock_shards.change_actor(node.actor + 256)

    clock_shards.init_clock()

    assert identity.load().actor == node.actor + 256


def test_writer_id_renewal_interrupted_before_commit_keeps_old_id(node):
    identity.propose(identity.Identity(node_id=node.node_id, actor=node.actor + 256))

    clock_shards.init_clock()

    assert identity.load() == node


def test_database_of_another_data_directory_is_still_refused(node):
    ClockShard.objects.filter(shard=0).update(actor=node.actor + 512)

    with pytest.raises(IdentityError):
        clock_shards.init_clock()


def test_other_process_sees_new_writer_id_after_membership_refresh(node):
    cluster_selectors.read_fresh_snapshot()
    kept = identity.load()
    identity._write_durably(
        identity.path(), identity.Identity(node_id=node.node_id, actor=node.actor + 256)
    )
    assert identity.load() == kept

    cluster_selectors.read_fresh_snapshot()

    assert identity.load().actor == node.actor + 256


def test_removed_node_refuses_writes_and_keeps_its_log(node, settings):
    settings.RS3GW_CLUSTER_ENABLED = True
    bucket_writes.create_bucket(name="one", owner="root")
    RemovedNode.objects.create(
        node_id=node.node_id,
        actor=node.actor,
        epoch=3,
        removed_by="ann on node-2",
        removed_at=clock.utcnow(),
    )
    cluster_selectors.invalidate_cache()

    with pytest.raises(WriteRefused, match="removed from the cluster by ann on node-2"):
        bucket_writes.create_bucket(name="two", owner="root")
    with pytest.raises(WriteRefused):
        write_register(registers.kind_of("region"), "x", None)
    assert log_and_tombstone_cleanup.trim_log(before=clock.utcnow()) == 0
    assert len(_dots()) == 1
