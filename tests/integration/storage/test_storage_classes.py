"""One node moves objects to MinIO, step by step."""

import hashlib
import io
import secrets
from dataclasses import replace
from datetime import timedelta

import pytest
from aws_lambda_powertools.utilities.parser.models import S3RecordModel
from botocore.exceptions import ClientError
from django.contrib.auth import get_user_model

from cluster.services import joining
from replication.jobs import controls, turns
from replication.log import registers
from replication.log.errors import ControlError
from replication.log.sending.worker_wakeup import WorkerNotifier
from replication.log.writes import bucket_writes, object_writes
from replication.log.writes.register_writes import write_register
from replication.models import HealingItem, ReplicationRegion, StorageClass
from replication.regions.agreed import region_identity
from replication.regions.connections.region_writes import S3Options, delete_region, save_s3_region
from replication.regions.core.shares import REGION_SCOPE
from replication.regions.s3_endpoints import endpoint_connection
from replication.repair.healing import healing_jobs, scrub_jobs
from rs3gw.alerts import measuring
from rs3gw.backup import services as backup
from rs3gw.backup import unknown_report
from rs3gw.backup.backup_encryption import BackupKey
from rs3gw.bodies import body_reads
from rs3gw.common import clock, identity
from rs3gw.common.errors import Rs3gwError
from rs3gw.config import services as config
from rs3gw.kms import services as keys
from rs3gw.notifications import delivery, targets
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.models import NotedBody
from rs3gw.s3.setting_handlers import handlers
from rs3gw.s3.tiers import body_notes, classes, job_run, moved_versions, store, transition_job
from rs3gw.s3.tiers.core.copies import Copy
from rs3gw.storage import clock_shards, commit, rows, selectors, versions
from rs3gw.storage.core.encrypted_bodies import encrypted_size
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs, body_locations
from rs3gw.storage.errors import BodyLost
from tests.faults.crash.client import SECRET_KEY
from tests.helpers import webhooks
from tests.helpers.minio_server import ROOT_USER, MinioServer
from tests.helpers.servers import free_port
from tests.integration import healing_rounds
from tests.integration.s3.in_process import client_of_views

DATA = secrets.token_bytes(200_000)
KEY = BackupKey("k" * 64, is_passphrase=False)


@pytest.fixture(scope="module")
def minio():
    with MinioServer() as server:
        yield server


@pytest.fixture(autouse=True)
def tier(transactional_db, settings, monkeypatch, minio):
    settings.RS3GW_BIND_ADDR = f"127.0.0.1:{free_port()}"
    settings.RS3GW_LOCAL_TARGETS = ["loopback"]
    settings.RS3GW_BLOB_GRACE_SECONDS = settings.RS3GW_SCRUB_TRANQUILITY = 0
    settings.RS3GW_HEAL_INTERVAL_SECONDS = 0
    settings.RS3GW_LIFECYCLE_DAY_SECONDS = 1
    # The slow checks would hide a change that was not noted.
    settings.RS3GW_CLASS_CHECK_OBJECTS = 0
    monkeypatch.setattr(WorkerNotifier, "notify", lambda *_, **__: None)
    clock_shards.init_clock()
    joining.start()
    connect(minio.url)
    bucket_writes.create_bucket(name="photos")
    yield move_to("COLD")
    identity.path().unlink(missing_ok=True)
    identity.load.cache_clear()


def connect(url, name="far"):
    options = S3Options(access_key=ROOT_USER, secret_key=SECRET_KEY)
    return save_s3_region(name=name, endpoints=[url], options=options)


def photos():
    return selectors.get_bucket("photos")


def move_to(name):
    tier = classes.create({"name": name, "endpoint": "far", "bucket": "cold"}, author="")
    rule = {
        "rule_id": "old",
        "start": "old/",
        "is_enabled": True,
        "move_to": name,
        "move_days": "0",
    }
    form = handlers.get_handler("lifecycle").form(rule, photos(), "", 0)
    assert form.is_valid(), form.errors
    handlers.get_handler("lifecycle").save_form(form, "")
    return tier


