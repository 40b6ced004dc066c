"""Listings of a bucket with quorum reads show every change that a majority confirmed."""

import json

import pytest

from replication.log.core.consistency_and_quorum_sizes import make_consistency
from replication.log.errors import ReadRefused
from replication.log.writes import bucket_writes
from replication.repair import catch_up, read_repair
from rs3gw.common import clock
from rs3gw.storage import selectors
from tests.helpers.answers import members_answer

WRITER = 77 << 8


@pytest.fixture
def others(region, monkeypatch):
    """Two members that have applied what the test says; one that is not named is silent."""
    region.add("east-2", WRITER)
    region.add("east-3", 78 << 8)
    told = {}

    def answer(node_id, *_):
        return json.dumps(told[node_id]).encode() if node_id in told else None

    members_answer(monkeypatch, answer)
    return told


@pytest.fixture
def careful(bucket):
    bucket_writes.save_consistency(
        bucket=bucket, wanted=make_consistency(read="quorum"), author="test"
    )
    bucket.refresh_from_db()
    return bucket


def test_quorum_listing_waits_for_majority_confirmed_changes(region, others, careful, monkeypatch):
    others |= {"east-2": {str(WRITER): [1, []]}, "east-3": {str(WRITER): [1, []]}}
    monkeypatch.setattr(clock, "sleep", lambda _: region.arrive(careful, "k", WRITER, 1))
    assert selectors.find_entry(careful, "k") is None

    read_repair.prepare_listing(careful)

    assert selectors.find_entry(careful, "k") is not None


@pytest.mark.parametrize(
    "told",
    [
        {"east-2": {str(WRITER): [1, []]}, "east-3": {str(WRITER): [1, []]}},
        # As a node of the release before tells it; the other one is silent and may have it.
        {"east-2": {str(WRITER): 1}},
        {"east-2": {str(WRITER): [0, [[5, 5]]]}},
        {},
    ],
)
def test_quorum_listing_is_refused_if_it_could_be_incomplete(others, careful, monkeypatch, told):
    monkeypatch.setattr(catch_up, "WAIT_SECONDS_MAX", 0.0)
    others |= told
    with pytest.raises(ReadRefused):
        read_repair.prepare_listing(careful)


def test_quorum_listing_does_not_wait_for_unconfirmed_write(others, careful, monkeypatch):
    monkeypatch.setattr(catch_up, "WAIT_SECONDS_MAX", 0.0)
    others |= {"east-2": {str(WRITER): [1, []]}, "east-3": {}}
    read_repair.prepare_listing(careful)


@pytest.mark.parametrize(("read", "asks_peers"), [("local", False), ("quorum", True)])
def test_listing_asks_peers_unless_reads_are_local(others, bucket, monkeypatch, read, asks_peers):
    bucket_writes.save_consistency(bucket=bucket, wanted=make_consistency(read=read), author="test")
    bucket.refresh_from_db()
    asked = []

    def answer(_, path, __):
        asked.append(path)
        return b"{}"

    members_answer(monkeypatch, answer)
    read_repair.prepare_listing(bucket)

    assert bool(asked) == asks_peers


def test_catch_up_response_is_empty_when_digests_match(region, bucket):
    region.arrive(bucket, "k", WRITER, 3)
    own = catch_up.selectors.applied_ranges()

    assert catch_up.applied_ranges_response(catch_up.applied_ranges_digest(own)) == {}
    assert catch_up.applied_ranges_response("")[str(WRITER)] == [0, ((3, 3),)]
