"""Objects come from a real MinIO with their whole history, while clients use both sides."""

import json
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest
from botocore.exceptions import ClientError
from django.test import RequestFactory

from replication.jobs import turns
from replication.log.errors import ControlError
from replication.models import ReplicationRegion
from replication.regions.connections.region_writes import S3Options, save_s3_region
from replication.repair.placement import plan_room
from replication.repair.protection import goal_progress, protection_goal
from rs3gw.bodies.core.schemes import Goal
from rs3gw.common import clock
from rs3gw.importing.buckets import fetch_on_read, import_jobs
from rs3gw.importing.core.import_plan import Deletes
from rs3gw.importing.s3_source import minio_admin_api, source_bucket
from rs3gw.s3.lifecycle.expiry_run import Checkpoint, LifecycleScan
from rs3gw.s3.views import endpoint
from rs3gw.storage.models import ObjectVersion
from tests.helpers.command_lines import call_rs3gw
from tests.helpers.minio_server import history

LATER = datetime.now(UTC).replace(microsecond=0) + timedelta(days=9)


def backdated(move, key):
    """Write an object as MinIO's own replication does, with a date in 2020."""
    client = move.minio.client("minio-root")

    def add(request, **_):
        request.headers["x-minio-source-mtime"] = "2020-02-03T04:05:06.789Z"

    client.meta.events.register("before-sign.s3.PutObject", add)
    client.put_object(**move.at(key), Body=b"of 2020")


def ids(s3, move, key):
    return [row["VersionId"] for row in history(s3, move.bucket, key)["Versions"]]


def test_versions_keep_ids_dates_order_tags_and_encryption(move, monkeypatch):
    monkeypatch.setattr(source_bucket, "LISTED_MAX", 3)
    move.mc(f"mb {move.path}")
    backdated(move, "dated")
    move.put("many")
    move.mc(f"version enable {move.path}")
    for number in range(7):
        move.put("many", bytes(number), Tagging=f"n={number}", Metadata={"color": "blue"})
        if number % 3 == 0:
            move.old.delete_object(**move.at("many"))
    move.put("a/ä b+c", ServerSideEncryption="aws:kms", ContentType="text/plain")
    move.put("folder/", b"")
    (move.minio.directory / "large").write_bytes(bytes(6 * 2**20))
    move.mc(f"put --part-size 5MiB --enc-s3 {move.path} large {move.path}/large")
    move.mc(f"version suspend {move.path}")
    move.old.delete_object(**move.at("large"))

    move.start()
    job = move.finish()

    # The entity tag of an object with SSE-KMS is no MD5.
    assert (job.causes, job.repaired) == ({"copied, but not verified": 1}, 0)
    assert [one["key"] for one in job.sample] == ["a/ä b+c"]
    assert history(move.new, move.bucket) == history(move.old, move.bucket)
    [dated] = move.new.list_objects_v2(Bucket=move.bucket, Prefix="dated")["Contents"]
    assert dated["LastModified"].year == 2020
    assert move.new.get_bucket_versioning(Bucket=move.bucket)["Status"] == "Suspended"
    move.new.copy_object(**move.at("copy"), CopySource=move.at("dated"))
    assert move.new.head_object(**move.at("copy"))["LastModified"].year > 2020


def test_object_locks_apply_before_and_after_versions_are_copied(move):
    move.mc(f"mb --with-lock {move.path}")
    move.put("free")
    kept = move.put("kept", ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=LATER)
    held = move.put("held", ObjectLockLegalHoldStatus="ON")
    move.mc(f"retention set --default governance 1d {move.path}")
    move.put("changed")
    move.start()

    with pytest.raises(ClientError, match="object lock"):
        move.new.delete_object(**move.at("kept", kept))
    wanted = {"Objects": [{"Key": "held", "VersionId": held}]}
    assert move.new.delete_objects(Bucket=move.bucket, Delete=wanted)["Errors"]
    move.copy()
    move.mc(f"retention set governance 5d {move.path}/changed")
    move.mc(f"legalhold set {move.path}/changed")
    move.mc(f"tag set {move.path}/changed a=b")
    move.finish()

    assert history(move.new, move.bucket) == history(move.old, move.bucket)
    move.new.put_object(**move.at("new"))
    assert move.new.head_object(**move.at("new"))["ObjectLockMode"] == "GOVERNANCE"