def put(key, data=DATA):
    body = blobs.stage([data])
    return object_writes.put_object(bucket=photos(), key=key, body=body, headers=ObjectHeaders())


def delete(key):
    object_writes.delete_object(bucket=photos(), key=key)


def read(key):
    return b"".join(body_reads.open_body(selectors.find_entry(photos(), key)))


def run(times=1):
    for _ in range(times):
        healing_jobs.count_round()
        started = transition_job.start()
        turns.run_time_slice(started, 600)
        assert started.state == "done", started.last_error


def heal():
    healing_rounds.settle()


def remote_keys(tier):
    return [f"{tier.folder}{copy}" for copy in classes.open_store(tier).page()[0]]


def test_shared_body_stays_on_disk_until_all_its_objects_are_transitioned(tier):
    name = put("old/a").sha256
    put("old/b")
    put("new")
    run()
    assert body_locations.confirm(name)
    delete("new")
    delete("old/a")
    run(2)
    heal()
    assert not body_locations.confirm(name)
    assert (len(remote_keys(tier)), read("old/b")) == (1, DATA)


def test_transition_sends_bucket_notification():
    with webhooks.webhook() as hook:
        targets.save("hook", {"endpoint": hook.url}, author="")
        webhooks.subscribe(client_of_views(), webhooks.rule("hook", "s3:LifecycleTransition"))
        entry = put("old/a")
        run()
        delivery.deliver_to_target("hook")
    (record,) = hook.records
    moved = S3RecordModel.model_validate(record).s3.object
    assert (moved.size, moved.eTag) == (len(DATA), entry.etag)
    assert record["lifecycleEventData"]["transitionEventData"]["destinationStorageClass"] == "COLD"


def test_object_copied_during_transition_survives_source_deletion(tier):
    before = put("old/a")
    run()
    object_writes.copy_object(bucket=photos(), key="new", source=before, headers=before.headers)
    delete("old/a")
    run(3)
    assert read("new") == DATA
    heal()
    run(2)
    assert (remote_keys(tier), read("new")) == ([], DATA)


def test_transition_job_resumes_from_checkpoint(tier):
    names = [put(f"old/{n}", DATA[n:]).sha256 for n in range(3)]
    started = transition_job.start()
    for _ in range(10):
        turns.run_time_slice(started, 0)
    assert (started.state, started.moved_bodies) == ("done", 3)
    assert not any(map(body_locations.confirm, names))


def test_concurrent_transitions_of_same_object_are_recorded_once(tier, monkeypatch):
    entries = [put("old/a"), put("old/b")]
    put("old/deleted")
    write, written = moved_versions.write_mark, []

    def overtaken(entry, mark):
        delete("old/deleted")
        for one in entries:
            [copy] = moved_versions.copies_made_by_move(one, mark.move)
            classes.open_store(tier).put(copy, len(DATA), [DATA])
            write(one, mark)
        written.append(write(entry, mark))
        return written[-1]

    monkeypatch.setattr(moved_versions, "write_mark", overtaken)
    run(3)
    assert (written, len(remote_keys(tier)), read("old/a")) == ([False], 2, DATA)


@pytest.mark.parametrize("brings_back", [True, False])
def test_interrupted_transition_keeps_local_body_and_remote_copy_is_cleaned_up(
    tier, monkeypatch, brings_back
):
    name = put("old/a").sha256
    with monkeypatch.context() as killed:
        killed.setattr(moved_versions, "write_mark", lambda *_: False)
        run(3)
    assert body_locations.confirm(name)
    assert remote_keys(tier)
    if brings_back:
        classes.change(tier, brings_back=True, author="")
    else:
        client_of_views().delete_bucket_lifecycle(Bucket="photos")
    run(3)
    assert (remote_keys(tier), read("old/a")) == ([], DATA)


