"""Storing bodies at an S3 endpoint is transparent to readers and writers."""

import contextlib
import hashlib
import io
import os
import shutil
import uuid

import pytest
from django.core.management import CommandError, call_command

from cluster.rpc import recent_failures
from replication.log.writes import bucket_writes, object_writes
from replication.models import DamagedBody, HealingItem
from replication.repair.healing import disk_workers
from replication.repair.protection import protection_goal
from rs3gw.backup import services as backup
from rs3gw.backup import tables, unknown_report
from rs3gw.backup.backup_encryption import BackupKey
from rs3gw.bodies import body_holders, body_reads
from rs3gw.bodies.core.schemes import Goal
from rs3gw.common import clock, node_confirmation, process_state
from rs3gw.common.crypto import secretbox
from rs3gw.common.environment.body_endpoint import BodyEndpoint
from rs3gw.common.errors import SettingError
from rs3gw.storage import checks
from rs3gw.storage.core import pieces
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import (
    blind_periods,
    blobs,
    body_locations,
    body_upkeep,
    partial_bodies,
    s3_bodies,
    s3_body_client,
    unknown_files,
)
from rs3gw.storage.disks.blobs import open_local
from rs3gw.storage.disks.body_folders import data_folder
from rs3gw.storage.errors import BodyMissing, BodyStoreDown, BodyStoreRefused
from rs3gw.storage.models import ClockShard, ObjectVersion
from tests.faults.crash.client import ACCESS_KEY, SECRET_KEY
from tests.faults.crash.node import CrashNode
from tests.helpers import collector, starts
from tests.helpers.answers import watch_s3
from tests.helpers.servers import free_port, wait_until
from tests.integration.replication.regions.s3_endpoints.servers import client_of

HOUR_SECONDS = 3600.0
MIB = 2**20
DATA = os.urandom(300_000)
SHA256 = hashlib.sha256(DATA).hexdigest()


@pytest.fixture
def place(server):
    """A bucket of the server for the bodies of this test."""
    bucket = f"bodies-{uuid.uuid4().hex[:12]}"
    client_of(server.url).create_bucket(Bucket=bucket)
    return BodyEndpoint(
        bucket=bucket,
        prefix="some/where/",
        url=server.url,
        access_key=ACCESS_KEY,
        secret_key=SECRET_KEY,
    )


@pytest.fixture
def at_endpoint(node, place, settings):
    """Let this node keep its bodies at the server."""
    settings.RS3GW_BODY_STORE = "s3"
    settings.RS3GW_BODY_ENDPOINT = place
    process_state.reset()
    return s3_bodies.endpoint()


@pytest.fixture(params=["file", "s3"])
def store(request, node):
    """Let this node keep its bodies in one place or the other."""
    if request.param == "s3":
        request.getfixturevalue("at_endpoint")
    return request.param


@pytest.fixture
def bucket(node):
    return bucket_writes.create_bucket(name="photos")


@pytest.fixture
def put(bucket):
    def write(key="a", data=DATA):
        body = blobs.stage([data])
        return object_writes.put_object(bucket=bucket, key=key, body=body, headers=ObjectHeaders())

    return write


def read(entry, start=0, length=None):
    return b"".join(body_reads.open_body(entry, start, length))


def sweep(hours):
    return collector.collect(now=clock.now() + hours * HOUR_SECONDS, grace_seconds=HOUR_SECONDS)


def incoming_files():
    return list(data_folder().incoming.glob("*"))


# --- what holds in either place ---------------------------------------------------------------


def test_body_is_read_whole_and_in_ranges(store, put):
    entry = put()
    assert read(entry) == DATA
    assert read(entry, 10, 20) == DATA[10:30]
    assert read(entry, len(DATA) - 1, 1) == DATA[-1:]
    assert body_locations.confirm(SHA256) == len(DATA)
    assert blobs.file_path(SHA256).exists() == (store == "file")
    assert incoming_files() == []
    assert body_locations.confirm("0" * 64) is None
    assert open_local("0" * 64) is None


