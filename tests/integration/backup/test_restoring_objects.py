"""What a backup shows as restorable restores, and no restore leaves an unreadable object."""

import json
import os
import shutil
from base64 import b64encode

import pytest
from botocore.exceptions import ClientError
from django.urls import reverse

from replication.log.readable_versions import NotRestorable
from replication.log.writes import bucket_writes, object_writes
from replication.log.writes.register_writes import write_register
from replication.models import CopyJob
from replication.regions import tasks as region_tasks
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.packs import index_blocks
from rs3gw.backup.region import backed_up_versions, object_restore
from rs3gw.backup.region.contents import cache_files, path_search
from rs3gw.backup.region.contents.content_listing import LACKS_BYTES, list_contents
from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError
from rs3gw.conditions.findings.machine_findings import machine_findings
from rs3gw.kms import key_deletion
from rs3gw.kms import services as keys
from rs3gw.kms.key_registers import KEYS, SECRETS
from rs3gw.s3.accounts import users
from rs3gw.s3.encryption import for_new_object
from rs3gw.s3.objects import admin_actions, restoring
from rs3gw.s3.objects.selection import Selection
from rs3gw.storage import keyring_check, selectors
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from tests.helpers.command_lines import run
from tests.helpers.servers import wait_until
from tests.integration.backup.schedules import back_up, collect, command, delete, schedule, work
from tests.integration.s3.in_process import client_of_views
from tests.integration.storage.disks.disk_helpers import entry, put, put_many, read, read_all


@pytest.fixture(autouse=True)
def _empty_cache(folder):
    yield
    shutil.rmtree(cache_files.folder(), ignore_errors=True)


@pytest.fixture
def small_steps(monkeypatch):
    monkeypatch.setattr(index_blocks, "BLOCK_ROWS", 2)
    monkeypatch.setattr(cache_files, "STEP_SECONDS", 0)


def photos():
    return selectors.find_bucket("photos")


def first_backup(folder):
    schedule(folder)
    work()
    return newest_backup(folder)


def newest_backup(folder):
    return max(folder.glob("*.rs3gw-region")).name


def finished():
    def has_ended():
        region_tasks.work_on_jobs()
        return not CopyJob.objects.get().is_open

    wait_until(has_ended, seconds=60, what="the job")
    return CopyJob.objects.get()


def start(path="", backup="", *, overwrite=False):
    object_restore.start("photos", path=path, backup=backup, overwrite=overwrite, author="")


def restore(*arguments, **options):
    start(*arguments, **options)
    return finished()


def put_encrypted(key, key_name):
    header = "x-amz-server-side-encryption"
    sealing = for_new_object({header: "aws:kms", f"{header}-aws-kms-key-id": key_name}, photos())
    body = blobs.stage([os.urandom(50)], key=sealing.data_key)
    headers = ObjectHeaders(encryption=sealing.description)
    object_writes.put_object(bucket=photos(), key=key, body=body, headers=headers)


def lose_bytes(key):
    blobs.file_path(entry(key).sha256).unlink()


def skipped(job):
    return {one["key"]: one["cause"] for one in job.sample}


@pytest.mark.parametrize("recursive", [False, True])
def test_pages_list_each_name_once_and_in_order(folder, recursive):
    names = ["/lead", "a", "a/", "a//x", "a/b/c", "a0", "line\nend", "é/1", "\U0010ffff/\U0010ffff"]
    for name in ["gone", *reversed(names)]:
        put(name, b"x")
    delete("gone"), first_backup(folder)

    listed, after = [], ""
    while after or not listed:
        page = list_contents("", "photos", start_after=after, recursive=recursive, limit=1)
        listed += [*page.folders, *(one.key for one in page.objects)]
        after = page.next_start_after

    top = ["/", "a", "a/", "a0", "line\nend", "é/", "\U0010ffff/"]
    assert listed == (names if recursive else top)
    assert list_contents("", "photos", "a/").folders == ["a//", "a/b/"]


def test_large_index_is_listed_and_searched_in_steps(folder, small_steps, admin_client):
    objects = put_many(9, "trip/")
    first_backup(folder), [delete(key) for key in objects], back_up()
    assert "Refresh" in admin_client.get(reverse("admin:backup-contents"))

    start("/trip")
    assert CopyJob.objects.get().options["backup"] == ""
    assert finished().outcome == "complete" and read_all(objects) == objects

    status, said = run(f"backup contents photos trip/ --backup {finished().tally['backup']}")
    assert status == 0 and " %" in said and said.count("unchanged") == 9