@pytest.mark.parametrize("is_missing", [True, False])
def test_last_intact_copy_of_duplicate_objects_survives_delete(tier, minio, is_missing):
    put("old/a")
    [copy] = moved_versions.copies_made_by_move(put("old/b"), 1)
    run()
    named = {"Bucket": "cold", "Key": f"{tier.folder}{copy}"}
    minio.s3.put_object(**named, Body=bytes(minio.s3.head_object(**named)["ContentLength"]))
    if is_missing:
        minio.s3.delete_object(**named)
    delete("old/a")
    run(2)
    assert (read("old/b"), remote_keys(tier)) == (DATA, [named["Key"]])


@pytest.mark.parametrize("data", [DATA, DATA[::-1]], ids=["same bytes", "other bytes"])
def test_write_that_a_transition_had_not_seen_stays(tier, data):
    moved = put("old/a")
    run()
    client_of_views().delete_bucket_lifecycle(Bucket="photos")
    (body := blobs.stage([data])).install()
    # Another node wrote it before the move.
    unseen = replace(
        moved, row_id=None, actor=moved.actor ^ 2**20, hlc=moved.hlc + 1, sha256=body.sha256_hex
    )
    commit.run(lambda: versions.merge_replica(unseen))
    run(3)
    assert not selectors.find_entry(photos(), "old/a").headers.tier
    assert (bool(body_locations.confirm(unseen.sha256)), read("old/a")) == (True, data)


def test_deleted_version_that_a_mirror_gave_back_leaves_the_endpoint(tier):
    own = put("source")
    lost = replace(own, row_id=None, actor=own.actor ^ 2**20, key="old/a", seq=7)
    never_returned = Copy(own.sha256, lost.actor, 8, 1)
    classes.open_store(tier).put(never_returned, len(DATA), [DATA])
    region_identity.ask_for_lost_changes()
    commit.run(lambda: versions.merge_replica(lost))
    run()
    assert len(remote_keys(tier)) == 2

    delete("old/a")
    run(2)

    assert remote_keys(tier) == [f"{tier.folder}{never_returned}"]


def withdraw(entry):
    """Remove a replica as a rule of its region does; return a function that sends it again."""
    commit.run(lambda: rows.delete_versions([entry.row_id], keeps_attributes=True))

    def send_again():
        blobs.stage([DATA]).install()
        commit.run(lambda: versions.merge_replica(replace(entry, row_id=None)))

    return send_again


def test_resent_replica_survives_deletion_of_duplicate_object(tier):
    put("old/a")
    replica = put("old/b")
    run()
    send_again = withdraw(replica)
    run(2)
    send_again()
    run()
    delete("old/a")
    run(2)
    assert (read("old/b"), len(remote_keys(tier))) == (DATA, 1)


def test_resent_replica_is_not_assigned_to_removed_storage_class(tier):
    replica = put("old/a")
    run()
    send_again = withdraw(replica)
    run(2)
    classes.remove(tier, author="")
    send_again()
    assert selectors.find_entry(photos(), "old/a").headers.tier == ""


def test_reimported_transitioned_version_can_be_moved_back_to_disk(tier):
    put("old/a")
    run()
    moved = selectors.find_entry(photos(), "old/a")
    object_writes.write_entries(photos(), "old/a", lambda _: [moved], None)
    classes.change(tier, brings_back=True, author="")
    run()
    heal()
    run(2)
    assert (remote_keys(tier), read("old/a")) == ([], DATA)


def test_copy_survives_the_delete_of_its_source_during_the_request(tier):
    put("old/a")
    run()
    source = selectors.find_entry(photos(), "old/a")
    delete("old/a")
    run()
    object_writes.copy_object(bucket=photos(), key="new", source=source, headers=source.headers)
    run()
    assert (remote_keys(tier), read("new")) == ([], DATA)