def test_small_and_encrypted_bodies_round_trip(store, put, bucket):
    assert read(put("small", b"small")) == b"small"
    key = bytes(range(32))
    body = blobs.stage([DATA], key=key)
    headers = ObjectHeaders(encryption={"algorithm": "AES256", "key_md5": "of the client"})
    entry = object_writes.put_object(bucket=bucket, key="sealed", body=body, headers=headers)
    assert b"".join(body_reads.open_body(entry, 7, 100_000, key=key)) == DATA[7:100_007]
    held = open_local(entry.sha256)
    assert DATA[:1000] not in b"".join(held.read(0, held.size_bytes))


def test_referenced_body_is_not_swept(store, put):
    entry = put()
    for hours in (0, 2, 4, 6):
        assert sweep(hours) == 0
    assert read(entry) == DATA


def test_unreferenced_body_is_swept_after_grace_period(store, put):
    put()
    ObjectVersion.objects.all().delete()
    assert sweep(0) == 0
    assert sweep(0.5) == 0
    assert body_reads.has_body(SHA256)
    assert sum(sweep(hours) for hours in (2, 4)) == 1
    assert not body_reads.has_body(SHA256)


def test_recently_written_body_is_not_deleted(store, put):
    put()
    assert not body_upkeep.drop(SHA256, older_than=clock.now() - HOUR_SECONDS)
    assert body_locations.confirm(SHA256)
    assert body_upkeep.drop(SHA256, older_than=clock.now() + HOUR_SECONDS)
    assert not body_locations.confirm(SHA256)


def test_body_received_in_chunks_is_assembled(store):
    partial_bodies.write_span((SHA256, len(DATA)), 0, [DATA[:100], DATA[100:]])
    assert partial_bodies.finish((SHA256, len(DATA)))
    held = open_local(SHA256)
    assert b"".join(held.read(0, held.size_bytes)) == DATA
    assert incoming_files() == []


def test_backup_has_all_bodies(store, put, monkeypatch):
    # The test itself is a transaction already.
    monkeypatch.setattr(tables, "snapshot", contextlib.nullcontext)
    put()
    file = io.BytesIO()
    key = BackupKey(secret="k" * 32, is_passphrase=False)
    assert backup.create(file, key, has_bodies=True).totals.bodies == 1
    monkeypatch.setattr(pieces, "CODED_BYTES_MIN", len(DATA))
    protection_goal.store(Goal(disks=0))
    assert body_holders.current_plan().protection
    assert backup.create(file, key, has_bodies=True).totals.bodies == 1


# --- what only an endpoint can do -------------------------------------------------------------


def test_new_index_keeps_the_bodies_at_the_endpoint_until_they_are_released(at_endpoint, put):
    def names_after_sweeps():
        for _ in range(3):
            collector.collect(now=clock.now() + HOUR_SECONDS, grace_seconds=0)
        return list(s3_bodies.iter_body_names())

    put()
    ObjectVersion.objects.all().delete()
    ClockShard.objects.update(hlc=0)
    unknown_report.plan_search()
    assert names_after_sweeps() == [SHA256]
    assert unknown_report.report().size_bytes == len(DATA)
    unknown_files.release_all()
    assert names_after_sweeps() == []


def test_unconfirmed_node_never_writes_to_s3_body_store(at_endpoint, put):
    old = put()
    node_confirmation.mark_unconfirmed()
    new = put("new", DATA[1:])
    assert blobs.file_path(new.sha256).exists()
    with pytest.raises(BodyStoreDown):
        s3_bodies.drop(old.sha256, older_than=clock.now() + HOUR_SECONDS)
    assert list(s3_bodies.iter_body_names()) == [old.sha256]
    assert (read(old), read(new)) == (DATA, DATA[1:])


def test_large_body_is_sent_in_parts(at_endpoint, put, monkeypatch):
    monkeypatch.setattr(s3_body_client, "PART_BYTES", 5 * MIB)
    data = os.urandom(11 * MIB + 1)
    entry = put("film", data)
    assert not blobs.file_path(entry.sha256).exists()
    assert read(entry, 5 * MIB - 5, 10) == data[5 * MIB - 5 : 5 * MIB + 5]
    assert hashlib.sha256(read(entry)).hexdigest() == entry.sha256


