"""The records of an upload reach every member, and a completion moves no part."""

import json
import os
import uuid
from dataclasses import replace
from datetime import timedelta
from itertools import permutations
from types import SimpleNamespace

import pytest
from django.db import transaction

from cluster import selectors as cluster_selectors
from cluster.models import Node
from replication.core.events import ReplicationEvent
from replication.log import bucket_state, entry_conversion, event_log
from replication.log.errors import ControlError, WriteIndeterminate
from replication.log.member_endpoints import MERGE_UPLOAD
from replication.log.visibility import latest_changes
from replication.log.writes import (
    bucket_writes,
    multipart_uploads,
    part_writes,
    upload_ends,
    upload_records,
    upload_sharing,
)
from rs3gw.bodies.body_endpoints import HELD_BODIES
from rs3gw.common import clock, hlc, ids
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage import commit, multipart_parts, rows, selectors
from rs3gw.storage.core.objects import ObjectHeaders, PartInfo
from rs3gw.storage.disks import blobs
from rs3gw.storage.errors import InvalidPart, NodesUnreachable, NoSuchUpload
from rs3gw.storage.models import EndedUpload, InlineBody, MultipartUpload, UploadPart
from rs3gw.storage.multipart_parts import NewUpload, PartRecord
from tests.helpers.answers import members_answer, own_response

NEW = NewUpload(key="k", headers=ObjectHeaders())
SECOND, THIRD = 0x200, 0x300
LARGE_BYTES = 6 * 2**20
PROGRESS = SimpleNamespace(report=lambda *_: None)


class Members:
    """Two members that note which parts they are sent."""

    def __init__(self):
        self.silent, self.present, self.answer, self.sent = set(), [], {}, []

    def __call__(self, node_id, path, body):
        if node_id in self.silent:
            return None
        if path == MERGE_UPLOAD.path:
            parts = upload_records.parts_of(json.loads(body)["description"])
            self.sent.append((node_id, [part.info.number for part in parts]))
            return json.dumps(self.answer).encode()
        if path == HELD_BODIES.path:
            return json.dumps({"held": self.present, "present": self.present}).encode()
        return b"{}" if path.startswith("/_cluster/uploads") else None

    def next_round(self):
        self.sent = []
        upload_sharing.send_missing()
        return self.sent


@pytest.fixture
def members(region, bucket, monkeypatch, settings):
    settings.RS3GW_REPLICATION_MODE = "async"
    labels = cluster_selectors.own_attributes("active", is_member=True).metadata
    for node_id, actor in (("second", SECOND), ("third", THIRD)):
        region.add(node_id, actor, version=settings.RS3GW_VERSION, metadata=labels)
    made = Members()
    members_answer(monkeypatch, made)
    monkeypatch.setattr(latest_changes, "silent_member_ids", set)
    return made


@pytest.fixture
def upload(bucket):
    return multipart_parts.create_upload(bucket=bucket, new=NEW)


def change_member(node_id, **fields):
    Node.objects.filter(node_id=node_id).update(**fields)
    cluster_selectors.invalidate_cache()


def record(number=1, *, seconds=0, copies=2):
    """Return the record of a large part that is not on this node."""
    info = PartInfo(
        number=number, size_bytes=LARGE_BYTES, etag=uuid.uuid4().hex, sha256=os.urandom(32).hex()
    )
    return PartRecord(info, clock.utcnow() + timedelta(seconds=seconds), copies)


def deliver(changes):
    return own_response("POST", MERGE_UPLOAD.path, json.dumps(changes).encode(), sender="second")


def arrive(upload, *parts):
    return json.loads(deliver(upload_records.describe_changes(upload, parts)).content)


def complete(upload):
    named = list(upload.parts.values_list("number", "etag"))
    completion = multipart_uploads.Completion(parts=named, checksums=lambda _: ({}, ""))
    entry = multipart_uploads.complete_upload(upload=upload, completion=completion)
    wanted = ReplicationEvent.put_object(
        bucket="photos", key="k", etag=entry.etag, size=0, content_type="", metadata={}
    )
    return event_log.find(wanted).event


def test_latest_part_counts_in_any_order_of_arrival(upload):
    parts = [record(seconds=seconds) for seconds in range(3)]
    for order in permutations(parts):
        upload.parts.all().delete()
        for part in order * 2:
            arrive(upload, part)
        assert PartRecord.of(upload.parts.get()) == parts[-1]
    assert upload_records.parts_of(arrive(upload, parts[0])) == [parts[-1]]