def test_objects_keep_storage_class_while_its_endpoint_is_paused(tier, minio, settings):
    settings.RS3GW_LIFECYCLE_DAY_SECONDS = 0.001
    connect(minio.url, "further")
    last = classes.create({"name": "ICE", "endpoint": "further", "bucket": "cold"}, author="")
    steps = [{"Days": 0, "StorageClass": "COLD"}, {"Days": 1, "StorageClass": "ICE"}]
    rules = {"Rules": [{"Status": "Enabled", "Filter": {}, "Transitions": steps}]}
    put("old/a")
    s3 = client_of_views()
    s3.put_bucket_lifecycle_configuration(Bucket="photos", LifecycleConfiguration=rules)
    run()
    assert (len(remote_keys(tier)), len(remote_keys(last))) == (0, 1)
    ReplicationRegion.objects.filter(name="further").update(is_enabled=False)
    run()
    assert (remote_keys(tier), read("old/a")) == ([], DATA)


def test_object_transitions_only_to_colder_class(tier):
    put("old/a")
    run()
    colder = move_to("GLACIER")
    run(2)
    warmer = move_to("STANDARD_IA")
    run()
    assert [len(remote_keys(one)) for one in (tier, colder, warmer)] == [0, 1, 0]
    assert read("old/a") == DATA


def test_corrupt_body_is_not_transitioned(tier):
    blobs.file_path(put("old/a").sha256).write_bytes(bytes(len(DATA)))
    put("old/b", DATA[1:])
    run()
    assert len(remote_keys(tier)) == 1
    assert "photos/old/a" in classes.cost(tier).problems[0]
    assert ("class_fails", "COLD") in measuring.measure_all()


def test_corrupt_remote_tier_copy_is_not_served_and_is_repaired_from_local_file(tier, minio):
    name = put("old/a").sha256
    run()
    size = classes.cost(tier).stored_bytes
    minio.s3.put_object(Bucket="cold", Key=remote_keys(tier)[0], Body=bytes(size))
    with pytest.raises(BodyLost):
        read("old/a")
    assert HealingItem.objects.get().sha256 == name
    blobs.stage([DATA]).install()
    run()
    assert (bool(body_locations.confirm(name)), read("old/a")) == (False, DATA)


def test_scrub_detects_body_missing_from_remote_tier(tier, minio):
    put("old/a")
    put("old/b", DATA[1:])
    run()
    minio.s3.delete_object(Bucket="cold", Key=remote_keys(tier)[0])
    scrub = scrub_jobs.start_scrub("test")
    turns.run_time_slice(scrub, 600)
    assert (scrub.state, scrub.damaged_bodies, HealingItem.objects.count()) == ("done", 1, 1)


def test_backup_includes_moved_objects_and_restored_node_deletes_nothing(tier):
    name = put("old/a").sha256
    run()
    assert not backup.create(io.BytesIO(), KEY, has_bodies=True, has_moved=False).totals.bodies
    backup.create(file := io.BytesIO(), KEY, has_bodies=True)
    put("old/later", DATA[1:])
    run()
    backup.restore(io.BytesIO(file.getvalue()), KEY, is_replacing=True)
    joining.start()
    run()
    assert blobs.file_path(name).read_bytes() == DATA
    delete("old/a")
    run(2)
    assert (len(remote_keys(tier)), classes.cost(tier).problems) == (
        2,
        [job_run.RESTORED_MESSAGE],
    )
    classes.confirm_restore(tier)
    run(2)
    assert len(remote_keys(tier)) == unknown_report.report().files == 2
    unknown_report.delete(files=2)
    run(2)
    assert not remote_keys(tier)


def test_restore_without_objects_keeps_their_moved_copies(tier):
    put("old/a")
    run()
    backup.create(file := io.BytesIO(), KEY, has_bodies=False)
    backup.restore(io.BytesIO(file.getvalue()), KEY, is_replacing=True)
    classes.confirm_restore(tier)
    joining.start()
    run(3)
    [key] = remote_keys(tier)
    assert list(unknown_report.paths()) == [f"s3://cold/{key}"]