def test_small_objects_cause_no_endpoint_requests(at_endpoint, put, monkeypatch):
    small = put("small", b"small")

    def ask(*_):
        raise AssertionError("a request")

    watch_s3(monkeypatch, before=ask)
    assert body_reads.has_body(small.sha256)
    assert b"".join(open_local(small.sha256).read(1, 3)) == b"mal"
    assert read(small) == b"small"


def test_body_rewritten_during_sweep_survives(at_endpoint, put, monkeypatch):
    put()
    ObjectVersion.objects.all().delete()
    sweep(0)
    really_delete, written = s3_body_client.S3Endpoint.delete, []

    def delete_late(endpoint, sha256):
        written.append(put("again"))
        really_delete(endpoint, sha256)

    monkeypatch.setattr(s3_body_client.S3Endpoint, "delete", delete_late)
    assert sweep(2) == 1
    assert at_endpoint.find(SHA256) is None
    assert read(written[0]) == DATA


def test_renewing_body_restarts_grace_period(at_endpoint, put):
    put()
    ObjectVersion.objects.all().delete()
    sweep(0)
    mark = s3_bodies._unused_marker(SHA256)
    os.utime(mark, (1, 1))
    blobs.reset_age(SHA256)
    assert sweep(0.5) == 0
    os.utime(mark, (1, 1))
    assert sweep(0.9) == 1


def test_body_that_was_marked_while_the_clock_was_ahead_is_deleted(at_endpoint, put):
    put()
    ObjectVersion.objects.all().delete()
    sweep(0)
    next_year = clock.now() + 365 * 24 * HOUR_SECONDS
    os.utime(s3_bodies._unused_marker(SHA256), (next_year, next_year))
    assert sweep(0.5) == 0
    assert sweep(2) == 1


def test_endpoint_outage_refuses_only_large_objects(at_endpoint, put, server, monkeypatch):
    monkeypatch.setattr(s3_body_client, "READ_TIMEOUT_SECONDS", 1.0)
    monkeypatch.setattr(s3_body_client, "CONNECT_SECONDS", 1.0)
    process_state.reset()
    entry = put("before")
    server.stop()
    try:
        with pytest.raises(BodyStoreDown) as refused:
            put("large", DATA + b"x")
        assert (refused.value.code, refused.value.retryable) == ("ServiceUnavailable", True)
        assert SECRET_KEY not in refused.value.reason
        assert incoming_files() == []
        with pytest.raises(BodyStoreDown):
            read(entry)
        assert read(put("small", b"small")) == b"small"
        assert sweep(2) == 0
        other = hashlib.sha256(DATA[1:]).hexdigest(), len(DATA) - 1
        with pytest.raises(BodyStoreDown):
            partial_bodies.write_span(other, 0, [DATA[1:]])
    finally:
        server.start()

    def works_again():
        # A server that has just started may miss the short timeouts.
        with contextlib.suppress(BodyStoreDown):
            partial_bodies.write_span(other, 0, [DATA[1:]])
            assert partial_bodies.finish(other)
            assert read(entry) == DATA
            return True
        return False

    wait_until(works_again, seconds=30, what="the endpoint is used again")


def test_interrupted_body_read_resumes_at_offset(at_endpoint, put, monkeypatch):
    entry = put()
    starts = []

    class Breaking:
        def __init__(self, stream):
            self.stream, self.reads = stream, 0

        def read(self, size_bytes):
            self.reads += 1
            if self.reads > 1:
                raise ConnectionResetError
            return self.stream.read(min(size_bytes, 120_000))

        def close(self):
            self.stream.close()

    watch_s3(
        monkeypatch,
        "GetObject",
        before=lambda request: starts.append(request["headers"]["Range"].partition("-")[0]),
        after=lambda answer: answer.update(Body=Breaking(answer["Body"])),
    )
    assert read(entry) == DATA
    assert starts == ["bytes=0", "bytes=120000", "bytes=240000"]