def test_small_part_travels_with_its_record(upload):
    part = part_writes.put_part(upload, 1, blobs.stage([b"the end"]))
    changes = upload_records.describe_changes(upload, [part])
    MultipartUpload.objects.all().delete()
    InlineBody.objects.all().delete()
    deliver(changes)
    assert rows.read_inline(UploadPart.objects.get().sha256) == b"the end"


def test_part_replaces_one_from_a_clock_that_is_ahead(upload):
    ahead = record(seconds=30)
    arrive(upload, ahead)
    assert part_writes.put_part(upload, 1, blobs.stage([b"new"])).replaces(ahead)


def test_quorum_part_replaces_a_later_one_that_this_node_has_missed(members, upload, settings):
    settings.RS3GW_REPLICATION_MODE = "quorum"
    ahead = record(seconds=30)
    members.answer = upload_records.describe_changes(upload, [ahead])["description"]
    part_writes.put_part(upload, 1, blobs.stage([b"new"]))
    assert PartRecord.of(upload.parts.get()).replaces(ahead)


@pytest.mark.parametrize(("mode", "silent"), [("quorum", {"second", "third"}), ("sync", {"third"})])
def test_upload_and_part_need_the_members_of_their_write_mode(
    members, upload, settings, mode, silent
):
    settings.RS3GW_REPLICATION_MODE, members.silent = mode, silent
    with pytest.raises(WriteIndeterminate):
        part_writes.put_part(upload, 1, blobs.stage([b"x"]))
    with pytest.raises(WriteIndeterminate):
        part_writes.begin_upload(upload.bucket, NEW)
    assert selectors.list_uploads(upload.bucket) == [upload]


def test_member_that_keeps_the_body_must_confirm_the_record_in_async_mode(members, upload):
    members.silent = {"third"}
    upload_sharing.send_and_wait(upload, [record()], keepers={"second"})
    with pytest.raises(WriteIndeterminate):
        upload_sharing.send_and_wait(upload, [record()], keepers={"third"})


def test_each_member_is_sent_each_part_once(members, upload):
    arrive(upload, record(1), record(2))
    members.silent = {"third"}
    assert members.next_round() == [("second", [1, 2])]
    members.silent = set()
    arrive(upload, record(2, seconds=1))
    assert members.next_round() == [("second", [2]), ("third", [1, 2])]
    assert members.next_round() == []


def test_member_with_a_new_disk_is_sent_everything_again(members, upload):
    numbers = list(range(1, upload_sharing.PAGE_ROWS + 2))
    arrive(upload, *map(record, numbers))
    members.next_round()
    change_member("third", actor=0x400)
    assert members.next_round() == [("third", numbers[:-1]), ("third", numbers[-1:])]


def test_upload_that_ended_elsewhere_is_not_passed_on(members, upload):
    members.answer = {"ended": {"outcome": "aborted", "result": {}}}
    assert members.next_round() == [("second", [])]
    assert arrive(upload, record())["ended"]["outcome"] == "aborted"
    assert not MultipartUpload.objects.exists()


def test_node_that_was_away_asks_whether_its_uploads_have_ended(region, members, upload):
    members.next_round()
    members.answer = {"ended": {"outcome": "aborted", "result": {}}}
    assert members.next_round() == []
    change_member(region.own.node_id, incarnation=4)
    members.next_round()
    assert not MultipartUpload.objects.exists()


def test_every_member_keeps_the_end_for_one_that_is_away(members, upload):
    change_member("third", liveness="failed")
    upload_ends.record(upload.upload_id, {"outcome": "aborted", "result": {}})
    EndedUpload.objects.update(ended_at=clock.utcnow() - timedelta(days=2))
    multipart_uploads.delete_stale_uploads()
    multipart_uploads.replicate_completed_uploads()
    assert EndedUpload.objects.get().untold == ["third"]


def test_parts_stay_unseen_until_their_object_has_arrived(region, members, upload):
    arrive(upload, record())
    result = {upload_ends.OBJECT_DOT: [SECOND, 1]}
    upload_ends.record(upload.upload_id, {"outcome": "completed", "result": result})
    multipart_parts.delete_old_outcomes(before=clock.utcnow() + timedelta(days=9))
    upload_ends.delete_leftovers()

    assert UploadPart.objects.exists()
    assert selectors.list_uploads(upload.bucket) == []
    assert multipart_parts.bytes_of_parts() == multipart_parts.bytes_of_account_parts("root") == 0
    with pytest.raises(NoSuchUpload):
        part_writes.put_part(upload, 2, blobs.stage([b"late"]))

    region.arrive(upload.bucket, "k", SECOND, 1)
    upload_ends.delete_leftovers()
    assert not UploadPart.objects.exists()