def test_storage_class_and_its_endpoint_cannot_be_removed_while_in_use(tier, minio):
    region = connect(minio.url)
    put("old/a")
    run()
    with pytest.raises(ControlError, match="keeps its objects"):
        delete_region(region=region)
    classes.change(tier, brings_back=True, author="")
    run(3)
    with pytest.raises(ControlError, match="still holds"):
        classes.remove(tier, author="")
    heal()
    run(2)
    classes.remove(tier, author="")
    delete_region(region=region)
    assert read("old/a") == DATA
    document = handlers.get_handler("lifecycle").read(photos())
    handlers.get_handler("lifecycle").write(photos(), document, author="")
    with pytest.raises(S3Error, match="StorageClass must be"):
        handlers.get_handler("lifecycle").write(photos(), document.replace("COLD", "X"), author="")


def test_objects_stay_readable_after_peer_removes_endpoint():
    put("old/a")
    run()
    write_register(registers.kind_of(REGION_SCOPE), "far", None)
    assert read("old/a") == DATA


def test_storage_class_is_managed_in_admin_rest_and_configuration_file(client, minio):
    client.force_login(get_user_model().objects.create_superuser("admin"))
    page, place = "/admin/replication/storageclass/", {"endpoint": "far", "bucket": "cold"}
    assert client.post(f"{page}add/", {"name": "A", **place}).status_code == 302
    client.post(f"{page}{classes.get('A').pk}/change/", {"brings_back": "on"})
    wanted = config.export()["storage_classes"]
    assert wanted.pop("A") == {**place, "brings_back": True}
    plan = config.plan({"storage_classes": {**wanted, "B": place}}, is_pruning=True)
    config.apply(plan, secret_of=str, author="")
    for wrong in (
        *({"name": name} for name in ("STANDARD", "cold", "COLD")),
        *({"endpoint": "none"}, {"prefix": "../x"}),
    ):
        body = {"name": "C", **place, **wrong}
        assert client.post("/api/storage-classes/", body, "application/json").status_code == 400
    assert [one.name for one in StorageClass.objects.all()] == ["B", "COLD"]
    put("old/a")
    run()
    assert "195.3 KiB" in client.get(page).text


# The only class besides STANDARD that MinIO has.
REDUCED = "REDUCED_REDUNDANCY"


@pytest.fixture
def far_client(tier):
    """The client that the node uses for the endpoint."""
    return endpoint_connection.connect(ReplicationRegion.objects.get(name="far"), "cold").client


def remote_classes(minio, tier):
    heads = [minio.s3.head_object(Bucket="cold", Key=key) for key in remote_keys(tier)]
    return sorted(head.get("StorageClass", "STANDARD") for head in heads)


def test_remote_storage_class_applies_to_later_single_and_multipart_uploads(
    tier, minio, monkeypatch
):
    monkeypatch.setattr(store, "PART_BYTES", 5 * 2**20)
    large = secrets.token_bytes(6 * 2**20)
    put("old/before")
    run()

    classes.change(tier, endpoint_class=REDUCED, author="")
    put("old/small", DATA[::-1])
    put("old/large", large)
    run()

    assert remote_classes(minio, tier) == [REDUCED, REDUCED, "STANDARD"]
    assert (read("old/small"), read("old/large")) == (DATA[::-1], large)