def test_imported_versions_are_ordered_below_local_writes(move):
    move.mc(f"mb --with-versioning {move.path}")
    old = {
        key: [move.put(key, b"1"), move.put(key, b"2")] for key in ("put", "gone", "undone", "tag")
    }
    move.start()
    assert (move.read("put"), move.read("put", old["put"][0])) == (b"2", b"1")
    new = [move.new.put_object(**move.at("put"), Body=b"new")["VersionId"] for _ in range(3)]
    written = history(move.new, move.bucket, "put")["Versions"][:3]
    move.new.delete_object(**move.at("gone"))
    move.new.delete_object(**move.at("undone", old["undone"][1]))
    assert move.read("undone") == b"1"
    tags = [{"Key": "set", "Value": "here"}]
    move.new.put_object_tagging(**move.at("tag"), Tagging={"TagSet": tags})
    move.copy()
    late = move.put("put", b"late")
    job = move.finish()

    assert ids(move.new, move, "put")[::-1] == [*old["put"], late, *new]
    assert history(move.new, move.bucket, "put")["Versions"][:3] == written
    assert ids(move.new, move, "gone")[::-1] == old["gone"]
    assert ids(move.new, move, "undone") == old["undone"][:1]
    assert move.new.get_object_tagging(**move.at("tag"))["TagSet"] == tags
    assert job.causes == {"written here": 1, "deleted here": 2}
    with pytest.raises(ClientError, match="NoSuchKey"):
        move.read("gone")


def test_minio_changes_appear_immediately_but_never_replace_local_changes(move):
    move.mc(f"mb {move.path}")
    for key in ("changed", "deleted", "ours", "ours deleted", "z deleted"):
        move.put(key)
    move.start()
    move.copy()
    move.new.put_object(**move.at("ours"), Body=b"here")
    move.new.delete_object(**move.at("ours deleted"))
    for key in ("changed", "ours", "ours deleted"):
        move.put(key, b"there")
    for key in ("deleted", "z deleted"):
        move.old.delete_object(**move.at(key))

    for step in (lambda: None, move.start, lambda: move.finish(Deletes.APPLY), move.start):
        step()
        assert (move.read("changed"), move.read("ours")) == (b"there", b"here")
        for key in ("deleted", "ours deleted", "z deleted"):
            with pytest.raises(ClientError, match="NoSuchKey"):
                move.read(key)
    assert move.copy().state == "done"


def test_copied_objects_are_readable_while_minio_is_down(move):
    move.mc(f"mb {move.path}")
    move.put("copied")
    move.start()
    move.copy()
    save_s3_region(name="minio", endpoints=["http://127.0.0.1:9"], options=S3Options())

    assert move.read("copied") == b"old"
    with pytest.raises(ClientError, match="ServiceUnavailable"):
        move.read("unknown")


def test_clients_cannot_replicate_to_minio_with_its_root_key(move):
    move.mc(f"mb --with-versioning {move.path}")
    move.start()
    destination = {"Bucket": f"arn:aws:s3:minio::{move.bucket}"}
    rules = [{"Status": "Enabled", "Prefix": "", "Destination": destination}]
    wanted = {"Role": "arn:aws:iam::0:role/any", "Rules": rules}
    with pytest.raises(ClientError, match="region"):
        move.new.put_bucket_replication(Bucket=move.bucket, ReplicationConfiguration=wanted)


def test_imported_versions_are_kept_if_minio_only_stops_listing_them(move):
    move.mc(f"mb --with-versioning {move.path}")
    written = [move.put("a/b"), move.put("a/b")]
    move.start()
    move.copy()
    move.put("a")

    assert move.read("a/b") == b"old"
    assert move.finish().causes == {}
    assert ids(move.new, move, "a/b")[::-1] == written


@pytest.mark.parametrize("parent", ["a", "dir/ ä+%3F&*?..b", "x[1]\\y"])
def test_import_copies_keys_that_minio_omits_because_their_prefix_is_an_object(move, parent):
    move.mc(f"mb {move.path}")
    move.put(f"{parent}/b", b"before versioning")
    move.mc(f"version enable {move.path}")
    for name in ("b", "b", "c/d/e", "c", "deleted"):
        move.put(f"{parent}/{name}", name.encode(), Tagging="a=b")
    move.put(f"{parent}/folder/", b"")
    move.old.delete_object(**move.at(f"{parent}/deleted"))
    visible = history(move.old, move.bucket)
    # A delete marker hides keys as well.
    move.put(parent)
    move.old.delete_object(**move.at(parent))
    move.start()

    job = move.finish()

    assert (job.causes, job.percent, job.done_objects) == ({}, 100, 6)
    assert move.read(f"{parent}/c/d/e") == b"c/d/e"
    copied = history(move.new, move.bucket, f"{parent}/")
    copied["Versions"] = [row for row in copied["Versions"] if not row["Key"].endswith("/e")]
    assert copied == visible


def test_import_stays_below_100_percent_if_hidden_key_search_fails(move, monkeypatch):
    move.mc(f"mb {move.path}")
    move.put("a/b")
    move.put("a")
    move.start()
    monkeypatch.setattr(minio_admin_api, "RESPONSE_BYTES_MAX", 0)

    job = move.finish()

    assert (job.percent, job.causes) == (99, {"may hide keys that were not copied": 1})