@pytest.mark.parametrize("typed", ["/trip/", " trip ", "s3://photos/trip/"])
def test_newest_backup_with_files_of_the_folder_is_taken(folder, admin_client, typed):
    objects = put_many(2, "trip/")
    put("trip/", b""), put("trips")
    older = first_backup(folder)
    [delete(key) for key in (*objects, "trips")], back_up(), collect()
    url = reverse("admin:restore-from-backup", query={"bucket": "photos"})

    shown = admin_client.post(url, {"path": typed, "find": ""}, follow=True).context["having"]
    assert [one.object_count for one, _ in shown] == [1, 3] and shown[1][0].backup == older
    admin_client.post(url, {"path": typed})

    assert "Already there: 1." in finished().explanation
    assert read_all(objects) == objects and entry("trips") is None


def test_key_that_begins_with_a_slash_is_taken_literally(folder):
    put("/a/x"), put("a/x"), first_backup(folder), delete("/a/x"), delete("a/x")

    assert restore("/a/").sent_objects == 1 and entry("/a/x")


def test_path_that_no_backup_has_is_an_error(folder):
    put("cat"), first_backup(folder)

    status, said = run("backup restore-objects photos cats")

    assert status == 1 and "no object or folder cats" in said and not CopyJob.objects.exists()
    assert (run("backup find photos cats")[0], run("backup find photos cat")[0]) == (1, 0)


def test_job_that_searches_in_vain_is_not_complete(folder, small_steps):
    put_many(6), first_backup(folder)

    job = restore("cats")

    assert job.outcome == "incomplete" and "no object or folder cats" in job.explanation


def test_job_counts_what_it_left_alone(folder):
    put_many(3), first_backup(folder), put("k0")

    assert "Already there: 2. Changed since, and not replaced: 1." in restore().explanation


def test_deleted_bucket_is_listed_and_comes_back_private(folder):
    data = put("cat")
    first_backup(folder), delete("cat"), bucket_writes.delete_bucket(bucket=photos()), collect()
    [listed] = json.loads(run("backup contents --json")[1])["buckets"]
    assert (listed["is_deleted"], listed["object_count"], listed["problem"]) == (True, 1, "")
    back_up()

    assert run("backup restore-objects photos --no-wait")[0] == 0

    assert finished().outcome == "complete" and read("cat") == data
    assert bucket_writes.get_bucket_settings(photos()) == {"ownership": "BucketOwnerEnforced"}


def test_new_team_with_an_old_name_does_not_get_the_deleted_bucket(folder):
    bucket_writes.delete_bucket(bucket=photos())
    team = users.create_user(user_id="lab", author="")
    bucket_writes.create_bucket(name="photos", owner="lab")
    put("cat"), first_backup(folder), delete("cat"), bucket_writes.delete_bucket(bucket=photos())
    users.delete_user(team)
    users.create_user(user_id="lab", author="")

    assert "lab was deleted" in list_contents("", "photos").objects[0].problem
    with pytest.raises(Rs3gwError, match="lab was deleted"):
        start()


def test_job_skips_exactly_what_is_shown_as_not_restorable(folder, admin_client):
    made = {name: keys.create("root", name, author="") for name in ("good", "disabled", "gone")}
    for name in made:
        put_encrypted(name, name)
    good = read("good")
    put("lost"), lose_bytes("lost"), first_backup(folder)
    newer = {name: put(name) for name in (*made, "lost")}
    keys.change(made["disabled"], is_enabled=False, author="")
    write_register(KEYS, made["gone"].id, None)

    listed = admin_client.get("/api/backups/contents?bucket=photos").json()["objects"]
    page = admin_client.get(reverse("admin:backup-contents"), {"bucket": "photos"}).text
    job = restore(overwrite=True)

    assert skipped(job) == {one["key"]: one["problem"] for one in listed if one["problem"]}
    assert skipped(job)["lost"] == LACKS_BYTES and "3 of the 4 objects" in page
    assert job.outcome == "incomplete" and read_all(newer) == newer | {"good": good}


def test_history_does_not_bring_back_an_unreadable_version(folder):
    bucket_writes.put_bucket_setting(bucket=photos(), name="versioning", value="Enabled", author="")
    key = keys.create("root", "old", author="")
    put_encrypted("sealed", "old"), put("lost"), lose_bytes("lost")
    good, version_id, then = put("good"), entry("sealed").version_id, clock.utcnow()
    wait_until(lambda: clock.now() > then.timestamp() + 0.01, seconds=5, what="a later time")
    newer = {name: put(name) for name in ("sealed", "lost", "good")}
    keys.change(key, is_enabled=False, author="")

    restoring.start(Selection(photos(), as_of=then))

    assert skipped(finished()).keys() == {"sealed", "lost"}
    with pytest.raises(NotRestorable, match="disabled"):
        admin_actions.restore_version(bucket=photos(), key="sealed", version_id=version_id)
    assert read_all(newer) == newer | {"good": good}