def test_remote_storage_class_is_set_in_admin_rest_and_configuration_file(client):
    client.force_login(get_user_model().objects.create_superuser("admin"))
    page = "/admin/replication/storageclass/"
    place = {"endpoint": "far", "bucket": "cold", "endpoint_class": REDUCED}
    client.post(f"{page}add/", {"name": "A", **place})
    client.post("/api/storage-classes/", {"name": "B", **place}, "application/json")
    config.apply(config.plan({"storage_classes": {"C": place}}), secret_of=str, author="")
    assert [config.export()["storage_classes"][name] for name in "ABC"] == [place] * 3

    form = "application/x-www-form-urlencoded"
    changed = client.patch("/api/storage-classes/B/", {"brings_back": True}, "application/json")
    assert changed.json()["endpoint_class"] == REDUCED
    changed = client.patch("/api/storage-classes/B/", "endpoint_class=STANDARD", form)
    assert changed.json()["brings_back"] is True
    client.post(f"{page}{classes.get('A').pk}/change/", {"endpoint_class": "STANDARD"})
    wanted = {"C": place | {"endpoint_class": "STANDARD"}}
    config.apply(config.plan({"storage_classes": wanted}), secret_of=str, author="")
    assert [classes.get(name).endpoint_class for name in "ABC"] == ["STANDARD"] * 3

    refused = client.post(
        f"{page}{classes.get('A').pk}/change/", {"endpoint_class": "GLACIER"}, follow=True
    )
    assert "only after a restore" in refused.text
    with pytest.raises(Rs3gwError, match="only after a restore"):
        config.plan({"storage_classes": {"D": place | {"endpoint_class": "DEEP_ARCHIVE"}}})


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        ("GLACIER", "only after a restore"),
        ("DEEP_ARCHIVE", "only after a restore"),
        ("STANDARD_IA", "with the class STANDARD_IA: .*InvalidStorageClass"),
    ],
)
def test_unusable_remote_storage_class_is_refused_with_reason(tier, name, reason):
    with pytest.raises(ControlError, match=reason):
        classes.change(tier, endpoint_class=name, author="")
    with pytest.raises(ControlError, match=reason):
        classes.create(
            {"name": "B", "endpoint": "far", "bucket": "cold", "endpoint_class": name}, author=""
        )

    assert list(StorageClass.objects.values_list("endpoint_class", flat=True)) == [""]


def test_remote_storage_class_ignored_by_endpoint_is_refused(tier, far_client, monkeypatch):
    put_object = far_client.put_object
    monkeypatch.setattr(
        far_client, "put_object", lambda **given: put_object(**given | {"StorageClass": "STANDARD"})
    )

    with pytest.raises(ControlError, match="stored a test object as STANDARD"):
        classes.change(tier, endpoint_class="COLDLINE", author="")

    assert remote_keys(tier) == []


def test_remote_storage_class_that_needs_restore_before_read_is_refused(
    tier, far_client, monkeypatch
):
    def archived(**_):
        raise ClientError({"Error": {"Code": "InvalidObjectState"}}, "GetObject")

    monkeypatch.setattr(far_client, "get_object", archived)

    with pytest.raises(ControlError, match="only after a restore"):
        classes.change(tier, endpoint_class=REDUCED, author="")

    assert remote_keys(tier) == []


def test_intelligent_tiering_with_an_archive_tier_is_refused(tier, far_client, monkeypatch):
    configurations = [
        {"Id": "off", "Status": "Disabled"},
        {"Id": "elsewhere", "Status": "Enabled", "Filter": {"Prefix": "other/"}},
        {"Id": "tagged", "Status": "Enabled", "Filter": {"And": {"Tags": [{"Key": "a"}]}}},
        {"Id": "all", "Status": "Enabled"},
    ]
    monkeypatch.setattr(
        far_client,
        "list_bucket_intelligent_tiering_configurations",
        lambda **_: {"IntelligentTieringConfigurationList": configurations},
    )

    with pytest.raises(ControlError, match="configuration all archives objects"):
        classes.change(tier, endpoint_class="INTELLIGENT_TIERING", author="")


def test_class_that_was_stored_without_endpoint_class_applies(tier):
    value = {"name": "COLD", "endpoint": "far", "bucket": "cold", "prefix": "", "brings_back": True}
    write_register(classes.CLASSES, f"COLD/{tier.uid}", value)

    assert classes.get("COLD").brings_back