def test_imported_objects_are_kept_if_deleted_in_minio_before_import_ends(move):
    move.mc(f"mb {move.path}")
    move.put("only")
    move.start()
    move.copy()
    move.old.delete_object(**move.at("only"))

    assert move.finish().causes == {"deleted at the source": 1}
    assert move.read("only") == b"old"


@pytest.mark.parametrize(("deletes", "left"), [(Deletes.KEEP, 10), (Deletes.APPLY, 9)])
def test_even_one_object_that_minio_lacks_waits_for_a_decision(move, deletes, left):
    def keys():
        return move.new.list_objects_v2(Bucket=move.bucket)["KeyCount"]

    move.mc(f"mb {move.path}")
    for number in range(10):
        move.put(str(number))
    move.start(), move.copy()
    move.old.delete_object(**move.at("0"))
    with pytest.raises(ClientError, match="NoSuchKey"):
        move.new.copy_object(**move.at("copy"), CopySource=move.at("0"))

    import_jobs.finish(import_jobs.find(move.bucket), author="")
    job = move.copy()

    fetch_on_read.forget()
    assert (job.state, keys(), move.read("0")) == ("running", 10, b"old")
    with pytest.raises(ControlError, match=r"gone at the source: 1\..*--deletes keep"):
        import_jobs.finish(job, author="")
    call_rs3gw("imports", "finish", move.bucket, "--deletes", deletes.value)
    assert (move.copy().state, keys()) == ("done", left)


def test_import_ends_only_when_its_objects_are_protected(move, monkeypatch):
    progress = SimpleNamespace(is_done=False, mark="", obstacles=[])
    monkeypatch.setattr(protection_goal, "current", lambda: Goal(disks=0))
    monkeypatch.setattr(goal_progress, "current", lambda _: progress)
    move.mc(f"mb {move.path}")
    move.put("a"), move.start()

    import_jobs.finish(import_jobs.find(move.bucket), author="")

    assert (move.copy().phase, move.copy().percent) == ("protect", 99)
    progress.is_done = True
    assert move.copy().percent == 100


def test_import_compares_sizes_and_leaves_room_to_clients(move, monkeypatch):
    room = [5000]
    monkeypatch.setattr(plan_room, "spare_bytes", lambda: room[0])
    move.mc(f"mb {move.path}")
    move.put("a", bytes(3000)), move.put("b", bytes(3000))

    item = move.start(is_dry_run=True)[f"bucket {move.bucket}"]

    assert item.result == "skipped" and "5.9 KiB" in item.notes[0] and "4.9 KiB" in item.notes[0]
    room[0] = 6000
    move.start()
    room[0], job = 4000, import_jobs.find(move.bucket)
    turns.run_time_slice(job)
    assert "waits for room" in job.last_error
    assert ObjectVersion.objects.count() == 1
    assert move.finish().percent == 100


def test_connection_to_minio_is_removed_after_the_move(move):
    move.mc(f"mb {move.path}")
    move.start(), move.finish()
    call_rs3gw("regions", "remove", "minio")
    assert not ReplicationRegion.objects.exists()


def test_lifecycle_waits_for_import_and_uses_original_dates(move):
    def expire():
        LifecycleScan(now=clock.utcnow(), day_seconds=86_400, start=Checkpoint()).run(
            is_acting=True
        )
        return [row["Key"] for row in move.new.list_objects_v2(Bucket=move.bucket)["Contents"]]

    move.mc(f"mb {move.path}")
    move.mc(f"ilm rule add --expire-days 30 {move.path}")
    move.start()
    move.mc(f"ilm rule rm --all --force {move.path}")
    backdated(move, "old")
    move.put("young")
    move.copy()
    assert expire() == ["old", "young"]
    move.finish()
    assert expire() == ["young"]


def test_listing_shows_metadata_only_with_read_permission(move):
    move.mc(f"mb {move.path}")
    for key in ("public", "secret"):
        move.put(key, Metadata={"note": f"of {key}"}, Tagging="a=b")
    move.start()
    move.finish()
    arn = f"arn:aws:s3:::{move.bucket}"
    grant = {"Action": ["s3:List*", "s3:GetObject"], "Resource": [arn, f"{arn}/public"]}
    policy = {"Statement": {"Effect": "Allow", "Principal": "*", **grant}}
    move.new.put_bucket_policy(Bucket=move.bucket, Policy=json.dumps(policy))

    for kind in ("list-type=2", "versions"):
        url = f"/{move.bucket}?{kind}&metadata=true"
        page = endpoint(RequestFactory().get(url, RAW_URI=url)).content.decode()
        assert "of public" in page and "of secret" not in page and "a=b" not in page
