"""A lagging node queries its peers before it reports a key or bucket as missing."""

import json

import pytest
from prometheus_client import REGISTRY

from cluster.models import Node
from replication.log.receiving import copy_on_join
from replication.log.writes import bucket_writes, quorum_reads
from replication.repair import read_repair
from replication.repair.core.missing_changes import GRACE_SECONDS
from rs3gw.bodies import body_reads
from rs3gw.common import clock
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket, ObjectVersion
from tests.helpers.answers import members_answer

FOREIGN = 77 << 8


@pytest.fixture
def others(region, monkeypatch):
    """A member that answers what the test says; what it was asked is noted."""
    region.add("east-2", FOREIGN)
    played = Others()
    members_answer(monkeypatch, played.ask)
    return played


class Others:
    def __init__(self):
        self.answer, self.asked = b"", 0

    def ask(self, node_id, *_):
        assert node_id == "east-2"
        self.asked += 1
        return self.answer


def is_up_to_date():
    read_repair.record_frontiers("east-2", {})


def advance_clock(monkeypatch, seconds):
    now = clock.monotonic() + seconds
    monkeypatch.setattr(clock, "monotonic", lambda: now)


def forget_key(bucket, key):
    ObjectVersion.objects.filter(bucket=bucket, key=key).delete()


def lookup_count(what, outcome):
    labels = {"what": what, "outcome": outcome}
    return REGISTRY.get_sample_value("rs3gw_missing_asked_total", labels) or 0


@pytest.mark.usefixtures("lasting_caches")
def test_up_to_date_node_does_not_query_peers(region, others, bucket, django_assert_num_queries):
    is_up_to_date()
    assert read_repair.fetch_missing_key(bucket, "k") is False
    with django_assert_num_queries(0):
        assert read_repair.fetch_key_if_behind(bucket, "k") is False
    assert others.asked == 0


def test_lagging_node_finds_missing_key_on_peer(region, others, bucket, monkeypatch):
    region.put(bucket, "k", "text")
    others.answer = quorum_reads.encode_key_response(bucket, "k", "")
    forget_key(bucket, "k")
    is_up_to_date()
    read_repair.record_frontiers("east-2", {FOREIGN: 9})
    assert not read_repair.fetch_missing_key(bucket, "k")
    advance_clock(monkeypatch, GRACE_SECONDS)
    before = lookup_count("key", "found")
    assert read_repair.fetch_missing_key(bucket, "k")
    found = selectors.find_entry(bucket, "k")
    assert b"".join(body_reads.open_body(found)) == b"text"
    assert (others.asked, lookup_count("key", "found") - before) == (1, 1)


def test_peer_queries_stop_once_node_catches_up(region, others, bucket, monkeypatch):
    is_up_to_date()
    read_repair.record_frontiers("east-2", {FOREIGN: 1})
    advance_clock(monkeypatch, GRACE_SECONDS)
    assert not read_repair.fetch_missing_key(bucket, "none") and others.asked == 1
    region.arrive(bucket, "k", FOREIGN, 1)
    assert not read_repair.fetch_missing_key(bucket, "none") and others.asked == 1


def test_joining_node_always_queries_peers(region, others, bucket):
    is_up_to_date()
    Node.objects.filter(is_self=True).update(state="joining")
    read_repair.cluster_selectors.invalidate_cache()
    read_repair.fetch_missing_key(bucket, "none")
    assert others.asked == 1


def test_malformed_peer_response_counts_as_not_found(region, others, bucket):
    others.answer = b"{"
    assert read_repair.fetch_missing_key(bucket, "k") is False
    assert read_repair.fetch_bucket_if_behind("elsewhere") is False
    others.answer = json.dumps({"buckets": 5}).encode()
    assert read_repair.fetch_bucket_if_behind("elsewhere") is False


def test_bucket_fetched_from_peer_includes_its_settings(region, others, bucket):
    bucket_writes.create_bucket(name="other")
    bucket_writes.put_bucket_setting(bucket=bucket, name="policy", value="{}")
    snapshot = copy_on_join.control_snapshot("photos")
    assert [record["name"] for record in snapshot["buckets"]] == ["photos"]
    Bucket.objects.filter(name="photos").delete()
    copy_on_join.Register.objects.all().delete()
    assert selectors.find_bucket("photos") is None
    others.answer = json.dumps(snapshot, default=str).encode()
    assert read_repair.fetch_bucket_if_behind("photos")
    assert bucket_writes.get_bucket_setting(selectors.get_bucket("photos"), "policy") == "{}"


def test_bucket_unknown_to_peers_is_not_found(region, others):
    others.answer = json.dumps(copy_on_join.control_snapshot("none")).encode()
    assert not read_repair.fetch_bucket_if_behind("none")