def test_versioned_bucket_keeps_no_replaced_or_deleted_copies(far_client):
    far = far_client
    far.create_bucket(Bucket="kept")
    far.put_bucket_versioning(Bucket="kept", VersioningConfiguration={"Status": "Enabled"})
    made = classes.create({"name": "KEPT", "endpoint": "far", "bucket": "kept"}, author="")
    folder = classes.open_store(made)
    # The name of the first is a prefix of the second's.
    first, second = (Copy(hashlib.sha256(DATA).hexdigest(), 1, 1, move) for move in (1, 16))

    def stored():
        page = far.list_object_versions(Bucket="kept")
        return len(page.get("Versions", []) + page.get("DeleteMarkers", []))

    for copy in (first, second, first):
        folder.put(copy, len(DATA), [DATA])
    assert stored() == 2
    folder.delete(first)
    assert stored() == 1
    assert folder.is_intact(second, len(DATA))


def test_bucket_with_default_retention_is_refused_before_any_write(far_client):
    far, rule = far_client, {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}
    far.create_bucket(Bucket="vault", ObjectLockEnabledForBucket=True)
    far.put_object_lock_configuration(
        Bucket="vault", ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule}
    )
    with pytest.raises(ControlError, match="locks every new object"):
        classes.create({"name": "VAULT", "endpoint": "far", "bucket": "vault"}, author="")
    assert "Versions" not in far.list_object_versions(Bucket="vault")


def test_copies_on_all_pages_of_the_listing_are_counted_and_deleted(tier, far_client, monkeypatch):
    list_objects = far_client.list_objects_v2
    keys = [f"old/{number}" for number in range(5)]
    for key in keys:
        put(key, secrets.token_bytes(17_000))
    with monkeypatch.context() as patch:
        patch.setattr(far_client, "list_objects_v2", lambda **w: list_objects(**w | {"MaxKeys": 2}))
        run(2)
        assert len(remote_keys(tier)) == 2
        tier.refresh_from_db()
        assert tier.stored_bytes == 5 * 17_032
        for key in keys:
            delete(key)
        run(3)
    assert remote_keys(tier) == []


def test_job_without_changes_reads_no_object_and_lists_no_copy(far_client, monkeypatch):
    put("old/a")
    put("old/small", b"stays")
    put("new", DATA[1:])
    run(2)
    with monkeypatch.context() as patch:
        patch.setattr(far_client, "list_objects_v2", None)
        patch.setattr(rows, "to_entry", None)
        run()
    assert not NotedBody.objects.exists()


def test_object_moves_at_each_step_of_its_rule_and_not_before(tier, settings, monkeypatch):
    settings.RS3GW_LIFECYCLE_DAY_SECONDS = 1000
    last = classes.create({"name": "ICE", "endpoint": "far", "bucket": "cold"}, author="")
    steps = [{"Days": 1, "StorageClass": "COLD"}, {"Days": 2, "StorageClass": "ICE"}]
    rules = {"Rules": [{"Status": "Enabled", "Filter": {}, "Transitions": steps}]}
    client_of_views().put_bucket_lifecycle_configuration(
        Bucket="photos", LifecycleConfiguration=rules
    )
    put("a")
    for expected in ([0, 0], [1, 0], [0, 1]):
        run(2)
        assert [len(remote_keys(one)) for one in (tier, last)] == expected
        monkeypatch.setattr(
            clock, "utcnow", lambda now=clock.utcnow: now() + timedelta(seconds=1000)
        )


def test_parts_of_a_deleted_object_leave_the_endpoint(tier):
    s3, named = client_of_views(), {"Bucket": "photos", "Key": "old/a"}
    named["UploadId"] = s3.create_multipart_upload(**named)["UploadId"]
    parts = [
        {"PartNumber": n, "ETag": s3.upload_part(**named, PartNumber=n, Body=body)["ETag"]}
        for n, body in ((1, DATA * 30), (2, DATA))
    ]
    s3.complete_multipart_upload(**named, MultipartUpload={"Parts": parts})
    run(2)
    assert len(remote_keys(tier)) == 2
    delete("old/a")
    run(2)
    assert (remote_keys(tier), classes.cost(tier).stored_bytes) == ([], 0)