def test_corrupt_body_is_quarantined_and_queued_for_repair(at_endpoint, put, place):
    entry = put()
    recent_failures.clear()
    client_of(place.url).put_object(**at_endpoint._location(SHA256), Body=b"something else")
    with pytest.raises(BodyMissing):
        read(entry)
    assert HealingItem.objects.get(sha256=SHA256).kind == "check"
    disk_workers.work_on_all()
    assert DamagedBody.objects.get().reason == "its bytes do not match its hash"
    assert HealingItem.objects.get(sha256=SHA256).kind == "fetch"
    assert at_endpoint.find(SHA256) is None
    [aside] = body_upkeep.quarantine_directory().glob(f"{SHA256}.*")
    assert aside.read_bytes() == b"something else"
    shutil.rmtree(body_upkeep.quarantine_directory())


def test_repaired_body_is_not_quarantined(at_endpoint, put, tmp_path):
    entry = put()
    assert not s3_bodies.quarantine(SHA256, tmp_path / "aside")
    assert list(tmp_path.iterdir()) == []
    assert body_reads.has_body(SHA256)
    assert read(entry) == DATA


def test_bodies_move_to_the_endpoint_and_back(node, put, place, settings, capsys):
    entries = [put(str(number), DATA + bytes([number])) for number in range(5)]
    settings.RS3GW_BODY_ENDPOINT = place
    settings.RS3GW_BODY_STORE = "s3"
    assert all(map(read, entries)), "files are read until they have moved"
    call_command("move_bodies")
    assert "moved 5 bodies" in capsys.readouterr().out
    assert not any(blobs.file_path(entry.sha256).exists() for entry in entries)
    assert [read(entry)[-1] for entry in entries] == [0, 1, 2, 3, 4]

    settings.RS3GW_BODY_STORE = "file"
    assert [read(entry)[-1] for entry in entries] == [0, 1, 2, 3, 4]
    call_command("move_bodies", "--json")
    assert '"moved_bodies": 5' in capsys.readouterr().out
    sweep(0)
    assert len(list(s3_bodies.iter_body_names())) == 5
    sweep(2)
    assert list(s3_bodies.iter_body_names()) == []
    settings.RS3GW_BODY_ENDPOINT = None
    assert [read(entry)[-1] for entry in entries] == [0, 1, 2, 3, 4]
    with pytest.raises(CommandError, match="no second body store"):
        call_command("move_bodies")


def test_file_with_wrong_bytes_is_not_moved_to_endpoint(node, put, place, settings):
    put()
    blobs.file_path(SHA256).write_bytes(DATA[::-1])
    settings.RS3GW_BODY_ENDPOINT = place
    settings.RS3GW_BODY_STORE = "s3"
    call_command("move_bodies")
    assert blobs.file_path(SHA256).exists()
    assert list(s3_bodies.iter_body_names()) == []


def test_body_store_prefix_keeps_its_owner_across_secret_key_rotation(at_endpoint, settings):
    first = settings.SECRET_KEY

    def start_with(secret_key, *former):
        settings.SECRET_KEY, settings.SECRET_KEY_FALLBACKS = secret_key, list(former)
        secretbox.derive_key.cache_clear()
        process_state.reset()
        return s3_bodies.endpoint()

    assert start_with(first)
    assert start_with("the next key of this node", first)
    assert start_with("the next key of this node")
    with pytest.raises(BodyStoreRefused):
        start_with("of another node that has the same name")
    with pytest.raises(SettingError, match="some/where/node-1/owner"):
        starts.start()


