"""A node that joins with old data brings back nothing that the region has deleted."""

import json
from dataclasses import replace
from uuid import uuid4

import pytest

from cluster import selectors as cluster_selectors
from cluster.models import Node
from cluster.services import hooks
from replication.log.core.batch_encoding import Batch, encode_batch
from replication.log.errors import ReadRefused
from replication.log.member_endpoints import KNOWN_VERSIONS, READ_KEY, READ_REGISTERS
from replication.log.receiving import copy_on_join
from replication.log.writes import bucket_writes, quorum_reads
from replication.models import QuarantinedVersion
from replication.repair import catch_up, eviction
from rs3gw.storage.selectors import find_bucket, find_entry
from tests.helpers.answers import members_answer

PEER, THIRD = 7 << 8, 9 << 8
HELD, FORGOTTEN = ["row", "version", "applied"], ["applied"]
EMPTY = Batch(sender_node="node-2", sender_region="us-east-1", cluster_id="c")


class Members:
    """node-2 and node-3, which have the buckets that this node has now."""

    def __init__(self):
        self.snapshot = copy_on_join.control_snapshot()
        self.known = {"node-2": {}, "node-3": {}}
        self.versions = EMPTY
        self.paths = []

    def __call__(self, node_id, path, body):
        self.paths.append(path)
        if path == KNOWN_VERSIONS.path:
            known = [self.known[node_id].get(key, []) for _, key, *_ in json.loads(body)["keys"]]
            return json.dumps({"known": known}).encode()
        if path == READ_REGISTERS.path:
            return json.dumps(self.snapshot).encode()
        return encode_batch(self.versions if path == READ_KEY.path else EMPTY)


@pytest.fixture
def members(region, bucket, monkeypatch):
    region.add("node-2", PEER)
    region.add("node-3", THIRD)
    members_answer(monkeypatch, made := Members())
    return made


def join(meanwhile=lambda: None):
    """Copy and review; return the keys in quarantine."""
    source = cluster_selectors.member("node-2")
    hooks.copy_from(source)
    meanwhile()
    hooks.review_old_data(source)
    return [row.key for row in QuarantinedVersion.objects.all()]


def test_only_objects_that_the_region_deleted_are_quarantined(region, bucket, members):
    keys = ["deleted", "kept", "never sent", "lost by one"]
    for key in keys:
        region.put(bucket, key)
    members.known["node-2"] = {"deleted": FORGOTTEN, "kept": HELD, "lost by one": FORGOTTEN}
    members.known["node-3"] = {"deleted": FORGOTTEN, "lost by one": HELD}

    assert join() == ["deleted"]
    assert [key for key in keys if find_entry(bucket, key)] == keys[1:]


def test_deleted_object_does_not_stay_behind_a_later_one_of_its_key(region, bucket, members):
    region.arrive(bucket, "k", THIRD, 1, ms=1000)
    members.known["node-2"] = {"k": ["version", "applied"]}

    assert join(lambda: region.arrive(bucket, "k", PEER, 1)) == []
    assert [entry.actor for entry in quorum_reads.local_versions(bucket, "k")] == [PEER]


def test_empty_node_does_not_review_what_it_has_copied(region, bucket, members):
    join(lambda: region.arrive(bucket, "k", PEER, 1))

    assert KNOWN_VERSIONS.path not in members.paths


def test_evicted_node_keeps_what_it_got_from_a_further_member(region, bucket, members):
    eviction.SECTION.receive("node-3", {"evicted": {region.own.node_id: [3, "is behind"]}})
    members.known["node-3"] = {"k": HELD}

    assert join(lambda: region.arrive(bucket, "k", THIRD, 1)) == []
    assert find_entry(bucket, "k").actor == THIRD


@pytest.mark.parametrize("next_owner", [None, "root", "bob"])
def test_bucket_that_the_region_has_forgotten_is_deleted(region, bucket, members, next_owner):
    region.put(bucket, "k")
    bucket_writes.create_bucket(name="never-sent")
    (old,) = members.snapshot["buckets"]
    new = old | {"incarnation": str(uuid4()), "actor": PEER, "hlc": old["hlc"] + 9}
    members.snapshot["buckets"] = [new | {"owner": next_owner}] if next_owner else []
    members.known["node-2"] = {"k": FORGOTTEN}

    assert join() == ["k"]
    assert find_bucket("never-sent")
    if next_owner:
        assert str(find_bucket("photos").incarnation) == new["incarnation"]
    else:
        assert find_bucket("photos") is None


def test_joining_node_neither_serves_nor_spreads_what_only_it_has(region, bucket, members):
    region.put(bucket, "k")
    Node.objects.filter(is_self=True).update(state="joining", is_member=False)
    cluster_selectors.invalidate_cache()

    with pytest.raises(ReadRefused, match="still joining"):
        catch_up.refresh_key(bucket, "k")
    assert len(members.paths) == 2, "each member was asked, and got nothing"

    members.versions = replace(quorum_reads.versions_batch(bucket, "k"), sender_node="node-2")
    catch_up.refresh_key(bucket, "k")

    Node.objects.filter(is_self=False).update(liveness="failed")
    cluster_selectors.invalidate_cache()
    with pytest.raises(ReadRefused, match="still joining"):
        catch_up.refresh_key(bucket, "k")