def test_node_that_takes_over_deletes_the_copies_of_recent_deletes(tier, monkeypatch):
    entries = [put(f"old/{n}", DATA[n:]) for n in range(3)]
    run()
    for entry in entries:
        delete(entry.key)
    with monkeypatch.context() as patch:
        patch.setattr(job_run, "is_lifecycle_leader", lambda: False)
        patch.setattr(body_notes, "SPARE_NOTES_MAX", 2)
        run(2)
    assert len(remote_keys(tier)) == 3
    run(2)
    [left] = remote_keys(tier)
    assert entries[0].sha256 in left


def test_paused_job_keeps_few_notes_and_the_slow_check_finds_the_rest(tier, monkeypatch, settings):
    entries = [put(f"old/{n}", DATA[n:]) for n in range(3)]
    run()
    controls.pause(transition_job.start(), author="admin")
    for entry in entries:
        delete(entry.key)
    with monkeypatch.context() as patch:
        patch.setattr(body_notes, "NOTES_MAX", 1)
        paused = transition_job.start()
    assert NotedBody.objects.filter(place=tier.uid).count() == 1
    controls.resume(paused, author="admin")
    settings.RS3GW_CLASS_CHECK_OBJECTS = 1000
    run(2)
    assert remote_keys(tier) == []


def test_slow_check_frees_files_that_were_not_noted_within_its_budget(settings):
    settings.RS3GW_BLOB_GRACE_SECONDS = 3600
    names = [put(f"old/{n}", DATA[n:]).sha256 for n in range(3)]
    run(2)
    NotedBody.objects.all().delete()
    settings.RS3GW_BLOB_GRACE_SECONDS, settings.RS3GW_CLASS_CHECK_OBJECTS = 0, 2
    for left in (1, 0):
        run()
        assert len(list(filter(body_locations.confirm, names))) == left


def test_slow_listing_finds_spare_copies_and_counts_changes_behind_it(
    tier, far_client, monkeypatch, settings
):
    entries = [put(f"old/{n}", secrets.token_bytes(17_000)) for n in range(5)]
    run()
    delete(min(entries, key=lambda entry: entry.sha256).key)
    NotedBody.objects.all().delete()
    StorageClass.objects.update(stored_bytes=0)
    settings.RS3GW_CLASS_CHECK_OBJECTS, list_objects = 2, far_client.list_objects_v2
    with monkeypatch.context() as patch:
        patch.setattr(far_client, "list_objects_v2", lambda **w: list_objects(**w | {"MaxKeys": 2}))
        run(2)
        assert classes.cost(tier).stored_bytes == 0
        put("old/new", secrets.token_bytes(17_000))
        run()
    assert (len(remote_keys(tier)), classes.cost(tier).stored_bytes) == (5, 5 * 17_032)


def test_job_that_an_earlier_release_has_begun_is_finished(tier):
    put("old/a")
    job = transition_job.start()
    job.phase, job.cursor = 2, '[["uid", "key", 5], {}]'
    job.save()
    run()
    assert len(remote_keys(tier)) == 1


def test_object_under_a_disabled_key_moves_as_ciphertext(tier):
    s3, named = client_of_views(), {"Bucket": "photos", "Key": "old/a"}
    s3.put_object(**named, Body=DATA, ServerSideEncryption="aws:kms")
    name = selectors.find_entry(photos(), "old/a").sha256
    key = keys.change(keys.get("root", "default"), is_enabled=False, author="")
    run()
    remote = classes.open_store(tier)
    [copy], size_bytes = remote.page()[0], encrypted_size(len(DATA))
    assert DATA[:32] not in b"".join(remote.read(copy, size_bytes, 0, size_bytes))
    assert not body_locations.confirm(name)
    with pytest.raises(ClientError, match="DisabledException"):
        s3.get_object(**named)
    keys.change(key, is_enabled=True, author="")
    assert s3.get_object(**named)["Body"].read() == DATA