def test_startup_check_reports_endpoint_problems(node, place, settings, monkeypatch, caplog):
    monkeypatch.setattr("sys.argv", ["manage.py", "check"])
    settings.RS3GW_BODY_ENDPOINT = place
    assert checks.check_body_endpoint(None) == []
    missing = BodyEndpoint(
        bucket="no-such-bucket", url=place.url, access_key=ACCESS_KEY, secret_key=SECRET_KEY
    )
    settings.RS3GW_BODY_ENDPOINT = missing
    assert "NoSuchBucket" in checks.check_body_endpoint(None)[0].msg
    with pytest.raises(SettingError, match="RS3GW_BODY_STORE_URL.*NoSuchBucket"):
        starts.start()
    settings.RS3GW_BODY_ENDPOINT = BodyEndpoint(
        bucket="b", url=f"http://127.0.0.1:{free_port()}", access_key="a", secret_key="b"
    )
    starts.start()
    assert "until the endpoint answers" in caplog.text


# --- through S3 -------------------------------------------------------------------------------


@pytest.fixture
def client(place, tmp_path):
    """A client of a real node with its bodies at the server."""
    made = CrashNode(
        tmp_path,
        settings={
            "RS3GW_BODY_STORE": "s3",
            "RS3GW_BODY_STORE_URL": f"s3://{place.bucket}/nodes",
            "RS3GW_BODY_STORE_ENDPOINT": place.url,
            "RS3GW_BODY_STORE_ACCESS_KEY": ACCESS_KEY,
            "RS3GW_BODY_STORE_SECRET_KEY": SECRET_KEY,
        },
    )
    made.migrate()
    made.start()
    found = client_of(f"http://127.0.0.1:{made.port}")
    found.node = made
    yield found
    made.stop()


def test_s3_api_works_unchanged_with_s3_body_store(client, place):
    there = client_of(place.url)

    def stored():
        found = there.list_objects_v2(Bucket=place.bucket, Prefix="nodes/").get("Contents", [])
        return [item["Key"] for item in found if "/bodies/" in item["Key"]]

    client.create_bucket(Bucket="photos")
    named = {"Bucket": "photos", "Key": "a"}
    client.put_object(**named, Body=DATA)
    assert stored()[0].endswith(f"/bodies/{SHA256[:2]}/{SHA256}")
    assert client.get_object(**named)["Body"].read() == DATA
    found = client.get_object(**named, Range="bytes=100000-100009")
    assert (found["Body"].read(), found["ContentLength"]) == (DATA[100_000:100_010], 10)

    client.copy_object(Bucket="photos", Key="copy", CopySource=named)
    assert len(stored()) == 1

    upload = {"Bucket": "photos", "Key": "film"}
    upload["UploadId"] = client.create_multipart_upload(**upload)["UploadId"]
    pieces = [os.urandom(5 * MIB), os.urandom(100_000)]
    parts = [
        {"PartNumber": n, "ETag": client.upload_part(**upload, PartNumber=n, Body=piece)["ETag"]}
        for n, piece in enumerate(pieces, start=1)
    ]
    client.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    assert client.get_object(Bucket="photos", Key="film")["Body"].read() == b"".join(pieces)
    assert len(stored()) == 3

    client.delete_object(Bucket="photos", Key="film")
    client.delete_object(**named)
    client.node.stop()
    assert client.node.collector().communicate(timeout=60)[0].strip() == "2"
    assert [key.rpartition("/")[2] for key in stored()] == [SHA256]
    client.node.start()
    assert client.get_object(Bucket="photos", Key="copy")["Body"].read() == DATA
    assert not [path for path in client.node.directory.rglob("*") if path.name == SHA256]


def test_node_stops_using_a_folder_that_a_namesake_has_claimed_since(at_endpoint):
    s3_bodies.endpoint().claim("a namesake")
    for use in (lambda: s3_bodies.tidy(now=clock.now() + 9, grace_seconds=1), s3_bodies.endpoint):
        with pytest.raises(BodyStoreRefused):
            use()


def test_bodies_in_a_folder_without_an_owner_are_searched_before_any_is_deleted(at_endpoint):
    blobs.stage([DATA]).install()
    s3_bodies.endpoint().claim("")
    process_state.reset()
    s3_bodies.endpoint()
    assert blind_periods.open_periods()[blind_periods.BODY_STORE].since == 0