def test_upload_does_not_outlive_a_bucket_that_another_node_deleted(upload):
    changes = upload_records.describe_changes(upload, [record()])
    deliver(changes)
    deleted_hlc = hlc.pack(clock.now_ms() + 1)
    bucket_state.apply_delete_from_snapshot(
        str(upload.bucket.incarnation), deleted_hlc, VectorClock()
    )
    assert selectors.list_uploads(bucket_writes.create_bucket(name="photos")) == []
    upload_ends.delete_leftovers()
    assert upload_records.merge_changes(changes) is None
    assert not UploadPart.objects.exists()


def test_completion_brings_placed_parts_only_to_other_regions(members, upload):
    part = record()
    arrive(upload, part)
    members.present = [part.info.sha256]
    event, bodies = complete(upload), [(part.info.sha256, LARGE_BYTES)]

    assert entry_conversion.bodies_for_members(event) == []
    assert entry_conversion.bodies_for_members(replace(event, origin_region="far")) == bodies


@pytest.mark.parametrize(("copies", "is_placed"), [(None, False), (1, False), (2, True)])
def test_parts_from_a_weaker_mode_or_an_older_release_still_need_copies(
    members, upload, settings, copies, is_placed
):
    settings.RS3GW_REPLICATION_MODE = "quorum"
    assert part_writes.are_placed(upload, [record(copies=copies)]) == is_placed


def test_completion_is_refused_when_the_file_of_a_part_is_gone(members, upload):
    row = multipart_parts.put_part(upload=upload, number=1, body=blobs.stage([os.urandom(200_000)]))
    blobs.file_path(row.sha256).unlink()
    with pytest.raises(InvalidPart, match="Upload it again"):
        complete(upload)
    members.silent = {"third"}
    with pytest.raises(NodesUnreachable):
        complete(upload)
    assert selectors.find_entry(upload.bucket, "k") is None


def test_node_does_not_leave_before_the_members_have_its_records(members, upload, monkeypatch):
    monkeypatch.setattr(upload_sharing, "HANDOVER_SECONDS", 0)
    monkeypatch.setattr(upload_sharing, "RETRY_SECONDS", 0)
    arrive(upload, record())
    members.silent = {"third"}
    with pytest.raises(ControlError, match="not taken over: 1"):
        upload_sharing.hand_over(PROGRESS)
    members.silent = set()
    upload_sharing.hand_over(PROGRESS)
    assert members.sent == [("second", [1]), ("third", [1])]


def test_member_that_is_too_old_gets_the_records_after_its_upgrade(members, upload):
    current = Node.objects.values("version", "metadata").get(node_id="third")
    change_member("third", version="0.3.0", metadata={"rs3gw.level": "5"})
    arrive(upload, record())
    assert members.next_round() == [("second", [1])]
    change_member("third", **current)
    assert members.next_round() == [("third", [1])]


def test_upload_to_a_bucket_that_is_not_known_yet_is_to_be_retried(members, upload, monkeypatch):
    description = upload_records.describe_upload(upload.upload_id)
    description["upload"]["incarnation"] = str(uuid.uuid4())
    members_answer(monkeypatch, lambda *_: json.dumps(description).encode())
    with pytest.raises(NodesUnreachable, match="made again"):
        multipart_uploads.find_upload(upload.bucket, "k", ids.new_upload_id("second"))


@pytest.mark.parametrize(("silent", "error"), [((), NoSuchUpload), (["third"], NodesUnreachable)])
def test_upload_of_an_unknown_node_is_denied_only_if_all_answer(members, bucket, silent, error):
    members.silent = silent
    with pytest.raises(error):
        multipart_uploads.find_upload(bucket, "k", ids.new_upload_id("fourth"))


def test_repeated_commit_of_a_new_upload_overwrites_no_other(bucket, monkeypatch):
    def run_twice(change):
        with transaction.atomic():
            change()
            transaction.set_rollback(True)
        monkeypatch.setattr(commit, "run", run)
        multipart_parts.create_upload(bucket=bucket, new=replace(NEW, key="of another process"))
        return run(change)

    run = commit.run
    monkeypatch.setattr(commit, "run", run_twice)
    multipart_parts.create_upload(bucket=bucket, new=NEW)
    assert {one.key for one in MultipartUpload.objects.all()} == {"k", "of another process"}