def test_client_cannot_copy_a_lost_version_over_the_current_one(folder):
    bucket_writes.put_bucket_setting(bucket=photos(), name="versioning", value="Enabled", author="")
    put("cat"), lose_bytes("cat")
    source = {"Bucket": "photos", "Key": "cat", "VersionId": entry("cat").version_id}
    data = put("cat")

    with pytest.raises(ClientError, match="undamaged copy"):
        client_of_views().copy_object(Bucket="photos", Key="cat", CopySource=source)
    assert read("cat") == data


def test_removed_keyring_line_is_a_condition_and_its_objects_are_not_restored(folder, settings):
    def findings():
        wait_until(lambda: not keyring_check.take_turn(), seconds=60, what="the check")
        return [one.detail for one in machine_findings() if one.id == "keyring_incomplete"]

    old, new = (f"{name} = {b64encode(os.urandom(32)).decode()}" for name in ("old", "new"))
    settings.RS3GW_KEYRING = old
    client_of_views().put_object(Bucket="photos", Key="cat", ServerSideEncryption="AES256")
    first_backup(folder)
    settings.RS3GW_KEYRING = f"{new}\n{old}"
    assert findings() == []

    settings.RS3GW_KEYRING = new

    assert findings()[0].startswith("photos/cat: The object was encrypted with the key 'old'")
    data = put("cat")
    assert findings() == []
    assert "'old'" in skipped(restore(overwrite=True))["cat"] and read("cat") == data


def test_backup_under_an_earlier_key_and_destination_restores(folder):
    data = put("cat")
    first_backup(folder), delete("cat"), collect()
    schedule(folder.with_name("elsewhere"), key="n" * 64), back_up()

    assert restore("cat").outcome == "complete" and read("cat") == data


def test_backup_that_has_vanished_is_not_shown_from_the_cache(folder):
    data = put("cat")
    older = first_backup(folder)
    put("cat"), back_up(), delete("cat"), list_contents(), path_search.search("photos", "cat")
    (folder / newest_backup(folder)).unlink()

    with pytest.raises(BackupError):
        list_contents()
    with pytest.raises(Rs3gwError, match=older):
        start("cat", overwrite=True)
    assert restore("cat").sent_objects == 1 and read("cat") == data


def test_job_ends_when_its_backup_has_expired(folder):
    put("cat"), schedule(folder, keep=1), work(), delete("cat"), start("cat"), back_up()

    assert "no such backup" in finished().explanation


def test_earlier_bytes_may_have_a_disabled_key_but_no_erased_one(folder):
    key = keys.create("root", "old", author="")
    put_encrypted("cat", "old")
    earlier = entry("cat")
    key_deletion.schedule(key, loses_objects=True, author="")
    backed_up_versions.write_again(photos(), earlier)
    for name in SECRETS.read_all():
        write_register(SECRETS, name, None)

    with pytest.raises(Rs3gwError, match="was deleted"):
        backed_up_versions.write_again(photos(), earlier)


def test_damaged_cache_is_made_again(folder):
    put("cat"), first_backup(folder), list_contents()
    for path in cache_files.folder().iterdir():
        path.write_bytes(b"damaged" * 1000)

    with pytest.raises(BackupError, match="Try again"):
        list_contents()
    assert list_contents().buckets[0].object_count == 1


@pytest.mark.parametrize("name", ["backup-contents", "restore-from-backup"])
def test_only_admins_see_the_pages(folder, client, django_user_model, name):
    client.force_login(django_user_model.objects.create_user("olga", is_staff=True))

    assert client.get(reverse(f"admin:{name}"), {"bucket": "photos"}).status_code == 403


def test_restored_lone_node_says_that_only_the_backup_has_its_objects(folder):
    put("cat"), first_backup(folder), lose_bytes("cat")
    command(folder, "restore", folder, "--replace")
    read("cat")

    assert "Only the backup has them" in run("overview --json")[1]


def test_list_of_backups_marks_one_whose_key_cannot_be_used(folder, admin_client):
    key = keys.create("root", "old", author="")
    put_encrypted("cat", "old"), first_backup(folder)
    assert "Restorable" in admin_client.get(reverse("admin:backups")).text

    key_deletion.schedule(key, loses_objects=True, author="")

    page = admin_client.get(reverse("admin:backups")).text
    assert "Needs a key" in page and "root/old" in page and "Restorable" not in page
