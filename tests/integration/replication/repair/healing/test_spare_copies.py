"""A spare copy goes when the holders have read theirs, and never on the word of a table."""

import pytest

from replication.models import (
    DropMark,
)
from replication.repair.healing import healing_jobs
from rs3gw.bodies import (
    copy_proofs,
)
from rs3gw.common import clock
from rs3gw.storage.disks import blobs, body_locations
from tests.integration.healing_rounds import audit
from tests.integration.replication.repair.healing.region import lose


@pytest.fixture
def spare(region, put, place):
    """Store a body here that belongs on node-2 and node-3, which have it; return node-3 too."""
    place(2, 3, 1)
    two, three = region.add("node-2", "node-3")
    sha256, data, _ = put("a")
    two.take((sha256, data))
    three.take((sha256, data))
    return sha256, data, three


def test_job_ends_when_the_holders_have_fetched_and_the_spare_copy_is_gone(region, spare, settings):
    settings.RS3GW_BLOB_GRACE_SECONDS = 3600.0
    sha256, data, three = spare
    blobs.stage([data]).install()
    three.bodies.clear()
    job = audit()
    assert job.is_open
    assert blobs.file_path(sha256).exists()
    three.take((sha256, data))
    region.settle()
    job.refresh_from_db()
    assert not blobs.file_path(sha256).exists()
    assert (job.state, job.dropped_bodies) == ("done", 1)
    assert not DropMark.objects.exists()


@pytest.mark.parametrize(
    "trouble", ["down", "unneeded", "few", "damaged", "wrong table", "too old", "own table"]
)
def test_spare_copy_stays_while_a_holder_is_in_doubt(region, spare, settings, monkeypatch, trouble):
    sha256, data, three = spare
    healing_jobs.count_round()
    three.is_down = trouble == "down"
    three.holds_for_good = trouble != "unneeded"
    if trouble == "few":
        settings.RS3GW_REPLICATION_FACTOR = 3
    elif trouble == "damaged":
        three.take((sha256, bytes(len(data))))
    elif trouble == "wrong table":
        three.wrong_table, three.bodies = three.table(), {}
    elif trouble == "too old":
        region.change("node-3", metadata={"rs3gw.level": "5"})
    elif trouble == "own table":
        monkeypatch.setattr(body_locations, "is_whole", lambda *_: False)
    region.settle()
    assert blobs.file_path(sha256).read_bytes() == data


def test_copy_that_a_write_brings_during_the_drop_is_kept(region, spare):
    sha256, data, three = spare

    def write_again():
        clock.sleep(0.05)
        blobs.stage([data]).install()

    three.on_ask = write_again
    region.settle()
    assert blobs.file_path(sha256).read_bytes() == data


def proven(sha256, data):
    return copy_proofs.handle_proof_request.function(None, {"bodies": [(sha256, len(data))]})[
        "needed"
    ]


def test_node_confirms_its_copy_to_nobody_while_it_asks_the_holders(region, spare):
    sha256, data, three = spare
    answers = [proven(sha256, data)]
    three.on_ask = lambda: answers.append(proven(sha256, data))
    region.settle()
    assert answers == [[sha256], []]


def test_slow_disk_is_read_only_once_for_a_proof(region, put, monkeypatch):
    monkeypatch.setattr(copy_proofs, "SLOW_SECONDS", -1.0)
    files = [put("a"), put("b"), put("in the database", 100)]
    offer = {"bodies": [(sha256, len(data)) for sha256, data, _ in files]}
    answer = copy_proofs.handle_proof_request.function(None, offer)
    assert answer["intact"] == [files[0][0], files[2][0]]


def test_mark_that_a_crash_has_left_is_removed(region, put):
    sha256, data, _ = put("a")
    DropMark.objects.create(sha256=sha256, marked_at=clock.utcnow())
    region.settle()
    assert proven(sha256, data) == [sha256]


@pytest.mark.parametrize("trouble", ["damaged", "deleted", "leaving"])
def test_node_confirms_only_what_it_reads_and_keeps(region, put, trouble):
    sha256, data, _ = put("a")
    if trouble == "damaged":
        blobs.file_path(sha256).write_bytes(bytes(len(data)))
    elif trouble == "deleted":
        lose(sha256)
    else:
        region.change("node-1", state="leaving")
    assert proven(sha256, data) == []
