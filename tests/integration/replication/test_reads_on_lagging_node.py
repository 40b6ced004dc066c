"""A node that is behind asks the others before it denies a key or a bucket."""

import json

import pytest
from prometheus_client import REGISTRY

from cluster.models import Node
from replication.log import backfill, bodies, bucket_writes, quorum_reads
from replication.repair import read_repair
from replication.repair.core.missing_changes import MOMENT_SECONDS
from rs3gw.common import clock
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket, ObjectVersion
from tests.answers import members_answer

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
    read_repair.note_frontiers("east-2", {})


def let_pass(monkeypatch, seconds):
    now = clock.monotonic() + seconds
    monkeypatch.setattr(clock, "monotonic", lambda: now)


def forget_key(bucket, key):
    ObjectVersion.objects.filter(bucket=bucket, key=key).delete()


def asked(what, outcome):
    labels = {"what": what, "outcome": outcome}
    return REGISTRY.get_sample_value("rs3gw_missing_asked_total", labels) or 0


def test_a_node_that_lacks_nothing_asks_nobody(region, others, bucket, django_assert_num_queries):
    is_up_to_date()
    assert read_repair.seek_key(bucket, "k") is False
    with django_assert_num_queries(0):
        assert read_repair.seek_missing_key(bucket, "k") is False
    assert others.asked == 0


def test_a_node_that_is_behind_finds_a_key_at_another(region, others, bucket, monkeypatch):
    region.put(bucket, "k", "text")
    others.answer = quorum_reads.answer(bucket, "k", "")
    forget_key(bucket, "k")
    is_up_to_date()
    read_repair.note_frontiers("east-2", {FOREIGN: 9})
    assert not read_repair.seek_key(bucket, "k")
    let_pass(monkeypatch, MOMENT_SECONDS)
    before = asked("key", "found")
    assert read_repair.seek_key(bucket, "k")
    found = selectors.find_entry(bucket, "k")
    assert b"".join(bodies.open_body(found)) == b"text"
    assert (others.asked, asked("key", "found") - before) == (1, 1)


def test_what_has_come_since_the_last_gossip_ends_the_asking(region, others, bucket, monkeypatch):
    is_up_to_date()
    read_repair.note_frontiers("east-2", {FOREIGN: 1})
    let_pass(monkeypatch, MOMENT_SECONDS)
    assert not read_repair.seek_key(bucket, "none") and others.asked == 1
    region.arrive(bucket, "k", FOREIGN, 1)
    assert not read_repair.seek_key(bucket, "none") and others.asked == 1


def test_a_node_that_joins_asks_whatever_it_has_heard(region, others, bucket):
    is_up_to_date()
    Node.objects.filter(is_self=True).update(state="joining")
    read_repair.cluster_selectors.forget()
    read_repair.seek_key(bucket, "none")
    assert others.asked == 1


def test_an_answer_that_cannot_be_read_is_no_answer(region, others, bucket):
    others.answer = b"{"
    assert read_repair.seek_key(bucket, "k") is False
    assert read_repair.seek_missing_bucket("elsewhere") is False
    others.answer = json.dumps({"buckets": 5}).encode()
    assert read_repair.seek_missing_bucket("elsewhere") is False


def test_a_bucket_comes_with_its_settings(region, others, bucket):
    bucket_writes.create_bucket(name="other")
    bucket_writes.put_bucket_setting(bucket=bucket, name="policy", value="{}")
    snapshot = backfill.control_snapshot("photos")
    assert [record["name"] for record in snapshot["buckets"]] == ["photos"]
    Bucket.objects.filter(name="photos").delete()
    backfill.Register.objects.all().delete()
    assert selectors.find_bucket("photos") is None
    others.answer = json.dumps(snapshot, default=str).encode()
    assert read_repair.seek_missing_bucket("photos")
    assert bucket_writes.get_bucket_setting(selectors.get_bucket("photos"), "policy") == "{}"


def test_buckets_that_the_others_do_not_know_either_are_missing(region, others):
    others.answer = json.dumps(backfill.control_snapshot("none")).encode()
    assert not read_repair.seek_missing_bucket("none")
