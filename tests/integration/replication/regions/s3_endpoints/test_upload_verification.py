"""An upload counts as delivered once, and only when the endpoint has it."""

import os

import pytest
from django.db import connection

from replication.jobs import turns
from replication.log.writes import object_writes
from replication.models import CopyJob, Delivery, ForeignUpload, PeerLink
from replication.regions.rules import rule_writes
from replication.regions.s3_endpoints import core
from rs3gw.common import clock
from tests.integration.replication.multipart_objects import put_in_parts
from tests.integration.replication.regions.s3_endpoints.standins import Provider
from tests.integration.replication.verify_jobs import verify

MIB = 2**20
PARTS = {1: os.urandom(5 * MIB), 2: os.urandom(5 * MIB), 3: b"end"}
WHOLE = b"".join(PARTS.values())


def flipped(_, body):
    return bytes([body[0] ^ 1]) + body[1:] if body else body


def cut(_, body):
    return body[:-1]


def retry(far):
    """Send again what was not stored, without its pause."""
    PeerLink.objects.all().delete()
    Delivery.objects.exclude(state="done").update(next_attempt_at=clock.utcnow())
    far.send()


@pytest.mark.parametrize("damage", [flipped, cut])
@pytest.mark.parametrize("provider", ["amazon", "amazon with KMS", "GCS"])
def test_object_corrupted_at_destination_is_resent_until_correct(connect, provider, damage):
    far = connect(provider)
    far.put("first")
    far.send()
    far.server.damage = damage
    far.put("k", b"hello")
    far.send()
    [(state, reason)] = far.waiting()
    assert state == "retry", reason
    assert "different data" in reason
    retry(far)
    assert [state for state, _ in far.waiting()] == ["retry"]
    far.server.damage = None
    retry(far)
    assert far.waiting() == []
    assert far.shown("k").body == b"hello"


@pytest.mark.parametrize("kind", ["parts", "parts with KMS", "cut here", "recompressed"])
def test_large_and_transformed_uploads_are_verified(connect, monkeypatch, kind):
    far = connect("amazon with KMS" if "KMS" in kind else "amazon")
    far.put("first")
    far.send()
    if kind == "cut here":
        monkeypatch.setattr(core, "SINGLE_BYTES_MAX", 6 * MIB)
        monkeypatch.setattr(core, "PIECE_BYTES", 5 * MIB)
        far.put("k", WHOLE)
    elif "parts" in kind:
        put_in_parts(far, "k", PARTS)
    else:
        gzip = [{"kind": "recompress", "encoding": "gzip"}]
        region = far.save()
        rule_writes.save_rule(name="out", bucket="photos", region=region, transforms=gzip)
        far.put("k", b"hello" * 9)
    far.server.damage = flipped
    far.send()
    retry(far)
    assert [state for state, _ in far.waiting()] == ["retry"]
    far.server.damage = None
    retry(far)
    assert far.waiting() == []
    right = far.shown("k").body
    assert kind == "recompressed" or right == WHOLE
    assert not ForeignUpload.objects.exists()


def test_verify_detects_and_repairs_changed_remote_bytes(connect, settings, monkeypatch):
    settings.RS3GW_COMPARE_MARGIN_SECONDS = -60
    monkeypatch.setattr("replication.regions.copying.compare_and_copy.RECHECK_DELAY_SECONDS", 0)
    far = connect("amazon")
    far.put("a", b"text a")
    far.put("b", b"text b")
    far.send()
    assert verify().is_equal
    found = far.shown("a")
    found.body, found.etag = b"rotten", far.server.tag_of(b"rotten")
    assert (verify().differing, verify(repairs=True).repaired) == (1, 1)
    assert far.shown("a").body == b"text a"
    assert verify().is_equal


@pytest.mark.parametrize("provider", ["amazon with KMS", Provider(has_odd_part_tags=True)])
def test_upload_resumes_regardless_of_part_etags(connect, monkeypatch, provider):
    far = connect(provider)
    put_in_parts(far, "film", PARTS)
    monkeypatch.setattr("replication.regions.s3_endpoints.sender.TURN_SECONDS", -1)
    for _ in range(4):
        far.send()
        far.retry()
    assert far.waiting() == []
    assert far.shown("film").body == WHOLE
    assert far.server.received_bytes - len(WHOLE) < 100
    far.put("next")
    object_writes.set_attribute(
        bucket=far.bucket, key="film", version_id=None, name="tagging", value=lambda _: {"b": "2"}
    )
    far.send()
    assert far.server.received_bytes - len(WHOLE) < 200


@pytest.mark.parametrize("provider", ["amazon", "amazon with KMS", "GCS"])
@pytest.mark.parametrize("answers", [1, 2])
def test_lost_completion_response_causes_no_reupload(connect, provider, answers):
    far = connect(provider)
    put_in_parts(far, "film", PARTS)
    put_in_parts(far, "crowded", PARTS)
    far.server.lost_answers = ["CompleteMultipartUpload"] * answers
    far.send()
    retry(far)
    assert far.waiting() == []
    assert far.shown("film").body == far.shown("crowded").body == WHOLE
    assert far.server.received_bytes == 2 * len(WHOLE)
    assert not ForeignUpload.objects.exists()


def test_lost_delete_response_leaves_one_delete_marker(connect):
    far = connect("amazon")
    far.put("k")
    far.send()
    far.server.versioned.add("photos")
    far.server.lost_answers = ["DeleteObject"]
    object_writes.delete_object(bucket=far.bucket, key="k")
    far.send()
    retry(far)
    assert far.waiting() == []
    assert [one.is_marker for one in far.server.buckets["photos"]["k"]] == [False, True]


def test_first_copy_of_a_large_object_goes_on_over_several_turns(connect, monkeypatch):
    far = connect("amazon")
    put_in_parts(far, "film", PARTS)
    monkeypatch.setattr("replication.regions.s3_endpoints.sender.TURN_SECONDS", -1)
    monkeypatch.setattr(turns.Turn, "is_over", lambda _: True)
    job = CopyJob.objects.get(name="backfill:out")
    for _ in PARTS:
        assert job.is_open
        turns.run_time_slice(job)
    assert (job.state, job.left) == ("done", 0)
    assert far.shown("film").body == WHOLE


def test_upload_aborted_by_endpoint_restarts(connect, monkeypatch):
    far = connect("amazon")
    put_in_parts(far, "film", PARTS)
    monkeypatch.setattr("replication.regions.s3_endpoints.sender.TURN_SECONDS", -1)
    far.send()
    far.server.uploads.clear()
    for _ in range(5):
        far.send()
        retry(far)
    assert far.waiting() == []
    assert far.shown("film").body == WHOLE


def test_upload_started_by_earlier_release_resumes(connect, monkeypatch):
    far = connect("amazon")
    put_in_parts(far, "film", PARTS)
    with monkeypatch.context() as context:
        context.setattr("replication.regions.s3_endpoints.sender.TURN_SECONDS", -1)
        far.send()
    names = "region, bucket, key, identity, upload_id"
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT {names} FROM replication_foreignupload")
        row = cursor.fetchone()
        ForeignUpload.objects.all().delete()
        # As that release writes it, which knows no other columns.
        places = ", ".join(["%s"] * len(row))
        cursor.execute(f"INSERT INTO replication_foreignupload ({names}) VALUES ({places})", row)
    retry(far)
    assert far.waiting() == []
    assert far.shown("film").body == WHOLE
    assert far.server.received_bytes == len(WHOLE)
