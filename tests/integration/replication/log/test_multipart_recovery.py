"""An unfinished multipart request is finished by the next request or in the background."""

import uuid
from datetime import timedelta

import pytest
from django.db import connection

from cluster import selectors as cluster_selectors
from cluster.transport import PeerClient
from replication.core.events import ReplicationEvent
from replication.log import event_log
from replication.log.core.consistency_and_quorum_sizes import make_consistency
from replication.log.errors import UploadSettling, WriteIndeterminate, WriteRefused
from replication.log.writes import bucket_writes, multipart_uploads, upload_records, write_modes
from replication.log.writes.multipart_uploads import Completion, previous_completion
from rs3gw.common import clock
from rs3gw.storage import bucket_rows, clock_shards, multipart_parts, rows
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from rs3gw.storage.errors import NodesUnreachable, NoSuchUpload
from rs3gw.storage.models import EndedUpload
from rs3gw.storage.multipart_parts import NewUpload
from tests.helpers.answers import members_answer


@pytest.fixture
def bucket(db):
    clock_shards.init_clock()
    stamp, _ = rows.allocate_stamp(0, clock.now_ms())
    return bucket_rows.insert_bucket(
        name="photos", incarnation=uuid.uuid4(), owner="root", region="us-east-1", stamp=stamp
    )


@pytest.fixture
def upload(bucket):
    return multipart_parts.create_upload(
        bucket=bucket, new=NewUpload(key="k", headers=ObjectHeaders())
    )


@pytest.fixture
def named(upload):
    part = multipart_parts.put_part(upload=upload, number=1, body=blobs.stage([b"data"]))
    return [(1, part.etag)]


def complete(upload, named):
    completion = Completion(parts=named, checksums=lambda parts: ({}, ""))
    return multipart_uploads.complete_upload(upload=upload, completion=completion)


def repeat_completion(upload, named):
    return previous_completion(
        bucket=upload.bucket, key="k", upload_id=upload.upload_id, parts=named
    )


@pytest.fixture
def cut_off(monkeypatch, settings):
    """Let no write reach enough nodes; call the value to end it."""
    settings.RS3GW_REPLICATION_MODE = "quorum"

    def refuse(event, **_):
        raise WriteIndeterminate(version_id=event.version_id, acked=1, needed=2)

    with monkeypatch.context() as patch:
        patch.setattr(write_modes, "replicate_and_wait", refuse)
        yield patch.undo


def test_completion_without_quorum_is_indeterminate_until_confirmed(upload, named, cut_off):
    for attempt in (complete, repeat_completion):
        with pytest.raises(WriteIndeterminate):
            attempt(upload, named)
    assert not EndedUpload.objects.get().is_confirmed
    cut_off()
    assert repeat_completion(upload, named)["etag"].endswith("-1")
    assert EndedUpload.objects.get().is_confirmed


def test_repeated_completion_waits_as_its_bucket_asks(upload, named, monkeypatch, settings):
    settings.RS3GW_REPLICATION_MODE = "async"
    bucket_writes.save_consistency(bucket=upload.bucket, wanted=make_consistency("quorum"))
    complete(upload, named)
    EndedUpload.objects.update(is_confirmed=False)
    monkeypatch.setattr(cluster_selectors, "quorum_size", lambda: 3)

    with pytest.raises(WriteRefused):
        repeat_completion(upload, named)


def test_unconfirmed_completion_is_confirmed_in_background(upload, named, cut_off):
    with pytest.raises(WriteIndeterminate):
        complete(upload, named)
    cut_off()
    multipart_uploads.replicate_completed_uploads()
    assert not EndedUpload.objects.get().is_confirmed
    EndedUpload.objects.update(ended_at=clock.utcnow() - timedelta(minutes=2))
    multipart_uploads.replicate_completed_uploads()
    assert EndedUpload.objects.get().is_confirmed


def test_repeated_completion_is_refused_while_peer_reports_it_unconfirmed(
    upload, named, monkeypatch
):
    complete(upload, named)
    ended = {**upload_records.describe_upload(upload.upload_id)["ended"], "is_confirmed": False}
    EndedUpload.objects.all().delete()
    gathered = multipart_uploads.MergedUpload(ended=ended)
    monkeypatch.setattr(multipart_uploads, "gather_parts", lambda _, **_options: gathered)
    with pytest.raises(UploadSettling):
        repeat_completion(upload, named)
    ended["is_confirmed"] = True
    assert repeat_completion(upload, named)["key"] == "k"


def test_multipart_completion_with_different_parts_is_not_a_retry(upload, named):
    complete(upload, named)
    assert repeat_completion(upload, named) is not None
    assert repeat_completion(upload, [(2, named[0][1])]) is None


def test_part_uploaded_after_abort_is_rejected(upload, named):
    multipart_uploads.abort_upload(upload=upload)
    with pytest.raises(NoSuchUpload):
        multipart_parts.put_part(upload=upload, number=2, body=blobs.stage([b"late"]))


def test_ended_upload_is_kept_until_all_members_are_notified(upload, named):
    complete(upload, named)
    EndedUpload.objects.update(untold=["away"])
    tomorrow = clock.utcnow() + timedelta(days=1)
    multipart_parts.delete_old_outcomes(before=tomorrow)
    assert EndedUpload.objects.exists()
    # A node that has left is told nothing more.
    multipart_uploads.replicate_completed_uploads()
    multipart_parts.delete_old_outcomes(before=tomorrow)
    assert not EndedUpload.objects.exists()


def test_upload_completion_event_is_found_in_log(upload, named):
    entry = complete(upload, named)
    event = ReplicationEvent.put_object(
        bucket="photos", key="k", etag=entry.etag, size=4, content_type="", metadata={}
    )
    assert event_log.find(event).event.seq == entry.seq


def test_upload_that_ends_while_it_is_described_does_not_seem_to_lack_parts(upload, named):
    rivals = [lambda: complete(upload, named)]

    def complete_before_parts_are_read(execute, sql, *more):
        if "storage_uploadpart" in sql and rivals:
            rivals.pop()()
        return execute(sql, *more)

    with connection.execute_wrapper(complete_before_parts_are_read), pytest.raises(NoSuchUpload):
        complete(upload, named)
    assert repeat_completion(upload, named)["etag"].endswith("-1")


def test_lifecycle_abort_asks_a_member_that_still_counts_as_down(upload, monkeypatch):
    just_back = [PeerClient("127.0.0.1:9", node_id="node-2", scope="cluster")]
    members_answer(monkeypatch, lambda *_: None)
    with pytest.raises(NodesUnreachable):
        multipart_uploads.abort_upload(upload=upload, must_answer=just_back)

    members_answer(monkeypatch, lambda *_: b'{"ended": {"outcome": "completed", "result": {}}}')
    with pytest.raises(NoSuchUpload):
        multipart_uploads.abort_upload(upload=upload, must_answer=just_back)

    assert EndedUpload.objects.get().outcome == "completed"
